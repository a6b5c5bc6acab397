// Decides whether a violation may be an attack, from its file, its shell command and the program that started it. For
// such a violation, the plugin shows how to respond to an attack before it shows how to allow the exec.
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { oncePerObject } from '../base/memoize.ts';
import { fileNameOf } from '@runtime-enforcer/api/paths/executable-path';
import {
  listedCommands,
  suggestCommands,
  type SeenCommand,
  shellCommandOf,
  showCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import {
  findAddedPart,
  structureOf,
  toShellCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-structure';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { causeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { listRecordsOfContainer, listRecordsOfPod } from './known-violations.ts';
import type { WorkloadExec } from '@runtime-enforcer/api/advice/remedy';

/** How long after the last occurrence of a violation another program can still count as started by it. */
const CHILD_MS = 5_000;
const CACHED_COMPARISONS = 32;

const comparisons = new Map<string, ReadonlyMap<string, string>>();
/** The answers of {@link findInjections}, for the violations of each container. */
const injectionsIn = oncePerObject(
  (_records: readonly WorkloadExec[]) => new Map<string, ReadonlyMap<string, string>>(),
);
/** The answers of {@link isInjectedAnywhere}, for each list of violations. */
const injectedShellsIn = oncePerObject((_all: readonly ViolationRecord[]) => new Map<string, boolean>());

export interface Suspicion {
  /**
   * The sign of an attack.
   * - `injection`: the shell command looks like an injection into another one, or such a command started the program.
   * - `droppedProgram`: the container may have written the file.
   * - `applicationShell`: the application started a shell.
   * - `startedBySuspect`: a `droppedProgram` or an `applicationShell` started the program.
   */
  readonly kind: 'injection' | 'droppedProgram' | 'applicationShell' | 'startedBySuspect';
  /**
   * Tells the user why the exec may be an attack, as part of a sentence. It can contain a tenant's paths and shell
   * commands.
   */
  readonly why: string;
}

/** A violation, or an exec that a user asks about. */
export type SuspectedExec = WorkloadExec &
  Partial<Pick<ViolationRecord, 'matchedUsers' | 'firstObservedTimestamp' | 'lastObservedTimestamp'>>;

/**
 * Returns the reason why an exec may be an attack. Returns undefined if the exec shows none of the signs in
 * {@link Suspicion}, which does not prove that it is harmless.
 * @param all the violations of all policies in the namespace
 * @param rules the container's rules, whose listed shell commands show what the application usually runs
 */
export function findSuspicion(
  exec: SuspectedExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): Suspicion | undefined {
  const cause = causeOf(exec);
  if (cause === 'applicationShell') {
    const addition = findInjection(exec, all, rules);
    if (addition !== undefined)
      return {
        kind: 'injection',
        why: `the shell command \`${shellCommandOf(exec) ?? ''}\` may be an attack, because ${addition}`,
      };
  }
  const ancestors = findAncestors(exec, all);
  const injected = ancestors.find((shell) => isAddedBy(exec, shell, all, rules));
  if (injected !== undefined)
    return {
      kind: 'injection',
      why: `the shell command \`${shellCommandOf(injected) ?? ''}\` has started this program, and may be an attack`,
    };
  if (cause === 'droppedProgram') return { kind: cause, why: 'the container may have written this file' };
  if (cause === 'applicationShell') return { kind: cause, why: 'the application itself started a shell' };
  const suspect = ancestors.find((each) => ['droppedProgram', 'applicationShell'].includes(causeOf(each)));
  if (suspect === undefined) return undefined;
  return {
    kind: 'startedBySuspect',
    why: `${suspect.executablePath} started this program, and is not allowed either`,
  };
}

/**
 * Checks whether a shell command looks like an injection into another command of the same caller, as `ping a; id` does
 * for `ping a`. If so, returns a description of the injected part.
 */
export function findInjection(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): string | undefined {
  return findInjections(exec, all, rules).get(shellCommandOf(exec) ?? '');
}

/** Whether an injected command was passed to the exec's shell in a container of the same name, in any workload. */
export function isInjectedAnywhere(
  { containerName, executablePath }: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): boolean {
  const key = JSON.stringify([containerName, executablePath, listedCommands(rules)]);
  const isInjected = (other: ViolationRecord) =>
    other.containerName === containerName &&
    other.executablePath === executablePath &&
    findInjection(other, all, rules) !== undefined;
  return injectedShellsIn(all).getOrInsertComputed(key, () => all.some(isInjected));
}

/**
 * Whether the exec may descend from a shell that the application started, and that is a violation itself. This is a
 * guess from the callers' paths and the times of the violations.
 */
export function isStartedByApplicationShell(exec: SuspectedExec, all: readonly ViolationRecord[]): boolean {
  return findAncestors(exec, all).some((each) => causeOf(each) === 'applicationShell');
}

/** Whether the exec may descend from a file that the container wrote, and that is a violation itself. */
export function isStartedByWrittenFile(exec: SuspectedExec, all: readonly ViolationRecord[]): boolean {
  return findAncestors(exec, all).some((each) => causeOf(each) === 'droppedProgram');
}

/**
 * Returns the shell commands of the exec's caller that look like injections, such as `ping a; id` beside `ping a`. Each
 * command is mapped to a description of the injected part.
 */
export function findInjections(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  const compare = () => findInjectionsAmong(findShellStarts(exec, all), rules);
  const records: readonly WorkloadExec[] = listRecordsOfContainer(all, exec);
  // An exec that is not among the violations adds a command to the comparison, so its answer cannot be shared.
  if (!records.includes(exec)) return compare();
  return injectionsIn(records).getOrInsertComputed(
    JSON.stringify([exec.caller, listedCommands(rules)]),
    compare,
  );
}

/**
 * Compares the shell commands of one caller, and returns those that look like injections, such as `ping a; id` beside
 * `ping a`. Each command is mapped to a description of the injected part.
 */
export function findInjectionsAmong(
  starts: readonly WorkloadExec[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  const commands = new Map<string, SeenCommand>();
  for (const start of starts) {
    const command = toShellCommand(start);
    if (command !== undefined) commands.set(JSON.stringify(command), { ...command, count: 1 });
  }
  // The result is cached, because comparing the commands takes quadratic time and each of their violations needs it.
  const key = [...commands.keys()].sort().join() + JSON.stringify(listedCommands(rules));
  const injected = comparisons.get(key) ?? compareTexts([...commands.values()], rules);
  setNewest(comparisons, key, injected, CACHED_COMPARISONS);
  return injected;
}

function compareTexts(
  seen: readonly SeenCommand[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  const injected = new Map<string, string>();
  // An injection extends another command, as `ping a; id` extends `ping a`. So there is none if no recorded command
  // extends another, and the policy lists no commands either. Return early in that case, because `suggestCommands`,
  // which finds the injections, is slow.
  const structures = seen.map(structureOf);
  const hasAddition = structures.some((one) =>
    structures.some((base) => findAddedPart(one, base) !== undefined),
  );
  if (!hasAddition && listedCommands(rules).length === 0) return injected;
  for (const offer of suggestCommands(seen, rules)) {
    if (offer.kind !== 'leftOut') continue;
    for (const command of offer.seen) injected.set(showCommand(command), offer.why);
  }
  return injected;
}

/**
 * Returns the execs in which this exec's caller started a shell, in the same container of the same workload. The given
 * exec is included if it is a shell.
 */
export function findShellStarts(exec: WorkloadExec, all: readonly ViolationRecord[]): WorkloadExec[] {
  const others = listRecordsOfContainer(all, exec).filter(({ caller }) => caller === exec.caller);
  return [exec, ...others].filter(({ executablePath }) => hasShellName(executablePath, 'restricted'));
}

/**
 * Whether the injected part of a shell command started this program, as `ping a; id` starts `id`. That is assumed if
 * the command looks like an injection and names the program, while the caller's usual commands do not name it.
 */
function isAddedBy(
  { executablePath }: SuspectedExec,
  shell: ViolationRecord,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): boolean {
  const name = fileNameOf(executablePath);
  const namesIt = (text: string): boolean => text.split(/[\s;|&()`'"<>/]+/).includes(name);
  const text = shellCommandOf(shell);
  if (text === undefined || !namesIt(text)) return false;
  const injected = findInjections(shell, all, rules);
  const texts = [
    ...listedCommands(rules),
    ...findShellStarts(shell, all).flatMap((each) => shellCommandOf(each) ?? []),
  ];
  return injected.has(text) && !texts.some((each) => !injected.has(each) && namesIt(each));
}

/** Returns the violations in the same container whose programs may be this exec's parent, grandparent and so on. */
function findAncestors(exec: SuspectedExec, all: readonly ViolationRecord[]): ViolationRecord[] {
  const { firstObservedTimestamp = '', lastObservedTimestamp = '' } = exec;
  const [firstMs, lastMs] = [Date.parse(firstObservedTimestamp), Date.parse(lastObservedTimestamp)];
  const running = listRecordsOfPod(all, exec).filter(
    (each) =>
      each.action === 'monitor' &&
      Date.parse(each.firstObservedTimestamp) <= lastMs &&
      Date.parse(each.lastObservedTimestamp) + CHILD_MS >= firstMs,
  );
  // Iterating over a Set also visits the entries that are added meanwhile, so this follows the whole chain of callers.
  const callers = new Set([exec.caller]);
  for (const caller of callers) {
    for (const each of running) if (each.executablePath === caller) callers.add(each.caller);
  }
  return running.filter(({ executablePath }) => callers.has(executablePath));
}
