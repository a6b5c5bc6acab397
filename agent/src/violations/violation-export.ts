// Exports violations as events to an OpenTelemetry collector. Each event says whether the exec was denied.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { TRIAL_POLICY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { fileUseOf, toExecFacts, violationVariant } from '@runtime-enforcer/api/resources/violation';
import { outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import { toImageAttributes, toViolationAttributes } from '@runtime-enforcer/telemetry/violation-attributes';
import type { NodeViolation } from './node-violation.ts';

/** The name of the OpenTelemetry instrumentation scope under which violations are exported. */
export const VIOLATION_SCOPE = 'violation-reporter';
const VIOLATION_EVENT = 'policy_violation';
/**
 * If two policies apply to a container, one can report an exec in monitor mode while the other denies it. The export of
 * a violation in monitor mode waits up to this long for such a denial. All waiting violations share one timer, so a
 * violation that arrives later waits less.
 */
const PAIRING_MS = 250;

/** The facts that tell execs of one program apart. A fact is undefined if a violation does not show it for certain. */
interface ExecTraits {
  readonly pid: number | undefined;
  readonly caller: string | undefined;
  readonly command: string | undefined;
}

const TRAITS = ['pid', 'caller', 'command'] as const;

interface Denial {
  readonly policyName: string;
  readonly traits: ExecTraits;
  readonly occurrences: number;
  /** For each policy in monitor mode, how many of `occurrences` have been paired with its violations already. */
  readonly paired: Map<string, number>;
}

/**
 * Converts a violation to an event for the collector. Attributes whose value is unknown are left out.
 * @param occurrences the number of occurrences since the previous event for this violation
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

/**
 * Exports violations, each with the real outcome of its exec. A policy in monitor mode also reports an exec that
 * another policy denied. Violations in monitor mode are therefore held back briefly, to see whether a denial arrives.
 */
export class ViolationExporter {
  readonly #emit: (event: ExportedEvent) => void;
  #waiting: { readonly violation: NodeViolation; readonly occurrences: number }[] = [];
  /**
   * The execs that were denied since the last `flush`. They show whether a violation in monitor mode was denied by
   * another policy. The key is the container, the path, and how the file was used.
   */
  readonly #denied = new Map<string, Denial[]>();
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
    const denials = this.#denied.getOrInsert(key, []);
    const { policyName } = violation;
    denials.push({ policyName, traits: traitsOf(violation), occurrences, paired: new Map() });
  }

  /**
   * Exports the violations in monitor mode, which have waited to see whether another policy denied the same exec. If
   * so, the violation is exported as denied, or is not exported at all if it belongs to a trial.
   */
  flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const { violation, occurrences } of this.#waiting) {
      const denied = pairWithDenials(violation, occurrences, this.#denied.get(execKey(violation)) ?? []);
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

/**
 * Returns how many of the `occurrences` of a violation in monitor mode another policy denied. It notes those execs in
 * `denials`, so that they are not paired with a second violation of the same policy.
 */
function pairWithDenials(violation: NodeViolation, occurrences: number, denials: readonly Denial[]): number {
  const { policyName } = violation;
  const traits = traitsOf(violation);
  // If two policies deny an exec, it must not be counted twice. So each denying policy has its own sum.
  const deniedBy = new Map<string, number>();
  for (const denial of denials) {
    if (denial.policyName === policyName || !mayBeSameExec(denial.traits, traits)) continue;
    const sum = deniedBy.get(denial.policyName) ?? 0;
    const paired = denial.paired.get(policyName) ?? 0;
    const count = Math.min(denial.occurrences - paired, occurrences - sum);
    denial.paired.set(policyName, paired + count);
    deniedBy.set(denial.policyName, sum + count);
  }
  return Math.max(0, ...deniedBy.values());
}

function traitsOf(violation: NodeViolation): ExecTraits {
  // The kernel only counts the repeats of a violation. A repeated violation therefore shows the process of an earlier
  // exec, and also the caller of an earlier exec unless each caller has its own violation.
  const isFirst = violation.occurrences === 1;
  const hasOneCaller = isFirst || violationVariant(violation).length > 0;
  return {
    pid: isFirst ? violation.pid : undefined,
    caller: hasOneCaller ? violation.caller : undefined,
    command: violation.argumentsTruncated === true ? undefined : violation.arguments?.join('\0'),
  };
}

function mayBeSameExec(one: ExecTraits, other: ExecTraits): boolean {
  return TRAITS.every(
    (name) => one[name] === undefined || other[name] === undefined || one[name] === other[name],
  );
}
