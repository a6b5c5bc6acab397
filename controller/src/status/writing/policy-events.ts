// Reports changes of a policy's status as Kubernetes Events, and acknowledgements also as OpenTelemetry events.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { toViolationAttributes } from '@runtime-enforcer/telemetry/violation-attributes';
import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import type { StatusOutcome } from '../merging/merge-status.ts';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type {
  AcknowledgedViolation,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import { describeEventDetails } from '@runtime-enforcer/api/advice/event-cause';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { EventNote, EventSubject } from '@runtime-enforcer/kube/event-series';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import type { PodIndex } from '../pods/pod-index.ts';

/** The name of the OpenTelemetry instrumentation scope under which the controller exports its events. */
export const STATUS_SCOPE = 'workload-policy-status';

interface EventParts {
  readonly events: EventRecorder;
  readonly pods: Pick<PodIndex, 'uidOf'>;
}

/**
 * Records Events on a policy for what one write changed in its status, at most one Event for each reason. The Event for
 * a new violation is also recorded on the pod, if the pod still exists.
 */
export function recordPolicyEvents(
  { events, pods }: EventParts,
  policy: KubeObject,
  before: WorkloadPolicyStatus,
  { status, added, acknowledged, unknownRequests }: StatusOutcome,
): void {
  const subject = subjectOf(policy);
  const record = (type: EventNote['type'], reason: string, message: string): void =>
    events.record({ subject, type, reason, message: escapeUnprintable(message) });

  recordNewViolations({ events, pods }, policy, newKindsOf(added, before));
  if (status.phase !== undefined && status.phase !== before.phase) {
    const ready = status.conditions.find(({ type }) => type === 'Ready');
    record(status.phase === 'Failed' ? 'Warning' : 'Normal', `Policy${status.phase}`, ready?.message ?? '');
  }
  const [acknowledgement] = acknowledged;
  if (acknowledgement !== undefined) {
    const more = acknowledged.length > 1 ? `, together with ${acknowledged.length - 1} more` : '';
    const { violation, reason, harmless } = acknowledgement;
    record(
      'Normal',
      'ViolationAcknowledged',
      `Violation ${violation.id} (${violation.executablePath}) was acknowledged${harmless ? ' as harmless' : ''}${more}. The reason given is: ${reason}`,
    );
  }
  const [unknown] = unknownRequests;
  if (unknown !== undefined) {
    record(
      'Warning',
      'NoSuchViolation',
      `The annotation ${unknown.annotation} acknowledged nothing, because the policy has no violation with that ID. To see the current IDs, run: kubectl runtime-enforcer violations -n ${subject.namespace ?? ''} --policy ${subject.name}`,
    );
  }
}

/**
 * Returns the added violations that are news to the user, which are those without a similar active or acknowledged
 * record. For example, the same program in a second replica is left out.
 */
function newKindsOf(added: readonly ViolationRecord[], before: WorkloadPolicyStatus): ViolationRecord[] {
  const byKind = new Map(added.map((violation) => [kindOf(violation), violation]));
  for (const violation of before.violations) byKind.delete(kindOf(violation));
  for (const { violation } of before.acknowledgedViolations) byKind.delete(kindOf(violation));
  return [...byKind.values()];
}

/** Records an Event that describes the first of the violations on the policy, and on its pod if that still exists. */
function recordNewViolations(
  { events, pods }: EventParts,
  policy: KubeObject,
  violations: readonly ViolationRecord[],
): void {
  const [first, ...others] = violations;
  if (first === undefined) return;
  const record = (subject: EventSubject, message: string): void =>
    events.record({
      subject,
      type: 'Warning',
      reason: 'PolicyViolation',
      message: escapeUnprintable(message),
    });
  const { namespace = '', name } = policy.metadata;
  const { executablePath, containerName, podName, matchedUsers } = first;
  const what = `${executablePath || 'a program'} in container ${containerName} of pod ${podName}`;
  const sentences = [
    first.action === 'protect'
      ? `Policy ${name} denied ${what}.`
      : `Policy ${name} does not allow ${what}, but only reported it.`,
    ...describeEventDetails(first),
  ];
  if (matchedUsers !== undefined)
    sentences.push(`The command was probably run by ${matchedUsers.join(' or ')}.`);
  const more = others.length > 0 ? [`The policy has ${others.length + 1} new violations in all.`] : [];
  record(subjectOf(policy), [...sentences, ...more].join(' '));

  const uid = pods.uidOf(`${namespace}/${podName}`);
  if (uid === undefined) return;
  record({ apiVersion: 'v1', kind: 'Pod', namespace, name: podName, uid }, sentences.join(' '));
}

/** Records a warning on the policy that its status cannot be written, and is therefore out of date. */
export function recordNotStored(events: EventRecorder, policy: KubeObject, error: unknown): void {
  const message = escapeUnprintable(
    `The controller cannot write the status of this policy, so the status is out of date and new violations can be missing from it. The error is: ${String(error)}`,
  );
  events.record({ subject: subjectOf(policy), type: 'Warning', reason: 'StatusNotStored', message });
}

function subjectOf({ metadata: { name, namespace, uid } }: KubeObject): EventSubject {
  const subject: Writable<EventSubject> = {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    name,
  };
  if (namespace !== undefined) subject.namespace = namespace;
  if (uid !== undefined) subject.uid = uid;
  return subject;
}

/** Converts an acknowledged violation to the event that is exported to the OpenTelemetry collector. */
export function toAcknowledgedEvent(
  { metadata }: KubeObject,
  { violation, reason, acknowledgedBy, harmless }: AcknowledgedViolation,
): ExportedEvent {
  const attributes: Writable<ExportedEvent['attributes']> = {
    id: violation.id,
    lastObservedTimestamp: new Date(violation.lastObservedTimestamp).toISOString(),
    reason,
    ...toViolationAttributes({
      ...violation,
      policyName: metadata.name,
      namespace: metadata.namespace ?? '',
    }),
  };
  if (acknowledgedBy !== undefined) attributes['acknowledgedBy'] = acknowledgedBy;
  if (harmless) attributes['harmless'] = true;
  return {
    name: 'policy_violation_acknowledged',
    severity: 'INFO',
    attributes,
  };
}

/** Returns a key that is equal for the same violation in different pods. */
function kindOf({ containerName, executablePath, action, reason, caller }: ViolationRecord): string {
  return JSON.stringify([containerName, executablePath, action, isConditionReason(reason) && caller]);
}
