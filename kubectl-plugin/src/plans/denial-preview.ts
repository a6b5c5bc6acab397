// Reads what the forecast needs for a change of stored policies, and warns of the execs that the change begins to deny.
import { isDeepStrictEqual } from 'node:util';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { allRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { toUpdatedSpec } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Warning } from '../base/terminal.ts';
import { POLICIES, statusErrorOf } from '../cluster/objects.ts';
import { type Denial, forecast } from '../forecast/forecast.ts';
import { hasWiderRules } from '../forecast/workload-readiness.ts';
import { type Needs, PODS_AND_OBJECTS, readNamespace, readNamespaces } from '../model/namespace-reader.ts';
import { warnOfDenials, warnOfUnlistable } from '../views/advice/denial-warning.ts';
import { describeDisplaced } from '../views/violations/displaced-violations.ts';
import { toWarnings } from './plan.ts';

/** A stored policy, paired with the spec that it will have after a change. */
export type PolicyChange = readonly [stored: WorkloadPolicy, next: WorkloadPolicySpec];

/** What the forecast uses. A user who may not list some of it gets a forecast from the rest. */
const EVIDENCE: Needs = {
  ...PODS_AND_OBJECTS,
  policies: 'optional',
  proposals: 'optional',
  agents: 'installed',
};

/**
 * Pairs each copy of a cluster policy with the spec that it will have once the cluster policy is `next`. The copies for
 * a trial are left out, because a trial denies nothing.
 */
export function listCopyChanges(
  copies: readonly WorkloadPolicy[],
  next: ClusterWorkloadPolicy,
): PolicyChange[] {
  return copies.filter((copy) => !isTrial(copy)).map((copy) => [copy, toUpdatedSpec(copy, next)]);
}

/**
 * Warns of the known execs that the changes begin to deny, and of the reasons why that list may be incomplete. It reads
 * nothing for a change that only allows more, or that leaves the policy in monitor mode.
 */
export async function warnOfChanges(reader: ApiClient, all: readonly PolicyChange[]): Promise<Warning[]> {
  const changes = all.filter(mayDenyMore);
  const denials = await forecastChanges(reader, changes);
  return [
    ...warnOfGaps(changes.map(([stored]) => stored)),
    ...warnOfDenials(denials),
    ...warnOfUnlistable(denials),
  ];
}

/** Warns of the known execs of a workload that are denied once its pods name `policy` in their label. */
export async function warnOfBinding(
  reader: ApiClient,
  ref: WorkloadReference,
  policy: WorkloadPolicy,
): Promise<Warning[]> {
  if (!hasProtectMode(policy.spec)) return [];
  const namespace = await readNamespace(reader, policy.metadata.namespace, EVIDENCE);
  const rollout = { boundTo: policy.metadata.name };
  return warnOfDenials(forecast(namespace, { workloads: [namespace.workload(ref)], rollout }));
}

/** Warns of the policies whose violations cannot be read, or did not all fit into the status. */
export function warnOfGaps(policies: readonly WorkloadPolicy[]): Warning[] {
  const unreadable = policies.flatMap((each) => each.unreadable?.cause ?? statusErrorOf(each)?.message ?? []);
  const displaced = describeDisplaced(policies).map(
    (gap) => `protect mode may deny more than is recorded: ${gap}`,
  );
  return toWarnings([...unreadable.map(describeUnknownDenials), ...displaced]);
}

export async function forecastChanges(reader: ApiClient, all: readonly PolicyChange[]): Promise<Denial[]> {
  const changes = all.filter(([stored]) => stored.unreadable === undefined);
  const byNamespace = Map.groupBy(changes, ([stored]) => stored.metadata.namespace);
  // Only the user of a cluster policy is likely to have the right to list all namespaces at once.
  const isOfCluster = byNamespace.size > 1 && changes.some(([stored]) => managerOf(stored) !== undefined);
  const everywhere = isOfCluster ? await readNamespaces(reader, undefined, EVIDENCE) : undefined;
  const denials = await Promise.all(
    Array.from(byNamespace, async ([name, own]) => {
      let namespace = everywhere?.of(name) ?? (await readNamespace(reader, name, EVIDENCE));
      if (namespace.forbidden.includes(POLICIES.plural))
        namespace = namespace.withPolicies(own.map(([stored]) => stored));
      return forecast(namespace, { after: own.map(([stored, spec]) => ({ ...stored, spec })) });
    }),
  );
  return denials.flat();
}

/**
 * Returns the warning that the plugin cannot preview the denials. `cause` says why a policy or status is unreadable.
 */
export function describeUnknownDenials(cause: string): string {
  return `it is not known what protect mode denies, because ${cause}`;
}

/** Whether a change may deny an exec that is not denied now, by another mode or by stricter rules. */
function mayDenyMore([{ spec }, next]: PolicyChange): boolean {
  if (!hasProtectMode(next)) return false;
  if (!isDeepStrictEqual(listModes(spec), listModes(next))) return true;
  // `hasWiderRules` ignores temporary exceptions, so they are compared in a second step.
  return hasWiderRules(spec, next) || hasWiderRules(withoutEnds(spec), withoutEnds(next));
}

/** Returns the fields that decide in which containers a policy is in protect mode. */
function listModes(spec: WorkloadPolicySpec): unknown[] {
  const ofContainers = Array.from(allRules(spec), ([name, { mode }]) => [name, mode]);
  const exceptions = spec.exceptions?.filter(({ mode }) => mode !== undefined) ?? [];
  return [spec.mode, spec.allowPodMonitorUntil, spec.binding, ofContainers, exceptions];
}

function withoutEnds(spec: WorkloadPolicySpec): WorkloadPolicySpec {
  return { ...spec, exceptions: spec.exceptions?.map(({ until: _until, ...lasting }) => lasting) ?? [] };
}
