/** Why a container runs unchecked. An agent reports the key in its metrics. */
const CAUSES = {
  policyUnread: 'the agent could not get a policy of the namespace from the API server',
  policyNotLoaded: 'a policy is missing, or has failed to load on the node',
  notEnforceable: 'a policy cannot be enforced there',
  refused: 'the container runtime ignored a refusal of the agent',
} as const;

export type UncheckedCause = keyof typeof CAUSES;

/** A newer agent can report other causes. */
export function describeUncheckedCause(cause: string): string {
  return Object.hasOwn(CAUSES, cause)
    ? CAUSES[cause as UncheckedCause]
    : `the agent reports the cause ${cause}`;
}
