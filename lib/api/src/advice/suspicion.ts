// The facts that put the response to an attack first: a violation's file, its text, or the program that has started it.
import { setNewest } from '../base/bounded-map.ts';
import { fileNameOf } from '../paths/executable-path.ts';
import {
  listedTexts,
  offerCommands,
  type SeenCommand,
  showCommand,
} from '../policy/shell-offer/command-offer.ts';
import { findAddition, structureOf, toShellCommand } from '../policy/shell-offer/text-structure.ts';
import type { Settings } from '../resources/rule-settings.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { causeOf } from '../status/violations/violation-alerts.ts';
import { isOfSameContainer, type WorkloadExec } from './remedy.ts';

/** A program counts as started by a violation until this long after the last occurrence of that violation. */
const CHILD_MS = 5_000;
const CACHED_COMPARISONS = 32;

const comparisons = new Map<string, ReadonlyMap<string, string>>();

export interface Suspicion {
  /**
   * - `injection`: the text adds to another text of its caller, or such a text has started the program.
   * - `startedBySuspect`: a dropped program or an application's shell has started the program.
   */
  readonly kind: 'injection' | 'droppedProgram' | 'applicationShell' | 'startedBySuspect';
  /** A clause. It can quote a tenant's paths and texts. */
  readonly why: string;
}

/** A violation, or an exec that a user asks about. */
export type SuspectedExec = WorkloadExec &
  Partial<Pick<ViolationRecord, 'matchedUsers' | 'firstObservedTimestamp' | 'lastObservedTimestamp'>>;

/**
 * Undefined if the exec looks like a gap in the allow-list. That does not prove it harmless.
 * @param all the violations of all policies in the namespace
 * @param rules their listed texts show what the application usually runs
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
        why: `the shell command \`${textOf(exec) ?? ''}\` may be an attack, because ${addition}`,
      };
  }
  const ancestors = findAncestors(exec, all);
  const injected = ancestors.find((shell) => isAddedBy(exec, shell, all, rules));
  if (injected !== undefined)
    return {
      kind: 'injection',
      why: `the shell command \`${textOf(injected) ?? ''}\` has started this program, and may be an attack`,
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

/** What the text of a shell adds to another text of its caller, as a clause. */
export function findInjection(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): string | undefined {
  return findInjectedTexts(exec, all, rules).get(textOf(exec) ?? '');
}

/** Whether the exec descends from a shell of the application that is a violation itself. */
export function isStartedByApplicationShell(exec: SuspectedExec, all: readonly ViolationRecord[]): boolean {
  return findAncestors(exec, all).some((each) => causeOf(each) === 'applicationShell');
}

/** The texts of the exec's caller that add to another text, each with a clause that says what it adds. */
export function findInjectedTexts(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  return findAdditionsAmong(findShellStarts(exec, all), rules);
}

/** {@link findInjectedTexts} for the shells that one caller has started. */
export function findAdditionsAmong(
  starts: readonly WorkloadExec[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  const commands = new Map<string, SeenCommand>();
  for (const start of starts) {
    const command = toShellCommand(start);
    if (command !== undefined) commands.set(JSON.stringify(command), { ...command, count: 1 });
  }
  // Comparing the texts takes quadratic time, and each violation of the caller asks for the same result.
  const key = [...commands.keys()].sort().join() + JSON.stringify(listedTexts(rules));
  const injected = comparisons.get(key) ?? compareTexts([...commands.values()], rules);
  setNewest(comparisons, key, injected, CACHED_COMPARISONS);
  return injected;
}

function compareTexts(
  seen: readonly SeenCommand[],
  rules: Settings | undefined,
): ReadonlyMap<string, string> {
  const injected = new Map<string, string>();
  // An offer also builds entries, which takes far longer than this test.
  const structures = seen.map(structureOf);
  const hasAddition = structures.some((one) =>
    structures.some((base) => findAddition(one, base) !== undefined),
  );
  if (!hasAddition && listedTexts(rules).length === 0) return injected;
  for (const offer of offerCommands(seen, rules)) {
    if (offer.kind !== 'leftOut') continue;
    for (const command of offer.seen) injected.set(showCommand(command), offer.why);
  }
  return injected;
}

/** The exec, and the other shells that its caller has started in the same container of the workload. */
function findShellStarts(exec: WorkloadExec, all: readonly ViolationRecord[]): WorkloadExec[] {
  const others = all.filter((each) => each.caller === exec.caller && isOfSameContainer(each, exec));
  return [exec, ...others].filter(({ executablePath }) => hasShellName(executablePath, 'restricted'));
}

/** Whether a shell has an injected text that names the program, and none of the usual texts names it. */
function isAddedBy(
  { executablePath }: SuspectedExec,
  shell: ViolationRecord,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): boolean {
  const name = fileNameOf(executablePath);
  const namesIt = (text: string): boolean => text.split(/[\s;|&()`'"<>/]+/).includes(name);
  const text = textOf(shell);
  if (text === undefined || !namesIt(text)) return false;
  const injected = findInjectedTexts(shell, all, rules);
  const texts = [...listedTexts(rules), ...findShellStarts(shell, all).flatMap((each) => textOf(each) ?? [])];
  return injected.has(text) && !texts.some((each) => !injected.has(each) && namesIt(each));
}

/** The violations that ran in the same container, and may have started the exec directly or through each other. */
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
  // The loop also visits the callers that it adds.
  const callers = new Set([exec.caller]);
  for (const caller of callers) {
    for (const each of running) if (each.executablePath === caller) callers.add(each.caller);
  }
  return running.filter(({ executablePath }) => callers.has(executablePath));
}

export function textOf(exec: WorkloadExec): string | undefined {
  const command = toShellCommand(exec);
  return command && showCommand(command);
}
