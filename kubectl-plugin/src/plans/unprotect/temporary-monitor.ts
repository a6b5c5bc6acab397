// Builds the plan of `unprotect --for`, which switches a workload or a namespace to monitor mode for a limited time.
import { isEnforcedCopy, isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import {
  containsScope,
  isTemporaryMonitor,
  isSameScope,
  type MonitorScope,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { isClusterPause } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { parseEnd } from '../../base/duration.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  clusterPolicyOrOutlineOf,
  ignoreForbidden,
  objectAt,
  CLUSTER_POLICIES,
  PODS,
  POLICIES,
} from '../../cluster/objects.ts';
import { describeUserRole } from '../../base/error-text.ts';
import { findMonitorEnd } from '../rules/remaining-monitor.ts';
import { findMissingCopies } from './missing-copies.ts';
import { saying, toWarnings, type Plan, tryingAll } from '../plan.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { clusterNow } from '../../base/cluster-clock.ts';
import { type MonitorRequest, type Opening, toOpening } from './monitor-request.ts';
import { listTasks, PolicyOpening } from './policy-opening.ts';
import { type PolicyChange, toSpecChange } from '../changes.ts';

/**
 * A namespace or a workload whose temporary monitor mode is to be started or ended, and the policies that apply to it.
 */
export interface MonitorTarget {
  readonly namespace: string;
  readonly workload?: PolicyException['workload'];
  readonly policies: readonly WorkloadPolicy[];
  /** The resource that the user may not list, if that makes it unknown whether a cluster policy applies too. */
  readonly forbidden?: Resource | undefined;
}

/** Adds the cluster policy to each target whose namespace lacks its copy. */
export async function withMissingCopies(
  { reader }: Connection,
  places: readonly MonitorTarget[],
): Promise<MonitorTarget[]> {
  const stored = places.flatMap(({ policies }) => policies);
  const { copies, forbidden } = await findMissingCopies(
    reader,
    stored,
    places.map(({ namespace }) => namespace),
  );
  return places.map((place) => ({
    ...place,
    policies: [...place.policies, ...copies.filter(({ metadata }) => metadata.namespace === place.namespace)],
    forbidden: place.policies.some(isEnforcedCopy) ? undefined : forbidden,
  }));
}

/**
 * Returns a plan to add a temporary exception for monitor mode to each policy that denies, replacing any earlier one.
 * With `--for 0`, the plan removes those exceptions instead. If the user may not change one of the policies, the others
 * are still changed, and the command fails at the end.
 * @param scope the arguments of `unprotect` that select the workloads or namespaces, for use in a printed command
 */
export async function planTemporaryMonitor(
  connection: Connection,
  places: readonly MonitorTarget[],
  request: MonitorRequest,
  scope: readonly string[],
): Promise<Plan> {
  const now = clusterNow();
  const isClosing = parseEnd(request.time, now) === undefined;
  const sources = await readClusterExceptions(connection, places, isClosing);
  const clusterPauses = new Set([...sources.values()].flat().filter(isClusterPause).map(exceptionKey));
  const exceptionsOf = (policy: WorkloadPolicy) => listWithOrigins(policy, clusterPauses);
  // While the controller is down or behind, a copy can lack a temporary monitor mode that its cluster policy has. That
  // mode must be ended too, or it would begin when the controller updates the copy.
  const uncopiedOf = (policy: WorkloadPolicy) => {
    const stored = isClosing ? (sources.get(managerOf(policy) ?? '') ?? []) : [];
    const copied = new Set(exceptionsOf(policy).map(exceptionKey));
    return stored.filter(
      (each) => each.namespace === policy.metadata.namespace && !copied.has(exceptionKey(each)),
    );
  };
  const openingsOf = (policy: WorkloadPolicy) =>
    [...exceptionsOf(policy), ...uncopiedOf(policy)].filter(
      (each) => isTemporaryMonitor(each) && !hasEnded(each, now.getTime()),
    );
  const parts: PolicyOpening[] = [];
  const notes: Prose[] = [];
  const closed: PolicyChange[] = [];
  for (const { namespace, workload, policies } of places) {
    const place = workload === undefined ? { namespace } : { namespace, workload };
    const enforced = policies.filter((each) => !isTrial(each));
    const current = enforced.flatMap(openingsOf).filter((each) => isSameScope(each, place));
    const opening = toOpening(request, now, current);
    for (const policy of enforced) {
      const openings = openingsOf(policy);
      const isEnforced = !isReadable(policy) || hasProtectMode(policy.spec);
      const isAffected = isClosing ? openings.some((each) => isSameScope(each, place)) : isEnforced;
      if (!isReadable(policy) && isClosing) notes.push(describeUnseen(policy));
      if (isAffected) {
        const wanted = { ...place, ...opening };
        const own = listTasks(policy, wanted, openings).map(
          (task) => new PolicyOpening(connection, policy, wanted, task),
        );
        if (own[0] !== undefined) own[1]?.follow(own[0]);
        parts.push(...own);
      }
      if (isAffected && isClosing) {
        const isEnded = exceptionsOf(policy).map(
          (each) => isTemporaryMonitor(each) && isSameScope(each, place),
        );
        const exceptions = (policy.spec.exceptions ?? []).filter((_, index) => !isEnded[index]);
        closed.push(toSpecChange(policy, { ...policy.spec, exceptions }));
      }
      const others = openings.filter((each) => !isSameScope(each, place));
      notes.push(...others.flatMap((each) => describeOther(policy, each, { ...place, ...opening }) ?? []));
    }
  }
  // A tenant may never list the controller's pods. So mention that only if the command has found nothing to change, or
  // every tenant would be warned on every run.
  const unknown = places.filter(({ forbidden }) => forbidden && (forbidden !== PODS || parts.length === 0));
  notes.push(...describeUnknownCopies(unknown));
  if (parts.length === 0) {
    let finding = isClosing ? 'no temporary monitor mode is active' : 'no policy is in protect mode';
    if (unknown.length > 0)
      finding = isClosing ? 'no temporary monitor mode was found' : 'no policy in protect mode was found';
    return { notes: toWarnings(notes), steps: [saying(`Nothing was changed, because ${finding} there.`)] };
  }
  const findFailure = (): PluginError | undefined => {
    const forbidden = parts.filter((part) => part.isForbidden && (isClosing || part.isDenying));
    if (forbidden.length === 0) return undefined;
    const subjects = new Set(forbidden.map((part) => part.subject));
    const permissions = Array.from(
      new Set(forbidden.flatMap((part) => part.resources)),
      (resource) => `to update ${resource}, which is in ${describeUserRole('update', resource)}`,
    );
    const onCall = forbidden.every((part) => part.task !== 'end')
      ? `. The verb pause is enough too, which is in ${describeUserRole('pause', POLICIES.plural)}`
      : '';
    return new PluginError(
      `you may not change ${[...subjects].join(', nor ')}, which still ${isClosing ? 'only reports' : 'denies'}`,
      `the same command must be run by a user who has the permission ${permissions.join(', and ')}${onCall}`,
    );
  };
  return {
    notes: toWarnings(notes),
    changes: { reader: connection.reader, policies: closed, isPause: true },
    // Send all writes before the first wait, so that a slow node does not delay stopping the denials elsewhere.
    steps: [
      ...tryingAll([
        ...parts.map((part) => part.planWrite()),
        ...parts.flatMap((part) => part.planCopy() ?? []),
      ]),
      ...parts.map((part) => part.planAnswer()),
      ...parts.map((part) => part.planWait()),
      { findFailure },
    ],
    next: isClosing
      ? []
      : [
          prose`The temporary monitor mode ends by itself. To end it now: ${plugin`unprotect ${scope} --for 0`}`,
        ],
  };
}

/**
 * Returns the exceptions of the cluster policies behind the targets' copies, by name, as far as the user may read them.
 * To start a temporary monitor mode, they are needed only to recognize the exception of `unprotect cluster --for`,
 * which in a copy looks like the temporary monitor mode of the namespace.
 */
async function readClusterExceptions(
  connection: Connection,
  places: readonly MonitorTarget[],
  isClosing: boolean,
): Promise<Map<string, readonly PolicyException[]>> {
  const copies = places
    .flatMap(({ policies }) => policies)
    .filter(({ spec }) => isClosing || spec.exceptions?.some(isClusterPause));
  const exceptions = new Map<string, readonly PolicyException[]>();
  for (const name of new Set(copies.flatMap((policy) => managerOf(policy) ?? []))) {
    const source = await objectAt(connection, CLUSTER_POLICIES, name).find().catch(ignoreForbidden);
    if (source !== undefined) exceptions.set(name, clusterPolicyOrOutlineOf(source).spec.exceptions);
  }
  return exceptions;
}

/** Returns the exceptions of a policy, and adds its namespace to each that was not made for the whole cluster. */
export function listWithOrigins(
  { metadata, spec }: WorkloadPolicy,
  clusterPauses: ReadonlySet<string>,
): PolicyException[] {
  // If the namespace and the cluster were paused with the same times and reason, the copy has two equal exceptions.
  // Only one of them belongs to the cluster, so use each key once.
  const unmatched = new Set(clusterPauses);
  return (spec.exceptions ?? []).map((each) =>
    unmatched.delete(exceptionKey(each)) ? each : { namespace: metadata.namespace, ...each },
  );
}

function describeUnknownCopies(places: readonly MonitorTarget[]): string[] {
  const forbidden = places[0]?.forbidden;
  if (forbidden === undefined) return [];
  const names = [...new Set(places.map(({ namespace }) => quote(namespace)))];
  const where = `${names.length === 1 ? 'namespace' : 'the namespaces'} ${names.join(', ')}`;
  return [
    `it is not known whether a cluster policy applies in ${where}, because you may not list ${forbidden.plural} in the whole cluster. While no controller is ready, a cluster policy can deny programs in a namespace that has no copy of the policy. To include that cluster policy, ask an administrator to run this command`,
  ];
}

function describeUnseen({ unreadable }: WorkloadPolicy): string {
  return `a temporary monitor mode may remain active, because a policy cannot be read: ${unreadable?.cause ?? ''}`;
}

/**
 * Returns a warning if the exception `other` keeps some containers in monitor mode for longer than the user has just
 * asked for (`wanted`).
 */
function describeOther(
  policy: WorkloadPolicy,
  other: PolicyException,
  wanted: MonitorScope & Opening,
): Prose | undefined {
  const { until = '' } = other;
  const overlaps = containsScope(other, wanted) || containsScope(wanted, other);
  if (!overlaps || (wanted.until !== undefined && Date.parse(until) <= Date.parse(wanted.until)))
    return undefined;
  const text = `${describeScope(other)} stays in monitor mode until ${until}`;
  const command = findMonitorEnd(policy, other);
  return command === undefined ? text : prose`${text}. To end that now: ${command}`;
}
