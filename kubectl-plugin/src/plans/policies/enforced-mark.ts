// Remembers until when a policy enforced its rules before it was switched to monitor mode. After an emergency, the way
// back to protect mode must not be refused for what was already denied before.
import { hash } from 'node:crypto';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { EVIDENCE_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { clusterNow } from '../../base/cluster-clock.ts';
import { recordOf, toMs } from '../../base/kube-types.ts';
import { oncePerObject } from '../../base/memoize.ts';
import { anyPolicyOf } from '../../cluster/objects.ts';
import { rulesSinceOf } from '../../evidence/observation.ts';
import type { Denial } from '../../forecast/forecast.ts';
import { hasWiderRules } from '../../forecast/workload-readiness.ts';
import type { Workload } from '../../model/workload.ts';
import type { PolicyChange } from '../changes.ts';

type AnyPolicy = ClusterWorkloadPolicy | WorkloadPolicy;

/**
 * The annotation of a policy for all pods that has been in protect mode. Its value is the time until which that is known,
 * followed by the digest and the length of {@link listMonitored} at that time, as in `2027-01-09T19:00:00.000Z 9f86d081 2`.
 * Up to 0.11.0, the value was `true`.
 */
const ENFORCED_ANNOTATION = `${EVIDENCE_ANNOTATION}-enforced`;

export function withEnforcedMark(object: KubeObject): KubeObject {
  const monitored = listMonitored(anyPolicyOf(object));
  const mark = `${clusterNow().toISOString()} ${toDigest(monitored)} ${monitored.length}`;
  const annotations = { ...object.metadata.annotations, [ENFORCED_ANNOTATION]: mark };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

export function withoutEnforcedMark(object: KubeObject): KubeObject {
  const { [ENFORCED_ANNOTATION]: mark, ...annotations } = object.metadata.annotations ?? {};
  return mark === undefined ? object : { ...object, metadata: { ...object.metadata, annotations } };
}

/** Prepares a policy for a switch to monitor mode, by noting whether its rules have been enforced until now. */
export function withMarkForPause(object: KubeObject): KubeObject {
  return recordOf(object['spec'])['mode'] === 'protect' ? withEnforcedMark(object) : object;
}

/** Whether a policy is in monitor mode now, but has been in protect mode before. */
export function isPaused({ metadata, spec }: AnyPolicy): boolean {
  return spec.mode === 'monitor' && metadata.annotations.has(ENFORCED_ANNOTATION);
}

/** Whether a change only denies a program again that the same rules denied to the workload before a switch to monitor mode. */
export function wasDeniedBefore({ workload, exec }: Denial, change: PolicyChange): boolean {
  const untilMs = findEnforcedUntil(workload, { container: exec.containerName, image: exec.image }, change);
  if (untilMs === undefined) return false;
  const records = workload.recordsOf(change.after).filter((each) => pathKey(each) === pathKey(exec));
  const times = [exec.firstSeen, ...records.map((each) => each.firstObservedTimestamp)];
  return times.some((time = '') => Date.parse(time) <= untilMs);
}

/**
 * Returns the latest time at which a policy is known to have enforced, on this container, the rules that it has after
 * the change. Returns undefined if it never has, or if the rules have become stricter since.
 */
export function findEnforcedUntil(
  workload: Workload,
  subject: { readonly container: string; readonly image: string | undefined },
  change: PolicyChange,
): number | undefined {
  const { before, cluster } = change;
  if (before === undefined || isStricter(change)) return undefined;
  // A denial also reveals a switch to monitor mode that left no annotation, such as one from git.
  const times = workload
    .recordsOf(before)
    .filter(({ action, containerName }) => action === 'protect' && containerName === subject.container)
    .map(({ lastObservedTimestamp }) => toMs(lastObservedTimestamp));
  const switchedBack = { ...before.spec, mode: 'protect' as const };
  if (resolveRules(switchedBack, { ...subject, workload: workload.ref }, AFTER_ALL_ENDS).mode === 'protect')
    times.push(readMark(cluster?.before ?? before));
  const untilMs = Math.max(0, ...times);
  return untilMs > 0 && untilMs >= rulesSinceOf(before) ? untilMs : undefined;
}

const isStricter = oncePerObject(
  ({ before, after }: PolicyChange): boolean =>
    before === undefined ||
    before.spec.binding.allPods !== after.spec.binding.allPods ||
    hasWiderRules(before.spec, after.spec),
);

/** Returns the time in the annotation, or 0 if the annotation says nothing about the policy as it is now. */
function readMark(policy: AnyPolicy): number {
  const [time, digest, count] = policy.metadata.annotations.get(ENFORCED_ANNOTATION)?.split(' ') ?? [];
  // New exceptions are appended. They say nothing about what was enforced before, so they are not compared.
  const earlier = listMonitored(policy).slice(0, Number(count));
  return isPaused(policy) && digest === toDigest(earlier) ? toMs(time) : 0;
}

/**
 * Returns the scopes of the exceptions that keep containers in monitor mode for good. If one is removed while the
 * whole policy is in monitor mode, its workload would otherwise seem to have been protected before.
 */
function listMonitored({ spec }: AnyPolicy): string[] {
  const monitored = (spec.exceptions ?? []).filter(
    ({ mode, until }) => mode === 'monitor' && until === undefined,
  );
  return monitored.map(({ namespace, workload, image, container }) =>
    [namespace, workload?.kind, workload?.name, image, container].join(' '),
  );
}

function toDigest(scopes: readonly string[]): string {
  return hash('sha256', JSON.stringify(scopes.toSorted())).slice(0, 8);
}
