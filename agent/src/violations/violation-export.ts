import { toExecFacts } from '@runtime-enforcer/api/resources/violation';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import type { NodeViolation } from './node-violation.ts';

/** Name of the instrumentation scope, and of the event. */
export const VIOLATION_SCOPE = 'violation-reporter';
const VIOLATION_EVENT = 'policy_violation';

/**
 * Converts a violation to an event for a collector. Unknown attributes are omitted.
 * @param occurrences number of occurrences since the previous event of this violation
 */
export function toViolationEvent(violation: NodeViolation, occurrences: number): ExportedEvent {
  const { workloadName, workloadKind, pid, uid, parentName, image, overflow } = violation;
  return {
    name: VIOLATION_EVENT,
    severity: 'WARN',
    attributes: {
      'policy.name': violation.policyName,
      'k8s.namespace.name': violation.namespace,
      'k8s.pod.name': violation.podName,
      'container.name': violation.containerName,
      'proc.exepath': violation.executablePath,
      'node.name': violation.nodeName,
      action: violation.action,
      ...(workloadName !== undefined && { 'workload.name': workloadName }),
      ...(workloadKind !== undefined && { 'workload.kind': workloadKind }),
      ...(pid !== undefined && { 'process.pid': pid }),
      ...(uid !== undefined && { 'user.id': uid }),
      ...(parentName !== undefined && { 'process.parent.name': parentName }),
      'container.id': violation.containerId,
      ...(image !== undefined && { 'container.image.name': image }),
      ...toExecFacts(violation),
      ...(overflow === true && { overflow }),
      count: occurrences,
    },
  };
}
