/**
 * The reasons why the execs of a running container may not be checked, each with a description for the user. The
 * agent's metrics use the keys.
 */
const CAUSES = {
  policyUnread: 'the agent could not get a policy of the namespace from the API server',
  policyNotLoaded: 'a policy is missing, or has failed to load on the node',
  notEnforceable: 'the agent cannot check such a container, for example one that runs on a separate kernel',
  refused: 'the container runtime continued with a start that the agent had refused',
} as const;

export type UncheckedCause = keyof typeof CAUSES;

/** Describes why a container runs unchecked. The cause may be an unknown one that a newer agent reports. */
export function describeUncheckedCause(cause: string): string {
  return Object.hasOwn(CAUSES, cause)
    ? CAUSES[cause as UncheckedCause]
    : `the agent reports the cause ${cause}`;
}
