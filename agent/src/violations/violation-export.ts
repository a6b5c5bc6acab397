// Exports violations to a collector, each with the outcome of its exec.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { TRIAL_POLICY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { fileUseOf, toExecFacts } from '@runtime-enforcer/api/resources/violation';
import { outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import { toImageAttributes, toViolationAttributes } from '@runtime-enforcer/telemetry/violation-attributes';
import type { NodeViolation } from './node-violation.ts';

/** Name of the instrumentation scope, and of the event. */
export const VIOLATION_SCOPE = 'violation-reporter';
const VIOLATION_EVENT = 'policy_violation';
/** The agent reads the records and counters that several policies have of one exec within this time. */
const PAIRING_MS = 250;

/**
 * Converts a violation to an event for a collector. Unknown attributes are omitted.
 * @param occurrences number of occurrences since the previous event of this violation
 */
export function toViolationEvent(violation: NodeViolation, occurrences: number): ExportedEvent {
  const { podUid, pid, uid, parentName, image, overflow } = violation;
  const { arguments: command, ...facts } = toExecFacts(violation);
  const attributes: Writable<ExportedEvent['attributes']> = {
    ...toViolationAttributes(violation),
    'container.id': violation.containerId,
    ...facts,
    denied: outcomeOf(violation) === 'denied',
    count: occurrences,
  };
  if (podUid !== undefined) attributes['k8s.pod.uid'] = podUid;
  if (pid !== undefined) attributes['process.pid'] = pid;
  if (uid !== undefined) {
    attributes['user.id'] = String(uid);
    attributes['process.user.id'] = uid;
  }
  if (parentName !== undefined) attributes['process.parent.name'] = parentName;
  if (image !== undefined) Object.assign(attributes, toImageAttributes(image));
  if (command !== undefined) attributes['process.command_args'] = [...command];
  if (overflow === true) attributes['overflow'] = overflow;
  return {
    name: VIOLATION_EVENT,
    severity: 'WARN',
    attributes,
  };
}

/** Gives two attributes the meaning that they had up to 0.3.0: a numeric user, and the whole reference of the image. */
export function withLegacyAttributes(event: ExportedEvent): ExportedEvent {
  const attributes: Writable<ExportedEvent['attributes']> = { ...event.attributes };
  const { 'process.user.id': uid, image } = attributes;
  if (uid !== undefined) attributes['user.id'] = uid;
  if (image !== undefined) attributes['container.image.name'] = image;
  return { ...event, attributes };
}

/**
 * Every policy that objects to an exec reports it in its own
 * mode, so a policy in monitor mode also reports what another one denied. Its record waits for that of the other policy.
 */
export class ViolationExporter {
  readonly #emit: (event: ExportedEvent) => void;
  #waiting: { readonly violation: NodeViolation; readonly occurrences: number }[] = [];
  /** By exec, the occurrences that were denied since the last flush. */
  readonly #denied = new Map<string, { readonly policyName: string; readonly occurrences: number }>();
  #timer: NodeJS.Timeout | undefined;

  constructor(emit: (event: ExportedEvent) => void) {
    this.#emit = emit;
  }

  add(violation: NodeViolation, occurrences: number): void {
    this.#timer ??= setTimeout(() => this.flush(), PAIRING_MS).unref();
    if (violation.action === 'monitor' && violation.origin !== 'snapshot') {
      this.#waiting.push({ violation, occurrences });
      return;
    }
    this.#emit(toViolationEvent(violation, occurrences));
    if (outcomeOf(violation) !== 'denied') return;
    const key = execKey(violation);
    const { policyName = violation.policyName, occurrences: previous = 0 } = this.#denied.get(key) ?? {};
    // Two policies that deny one exec must not count it twice.
    if (policyName === violation.policyName)
      this.#denied.set(key, { policyName, occurrences: previous + occurrences });
  }

  /** Exports the waiting records. A trial does not report what is denied already. */
  flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const { violation, occurrences } of this.#waiting) {
      const denial = this.#denied.get(execKey(violation));
      const isOfOtherPolicy = denial !== undefined && denial.policyName !== violation.policyName;
      const denied = isOfOtherPolicy ? Math.min(denial.occurrences, occurrences) : 0;
      if (denied < occurrences) this.#emit(toViolationEvent(violation, occurrences - denied));
      if (denied > 0 && violation.policyName !== TRIAL_POLICY_NAME) {
        const event = toViolationEvent(violation, denied);
        this.#emit({ ...event, attributes: { ...event.attributes, denied: true } });
      }
    }
    this.#waiting = [];
    this.#denied.clear();
  }
}

function execKey(violation: NodeViolation): string {
  return JSON.stringify([violation.containerId, violation.executablePath, fileUseOf(violation)]);
}
