import type { ViolationLine } from '../../harness/runtime/enforcer.ts';

/** The guest's variable with the port of the {@link Operator}. */
export const OPERATOR_PORT_VARIABLE = 'OPERATOR_PORT';

/** What a user does with the plugin. It runs on the host; the guest posts its arguments to `/METHOD`. */
export interface Operator {
  /** Runs `protect cluster` with these flags for one namespace, which it creates. Returns the managed policy as a file. */
  readonly protect: (namespace: string, flags: string) => Promise<string>;
  /** Runs `unprotect cluster` likewise. */
  readonly unprotect: (namespace: string, flags: string) => Promise<string>;
  /** Makes the cluster policy record the arguments of violations in a namespace. Returns the managed policy. */
  readonly record: (namespace: string) => Promise<string>;
  /** The policy of the present trial in a namespace, as a file. */
  readonly trial: (namespace: string) => Promise<string>;
  /** Runs `violations` for those of a trial, and then the commands after `label`. The last resort is from the preview. */
  readonly follow: (
    namespace: string,
    violations: readonly ViolationLine[],
    label: 'To record' | 'To allow' | 'As the last resort',
  ) => Promise<{ readonly printed: string; readonly trial: string }>;
  /** Like `explain` below, but runs the one printed command that has this pattern. */
  readonly choose: (
    namespace: string,
    violations: readonly ViolationLine[],
    pattern: string,
  ) => Promise<string>;
  /** Runs `explain` for the first violation of a managed policy, and then its command. Returns all that both print. */
  readonly explain: (namespace: string, violations: readonly ViolationLine[]) => Promise<string>;
  /** The policy that `protect WORKLOAD --mode protect` writes for a proposal. Both are files. */
  readonly promote: (proposal: string) => Promise<string>;
  /** Runs the commands that the plugin prints for the violations of a policy, until none is left. */
  readonly remedy: (
    policy: string,
    violations: readonly ViolationLine[],
  ) => Promise<{ readonly policy: string; readonly commands: readonly string[] }>;
  readonly draft: (
    image: string,
  ) => Promise<{ readonly paths: readonly string[]; readonly warnings: string }>;
}

export async function callOperator<Method extends keyof Operator>(
  method: Method,
  ...args: Parameters<Operator[Method]>
): Promise<Awaited<ReturnType<Operator[Method]>>> {
  const url = `http://127.0.0.1:${process.env[OPERATOR_PORT_VARIABLE] ?? ''}/${method}`;
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(args) });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Awaited<ReturnType<Operator[Method]>>;
}
