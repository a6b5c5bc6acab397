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
