// Asks the adviser about a policy as it is now, by the cluster's clock, and groups its answers about shell commands.
import { type Advice, advise, type AdvisedExec } from './adviser.ts';
import { type EffectiveRules, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import type { NarrowScope, WorkloadContainer } from '../evidence/narrow-scope.ts';
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { suggestCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { toShellCommand } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { hasMark } from '@runtime-enforcer/api/shell/redaction-mark';
import { groupsOf } from '../base/groups.ts';

/** Returns the rules of a policy that now apply to the container of an exec, including the exceptions. */
export function rulesFor({ spec }: WorkloadPolicy, exec: RecordedExec & WorkloadContainer): EffectiveRules {
  return rulesForRecord(spec, exec, clusterNowMs());
}

/**
 * Returns, for each exec, why it violates the policy's present rules and which changes would allow it.
 * @param policies the policies whose violations are searched for signs of an attack, usually those of the namespace
 */
export function adviseNow<Exec extends AdvisedExec>(
  policy: WorkloadPolicy,
  policies: readonly WorkloadPolicy[],
  execs: readonly Exec[],
): Advice<Exec>[] {
  return advise({ policy, policies, nowMs: clusterNowMs() }, execs);
}

export type SuggestedEntry = NonNullable<Advice['entry']>;

/** The shell commands that the plugin suggests allowing, for the containers that one exception would cover. */
export interface ShellSuggestion {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  /**
   * The workload or image that the exception names. If it is undefined, the change goes into the policy's own rules or,
   * for a cluster policy, into an exception for the namespace.
   */
  readonly scope: NarrowScope | undefined;
  readonly steps: readonly Advice[];
  /**
   * The shell commands that the containers ran. Commands that differ only in values can share one item. Shells whose
   * command was not recorded come last.
   */
  readonly entries: readonly SuggestedEntry[];
  /** The value of `--reason` in the printed commands. */
  readonly reason?: string;
}

/**
 * Returns suggestions for allowing the shells that applications started. There is one suggestion for each container of
 * each workload or image. Execs of other programs are ignored.
 * @param steps the analysis of each exec that violates one policy
 */
export function findShellSuggestions(steps: readonly Advice[]): ShellSuggestion[] {
  const shells = steps.filter(({ entry }) => entry !== undefined);
  const rankOf = ({ kind, text }: SuggestedEntry) => (text === undefined ? 2 : Number(kind === 'leftOut'));
  return groupsOf(shells, ({ exec, scope }) => JSON.stringify([exec.containerName, scope])).map((own) => {
    const [{ policy, exec, scope }] = own;
    const entries = [...new Set(own.flatMap(({ entry }) => entry ?? []))];
    entries.sort((one, other) => rankOf(one) - rankOf(other));
    return { policy, container: exec.containerName, scope, steps: own, entries };
  });
}

/**
 * Returns an explanation if some shell commands in these violations vary too much for a narrow rule to allow them.
 * `all` may include acknowledged violations, because the next such shell command is denied all the same.
 */
export function findUnlistable(policy: WorkloadPolicy, all: readonly ViolationRecord[]): string | undefined {
  const recorded = all.filter((record) => record.reason === 'Caller' && record.arguments !== undefined);
  return adviseNow(policy, [], recorded).flatMap(({ entry }) =>
    entry?.kind === 'unlistable' && entry.cause === 'varies' ? entry.why : [],
  )[0];
}

/**
 * Returns an explanation if a redacted credential prevents a narrow rule for one of these shell commands. The
 * explanation also says which change would help.
 */
export function findUnlistableCredential(execs: readonly RecordedExec[]): string | undefined {
  const commands = execs
    .filter(({ reason }) => reason === 'Caller')
    .flatMap((exec) => toShellCommand(exec) ?? []);
  const redacted = commands.filter(({ command }) => command.some(hasMark));
  for (const offer of suggestCommands(redacted.map((each) => ({ ...each, count: 1 })))) {
    if (offer.kind !== 'unlistable' || offer.cause !== 'credential') continue;
    return offer.wider === undefined ? offer.why : `${offer.why}; "violations" shows how to allow it anyway`;
  }
  return undefined;
}
