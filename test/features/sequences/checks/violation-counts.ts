import { recordOf } from '../../../../kubectl-plugin/src/base/kube-types.ts';
import { CROWDED_NAMESPACE } from '../applications.ts';
import { listPolicies } from '../intent.ts';
import type { Check } from '../world.ts';

/** A policy counts each of its violations once, whatever has restarted or waited since. */
export const checkViolationCounts: Check = (world) => {
  for (const { metadata, status } of listPolicies(world.cluster)) {
    const { namespace, name, uid } = metadata;
    if (namespace === CROWDED_NAMESPACE) continue;
    const ofNamespace = world.violations.filter(
      ({ instance }) => instance.application.namespace === namespace,
    );
    const own = ofNamespace.filter(({ policyUid }) => policyUid === uid).length;
    // A node that is behind reports under the name of a removed policy, which a new one may have.
    const possible = own + ofNamespace.filter(({ policyUid }) => policyUid === undefined).length;
    const counted = Number(recordOf(status)['violationCount'] ?? 0);
    const detail = `${namespace}/${name}: counted ${counted} of ${own}`;
    if (counted > possible) world.report('a status counts too many violations', detail);
    if (counted < own && !world.isDisturbed) world.report('a status counts too few violations', detail);
  }
};
