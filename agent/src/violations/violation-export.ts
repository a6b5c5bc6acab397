import { toExecFacts } from '@runtime-enforcer/api/resources/violation';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import { toViolationAttributes } from '@runtime-enforcer/telemetry/violation-attributes';
import type { NodeViolation } from './node-violation.ts';

/** Name of the instrumentation scope, and of the event. */
export const VIOLATION_SCOPE = 'violation-reporter';
const VIOLATION_EVENT = 'policy_violation';

/**
 * Converts a violation to an event for a collector. Unknown attributes are omitted.
 * @param occurrences number of occurrences since the previous event of this violation
 */
export function toViolationEvent(violation: NodeViolation, occurrences: number): ExportedEvent {
  const { podUid, pid, uid, parentName, image, overflow } = violation;
  const { arguments: command, ...facts } = toExecFacts(violation);
  return {
    name: VIOLATION_EVENT,
    severity: 'WARN',
    attributes: {
      ...toViolationAttributes(violation),
      ...(podUid !== undefined && { 'k8s.pod.uid': podUid }),
      ...(pid !== undefined && { 'process.pid': pid }),
      ...(uid !== undefined && { 'user.id': uid, 'process.user.id': uid }),
      ...(parentName !== undefined && { 'process.parent.name': parentName }),
      'container.id': violation.containerId,
      ...(image !== undefined && { 'container.image.name': image }),
      ...facts,
      ...(command !== undefined && { 'process.command_args': [...command] }),
      ...(overflow === true && { overflow }),
      count: occurrences,
    },
  };
}
