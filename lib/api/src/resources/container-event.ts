/** Source of the Events that agents write. */
export const AGENT_COMPONENT = 'runtime-enforcer-agent';

/** Reasons of the Events about a container. The newest Event reflects its current state. */
export const CONTAINER_EVENT = {
  refused: 'ContainerRefused',
  /** Starts after it was refused, or is enforceable again. */
  bound: 'ContainerBound',
  boundLate: 'ContainerBoundLate',
  unenforced: 'ContainerUnenforced',
  unchecked: 'ContainerUnchecked',
  notEnforceable: 'ContainerNotEnforceable',
} as const;

/** Part of every error with which an agent refuses a container. The runtime passes on nothing but that text. */
export const REFUSAL_MARK = 'was prevented from starting by runtime-enforcer';

/** The `fieldPath` of a container in an Event about its pod. */
export function containerFieldPath(containerName: string): string {
  return `spec.containers{${containerName}}`;
}

/** The time in which a container ran without a policy that already existed at its start. */
export interface UncheckedStart {
  readonly policyName: string;
  /** Milliseconds since 1970. */
  readonly fromMs: number;
  readonly untilMs: number;
}

const UNCHECKED_START = /ran unchecked from (\S{20}) to (\S{20}), although policy ([a-z0-9.-]+) existed/;

/** Continues the name of a container in the message of `ContainerBoundLate`. Later plugins parse it, so it must not change. */
export function describeUncheckedStart({ policyName, fromMs, untilMs }: UncheckedStart): string {
  const format = (seconds: number): string => new Date(seconds * 1_000).toISOString().replace('.000', '');
  const [from, until] = [format(Math.floor(fromMs / 1_000)), format(Math.ceil(untilMs / 1_000))];
  return `ran unchecked from ${from} to ${until}, although policy ${policyName} existed`;
}

/** Undefined for any other Event, such as that of a new policy or of an agent up to 0.6.0. */
export function parseUncheckedStart(
  event: Readonly<Record<'reason' | 'message', string>>,
): UncheckedStart | undefined {
  if (event.reason !== CONTAINER_EVENT.boundLate) return undefined;
  const [, from = '', until = '', policyName = ''] = UNCHECKED_START.exec(event.message) ?? [];
  const [fromMs, untilMs] = [Date.parse(from), Date.parse(until)];
  return fromMs <= untilMs ? { policyName, fromMs, untilMs } : undefined;
}

/** Replaces the times and the policy in each sentence of {@link describeUncheckedStart}, for a narrow table cell. */
export function shortenUncheckedStarts(text: string): string {
  return text.replaceAll(new RegExp(UNCHECKED_START, 'g'), 'ran unchecked at first');
}
