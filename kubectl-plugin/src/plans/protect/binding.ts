import { selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { describePodLosses } from '@runtime-enforcer/api/policy/changes/losses';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isConflict } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { getPolicy, ignoreForbidden, objectAt } from '../../cluster/objects.ts';
import {
  containerNames,
  describeRollout,
  templateOf,
  templatePatch,
  templatePolicy,
  type WorkloadName,
  type WorkloadResource,
} from '../../cluster/workloads.ts';
import { listPolicies } from '../../views/protection-facts.ts';
import { findRolloutBlocker } from '../../views/rollout-progress.ts';
import { findKeeper } from '../../views/workload-pods.ts';
import { CONTINUE, type PlanStep, type Plan, saying, toWarnings } from '../plan.ts';
import { awaitPods } from '../waits.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { clusterNowMs } from '../../base/cluster-clock.ts';

/** During a rollout, the workload controller updates the status several times a second. */
const ATTEMPTS = 10;
const OTHER_WAYS = 'set the pod label through the operator, or set spec.binding.autoBind in the policy';

/** Sets the policy label of a pod template, or removes it if `policy` is undefined. */
export async function planBinding(
  connection: Connection,
  { resource, name }: WorkloadName,
  policy: string | undefined,
): Promise<Plan> {
  const { client, namespace, title, get } = objectAt(connection, resource, name);
  const object = await get();
  const template = templateOf(object, resource);
  if (template.spec?.containers === undefined)
    throw new PluginError(`${title} has no pod template in spec.template`, OTHER_WAYS);
  const before = templatePolicy(object, resource);
  const rollout = awaitPods(connection, { resource, name }, policy);
  if (before === policy) {
    const state = policy === undefined ? 'is not bound to a policy' : `is already bound to ${quote(policy)}`;
    const steps: PlanStep[] = [saying(`${title} ${state}.`)];
    if (!findRolloutBlocker(object, resource)) steps.push(rollout);
    return { steps };
  }
  if (resource.kind === 'Job') {
    throw new PluginError(
      `${title}: the template of a Job cannot be changed`,
      'change the label in the manifest and recreate the Job',
    );
  }
  const wanted = policy === undefined ? undefined : await getPolicy(connection, policy);
  const listed = await listPolicies(client, namespace).catch(ignoreForbidden);
  const warnings: string[] = [];
  let policies = listed ?? (wanted ? [wanted] : []);
  if (listed === undefined) warnings.push('you may not list policies, so what the pods lose is not known');
  for (const { unreadable } of policies)
    if (unreadable) warnings.push(`it is not known what the pods lose: ${unreadable.cause}`);
  policies = policies.filter(isReadable);
  const containers = containerNames(template);
  if (wanted !== undefined) {
    const keeper = findKeeper(object);
    if (keeper) warnings.push(`${keeper} owns this workload and may remove the label again; ${OTHER_WAYS}`);
    warnings.push(...describeMismatches(wanted, containers, policies));
  }
  const workload = { kind: resource.kind, name: object.metadata.name };
  for (const loss of describeRebinding(policies, containers, [before, policy], workload))
    warnings.push(`${LOWERS} ${loss}`);

  const from = before === undefined ? '' : ` (currently bound to ${quote(before)})`;
  const [verb, done, what] =
    policy === undefined ? ['unbind', 'Unbound', title] : ['bind', 'Bound', `${title} to ${quote(policy)}`];
  const write = async () => await changeTemplate(client, resource, object, policy);
  return {
    notes: [...toWarnings(warnings), `This will ${verb} ${what}${from}.`, describeRollout(object, resource)],
    question: CONTINUE,
    steps: [{ write, done: [`${done} ${what}.`], would: [`Would ${verb} ${what}.`] }, rollout],
  };
}

/** The words with which admission introduces a loss. */
export const LOWERS = 'this change lowers protection:';

/** What containers lose when their policy label changes from one value to another. */
export function describeRebinding(
  policies: readonly WorkloadPolicy[],
  containers: readonly string[],
  [before, after]: readonly [string | undefined, string | undefined],
  workload?: WorkloadReference,
): readonly string[] {
  const labelled = (name: string | undefined) => ({
    labels: new Map(name === undefined ? [] : [[POLICY_LABEL, name]]),
    policies,
  });
  const subjects = containers.map((container) => ({ container, workload }));
  return describePodLosses(labelled(before), labelled(after), subjects, clusterNowMs());
}

function describeMismatches(
  { metadata: { name }, spec }: WorkloadPolicy,
  containers: readonly string[],
  policies: readonly WorkloadPolicy[],
): readonly string[] {
  const unlisted = containers.filter((container) => rulesOf(spec, container) === undefined);
  const unused = [...spec.rulesByContainer.keys()].filter((container) => !containers.includes(container));
  const effectOn = (container: string): string => {
    if (spec.unlistedContainers === 'deny') return 'may start nothing';
    const { applied } = selectAmong({ container, labels: new Map([[POLICY_LABEL, name]]) }, policies);
    const names = applied.map(({ policy }) => policy.metadata.name);
    return names.length === 0 ? 'stays unrestricted' : `is restricted only by ${names.join(' and ')}`;
  };
  return [
    ...unlisted.map((each) => `container ${each} is not in policy ${name} and ${effectOn(each)}`),
    ...unused.map((each) => `policy ${name} names container ${each}, which the pods do not have`),
  ];
}

/**
 * Sets or removes the policy label of the pod template. Retries conflicts caused by status updates.
 *
 * @param shown the version of the workload that the user confirmed
 * @throws PluginError if its spec has changed since
 */
export async function changeTemplate(
  client: ApiClient,
  resource: WorkloadResource,
  shown: KubeObject,
  policy: string | undefined,
): Promise<void> {
  const { namespace = '', name, uid, generation } = shown.metadata;
  const { title, get } = objectAt({ client, namespace }, resource, name);
  let known = shown;
  for (let attempt = 1; ; attempt++) {
    try {
      await client.request({
        method: 'PATCH',
        path: objectPath({ resource, namespace, name }),
        patchType: 'application/merge-patch+json',
        body: templatePatch(known, resource, policy ?? null),
      });
      return;
    } catch (cause) {
      if (!isConflict(cause)) throw cause;
      known = await get();
      if (attempt < ATTEMPTS && known.metadata.uid === uid && known.metadata['generation'] === generation)
        continue;
      throw new PluginError(`${title} was modified concurrently`, 'run the command again', { cause });
    }
  }
}
