import { toViolationAttributes } from '@runtime-enforcer/telemetry/violation-attributes';
import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { describeCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { describeRemedy } from '@runtime-enforcer/api/policy/remedy';
import type { StatusOutcome } from '@runtime-enforcer/api/status/merge-status';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type {
  AcknowledgedViolation,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { EventNote, EventSubject } from '@runtime-enforcer/kube/event-series';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import type { PodIndex } from './pod-index.ts';

/** Name of the instrumentation scope of {@link toAcknowledgedEvent}. */
export const STATUS_SCOPE = 'workload-policy-status';

/** Records the changes of a policy's status as Events on the policy, at most one for each reason. A violation's Event is also on its pod. */
export function recordPolicyEvents(
  { events, pods }: { readonly events: EventRecorder; readonly pods: Pick<PodIndex, 'uidOf'> },
  policy: KubeObject,
  before: WorkloadPolicyStatus,
  { status, added, acknowledged, unknownRequests }: StatusOutcome,
): void {
  const subject = subjectOf(policy);
  const record = (type: EventNote['type'], reason: string, message: string): void =>
    events.record({ subject, type, reason, message: escapeUnprintable(message) });

  const known = new Set([
    ...before.violations.map(kindOf),
    ...before.acknowledgedViolations.map(({ violation }) => kindOf(violation)),
  ]);
  const firsts = new Map(added.map((violation) => [kindOf(violation), violation]));
  for (const kind of known) firsts.delete(kind);
  const [first] = firsts.values();
  if (first !== undefined) {
    const verb = first.action === 'protect' ? 'was denied' : 'is not allowed';
    const more = firsts.size > 1 ? `, and ${firsts.size - 1} more new violations` : '';
    const cause = describeRemedy(first);
    const { executablePath, containerName, podName, matchedUsers, caller } = first;
    const what = `${executablePath || 'an executable'} ${verb} in container ${containerName}`;
    const details =
      (caller === undefined ? '' : `, started by ${describeCaller(caller)}`) +
      (cause === undefined ? '' : ` (${cause})`) +
      (matchedUsers === undefined ? '' : `, likely run by ${matchedUsers.join(' or ')}`);
    record('Warning', 'PolicyViolation', `${what} of pod ${podName}${details}${more}`);
    const { namespace = '', name } = policy.metadata;
    const uid = pods.uidOf(`${namespace}/${podName}`);
    if (uid !== undefined) {
      events.record({
        subject: { apiVersion: 'v1', kind: 'Pod', namespace, name: podName, uid },
        type: 'Warning',
        reason: 'PolicyViolation',
        message: escapeUnprintable(`WorkloadPolicy ${name}: ${what}${details}`),
      });
    }
  }
  if (status.phase !== undefined && status.phase !== before.phase) {
    const ready = status.conditions.find(({ type }) => type === 'Ready');
    record(status.phase === 'Failed' ? 'Warning' : 'Normal', `Policy${status.phase}`, ready?.message ?? '');
  }
  const [acknowledgement] = acknowledged;
  if (acknowledgement !== undefined) {
    const more = acknowledged.length > 1 ? `, and ${acknowledged.length - 1} more` : '';
    const { violation, reason } = acknowledgement;
    record(
      'Normal',
      'ViolationAcknowledged',
      `violation ${violation.id} (${violation.executablePath})${more}: ${reason}`,
    );
  }
  const [unknown] = unknownRequests;
  if (unknown !== undefined) {
    record(
      'Warning',
      'NoSuchViolation',
      `${unknown.annotation}: the status has no violation with this id; list the violations again`,
    );
  }
}

/** Records on the policy that its status is out of date. */
export function recordNotStored(events: EventRecorder, policy: KubeObject, error: unknown): void {
  const message = escapeUnprintable(
    `the status is out of date because it cannot be written: ${String(error)}`,
  );
  events.record({ subject: subjectOf(policy), type: 'Warning', reason: 'StatusNotStored', message });
}

function subjectOf({ metadata: { name, namespace, uid } }: KubeObject): EventSubject {
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    name,
    ...(namespace !== undefined && { namespace }),
    ...(uid !== undefined && { uid }),
  };
}

/** Converts an acknowledgement to an event for a collector. */
export function toAcknowledgedEvent(
  { metadata }: KubeObject,
  { violation, reason, acknowledgedBy }: AcknowledgedViolation,
): ExportedEvent {
  return {
    name: 'policy_violation_acknowledged',
    severity: 'INFO',
    attributes: {
      id: violation.id,
      lastObservedTimestamp: new Date(violation.lastObservedTimestamp).toISOString(),
      reason,
      ...(acknowledgedBy !== undefined && { acknowledgedBy }),
      ...toViolationAttributes({
        ...violation,
        policyName: metadata.name,
        namespace: metadata.namespace ?? '',
      }),
    },
  };
}

/** Violations of different replicas are equal if these fields are. */
function kindOf({ containerName, executablePath, action, reason, caller }: ViolationRecord): string {
  return JSON.stringify([containerName, executablePath, action, isConditionReason(reason) && caller]);
}
