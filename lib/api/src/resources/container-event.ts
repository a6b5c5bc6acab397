/** Source of the Events that agents write. */
export const AGENT_COMPONENT = 'runtime-enforcer-agent';

/**
 * The reasons of the Events that agents write about a container. The newest Event shows the container's current state.
 */
export const CONTAINER_EVENT = {
  refused: 'ContainerRefused',
  /** The agent had earlier kept the container from starting or could not enforce its policy, and that is now over. */
  bound: 'ContainerBound',
  boundLate: 'ContainerBoundLate',
  unenforced: 'ContainerUnenforced',
  unchecked: 'ContainerUnchecked',
  notEnforceable: 'ContainerNotEnforceable',
} as const;

/** The reasons of the Events about violations, by the mode of the policy. */
export const VIOLATION_EVENT = { protect: 'ExecutableDenied', monitor: 'ExecutableNotAllowed' } as const;

/**
 * When an agent decides to refuse a container, its error contains this text. Other programs recognise a refusal by it,
 * because the container runtime passes on only the error's text.
 */
export const REFUSAL_PHRASE = 'was prevented from starting by runtime-enforcer';

/**
 * The reason of the Event about a container that the gate has let start. It is not among {@link CONTAINER_EVENT},
 * because it is written later, and says nothing about the container's current state.
 */
export const STARTED_UNCHECKED_EVENT = 'ContainerStartedUnchecked';

/** The cause in such an Event if the gate has let the pod of a DaemonSet start. The plugin searches for this text. */
export const DAEMON_SET_CAUSE =
  "the agent's pod was unable to start after a reboot, and may depend on this DaemonSet";

export function isUncheckedDaemonSetStart(event: Readonly<Record<'reason' | 'message', string>>): boolean {
  return event.reason === STARTED_UNCHECKED_EVENT && event.message.includes(DAEMON_SET_CAUSE);
}

/** The end of the error with which the gate refuses a container (`gate/src/plugin.c`). */
const GATE_REFUSAL =
  /waits for the agent of Runtime Enforcer, which is not answering on this node(?:; the gate opens at (\S{20}))?/;

/** The reason of the kubelet's Event about a container that it could not create or start. */
export const FAILED_CONTAINER_EVENT = 'Failed';

export interface GateRefusal {
  /** When the gate opens at the latest. It is undefined if the gate has no time limit, or is of release 0.10.0. */
  readonly opensAtMs: number | undefined;
}

/**
 * Reads the gate's refusal from a container's status or from an Event of the kubelet, and returns undefined for any
 * other message.
 */
export function parseGateRefusal(message: string): GateRefusal | undefined {
  const match = GATE_REFUSAL.exec(message);
  if (match === null) return undefined;
  const opensAtMs = Date.parse(match[1] ?? '');
  return { opensAtMs: Number.isNaN(opensAtMs) ? undefined : opensAtMs };
}

/** Reads the node from the error with which the controller keeps a pod off a new node whose agent is not ready. */
export function parseAwaitedNode(message: string): string | undefined {
  return /waits for the agent of Runtime Enforcer, .{0,100} on the new node "([a-z0-9.-]+)"/.exec(
    message,
  )?.[1];
}

/** The `fieldPath` of a container in an Event about its pod. */
export function containerFieldPath(containerName: string): string {
  return `spec.containers{${containerName}}`;
}

/** A period in which a container ran without its policy, although the policy existed when the container started. */
export interface UncheckedStart {
  readonly policyName: string;
  /** The start of the period. Both times are in milliseconds since 1970. */
  readonly fromMs: number;
  readonly untilMs: number;
}

const UNCHECKED_START = /ran unchecked from (\S{20}) to (\S{20}), although policy ([a-z0-9.-]+) existed/;

/**
 * Returns the part of a `ContainerBoundLate` Event's message that follows the container's name. The plugin parses this
 * text, also in later releases, so it must not change.
 */
export function describeUncheckedStart({ policyName, fromMs, untilMs }: UncheckedStart): string {
  const format = (seconds: number): string => new Date(seconds * 1_000).toISOString().replace('.000', '');
  const [from, until] = [format(Math.floor(fromMs / 1_000)), format(Math.ceil(untilMs / 1_000))];
  return `ran unchecked from ${from} to ${until}, although policy ${policyName} existed`;
}

/**
 * Reads from a `ContainerBoundLate` Event when the container ran without its policy. Returns undefined if the Event
 * does not say, for example because the policy was newer than the container.
 */
export function parseUncheckedStart(
  event: Readonly<Record<'reason' | 'message', string>>,
): UncheckedStart | undefined {
  if (event.reason !== CONTAINER_EVENT.boundLate) return undefined;
  const [, from = '', until = '', policyName = ''] = UNCHECKED_START.exec(event.message) ?? [];
  const [fromMs, untilMs] = [Date.parse(from), Date.parse(until)];
  return fromMs <= untilMs ? { policyName, fromMs, untilMs } : undefined;
}
