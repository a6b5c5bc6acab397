// Decides whether a violation may be an attack, from its file, its shell command and the program that started it. For
// such a violation, the plugin shows how to respond to an attack before it shows how to allow the exec.
import { setNewest } from '../base/bounded-map.ts';
import { fileNameOf } from '../paths/executable-path.ts';
import {
  listedCommands,
  suggestCommands,
  type SeenCommand,
  shellCommandOf,
  showCommand,
} from '../policy/suggestions/command-suggestion.ts';
import { findAddedPart, structureOf, toShellCommand } from '../policy/suggestions/command-structure.ts';
import type { Settings } from '../resources/rule-settings.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { causeOf } from '../status/violations/violation-alerts.ts';
import { isOfSameContainer, type WorkloadExec } from './remedy.ts';

/** How long after the last occurrence of a violation another program can still count as started by it. */
const CHILD_MS = 5_000;
const CACHED_COMPARISONS = 32;

const comparisons = new Map<string, ReadonlyMap<string, string>>();

export interface Suspicion {
  /**
   * The sign of an attack.
   * - `injection`: the shell command looks like an injection into another one, or such a command started the program.
   * - `droppedProgram`: the container may have written the file.
   * - `applicationShell`: the application started a shell.
   * - `startedBySuspect`: a `droppedProgram` or an `applicationShell` started the program.
   */
  readonly kind: 'injection' | 'droppedProgram' | 'applicationShell' | 'startedBySuspect';
  /** A clause that explains the sign to the user. It can contain a tenant's paths and shell commands. */
  readonly why: string;
}

/** A violation, or an exec that a user asks about. */
export type SuspectedExec = WorkloadExec &
  Partial<Pick<ViolationRecord, 'matchedUsers' | 'firstObservedTimestamp' | 'lastObservedTimestamp'>>;

/**
 * Returns the reason why an exec may be an attack. Returns undefined if the exec looks like an omission in the
 * allow-list, which does not prove that it is harmless.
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

/** If a shell command looks like an injection into another command of its caller, returns a clause on what it adds. */
export function findInjection(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): string | undefined {
  return findInjections(exec, all, rules).get(shellCommandOf(exec) ?? '');
}

/** Whether the exec descends from a shell of the application that is a violation itself. */
export function isStartedByApplicationShell(exec: SuspectedExec, all: readonly ViolationRecord[]): boolean {
  return findAncestors(exec, all).some((each) => causeOf(each) === 'applicationShell');
}

/** Returns the shell commands of the exec's caller that look like injections, each with a clause on what it adds. */
export function findInjections(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  return findInjectionsAmong(findShellStarts(exec, all), rules);
}

/** Returns those of one caller's shell commands that look like injections, each with a clause on what it adds. */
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
  // `suggestCommands` finds the injections, but is slow because it also builds rules. Skip it if no command extends
  // another one and the policy lists no commands, because then nothing can be an injection.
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
 * Returns the shells that the exec's caller started in the same container of the workload, including the exec itself.
 */
function findShellStarts(exec: WorkloadExec, all: readonly ViolationRecord[]): WorkloadExec[] {
  const others = all.filter((each) => each.caller === exec.caller && isOfSameContainer(each, exec));
  return [exec, ...others].filter(({ executablePath }) => hasShellName(executablePath, 'restricted'));
}

/**
 * Whether an injection started the program: the shell's command looks like an injection and names the program, and none
 * of the caller's usual commands names it.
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

/** Returns the violations in the same container that may have started the exec, directly or through each other. */
function findAncestors(exec: SuspectedExec, all: readonly ViolationRecord[]): ViolationRecord[] {
  const { podName, containerName, firstObservedTimestamp = '', lastObservedTimestamp = '' } = exec;
  const [firstMs, lastMs] = [Date.parse(firstObservedTimestamp), Date.parse(lastObservedTimestamp)];
  const running = all.filter(
    (each) =>
      each.podName === podName &&
      each.containerName === containerName &&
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
