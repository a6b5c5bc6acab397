// Keeps a bounded sample of the shell commands that an application runs during learning, each with its count and times.
import { compareText } from '../base/text-order.ts';
import { CommandSample, SAMPLE_OF_SHAPE } from '../policy/suggestions/command-sample.ts';
import { MAX_OBSERVED_SHELL_STARTS } from '../resources/limits.ts';
import type { ObservedCaller, ObservedShellStart } from '../resources/workload-policy-proposal.ts';
import { earlier, later } from '../schema/timestamp.ts';
import { hasShellName, isLauncher } from '../shell/known-programs.ts';

/**
 * The most bytes of JSON for the shell commands in one observation. The next limit, `MAX_BYTES`, also includes the
 * entries that hold only a count and no command.
 */
const MAX_TEXT_BYTES = 4 * 1024;
const MAX_BYTES = 5 * 1024;
/**
 * Limits that make a `CommandSample` keep one example of shell commands that differ only in a value, such as
 * `gzip a.log` and `gzip b.log`. A further example is kept only if it changes what is known about the values. The
 * number of commands is unlimited, because `MAX_TEXT_BYTES` already bounds the result.
 */
const NEEDED = { ofOneShape: 1, regular: Infinity, additions: Infinity, all: Infinity };
const EVIDENCE = { ...NEEDED, ofOneShape: SAMPLE_OF_SHAPE };

/**
 * Returns a list with one record of the exec, if the application itself started a shell or a wrapper. For any other
 * exec, such as a probe or a call by a script, the list is empty.
 */
export function toShellStarts(path: string, call: ObservedCaller, time: string): ObservedShellStart[] {
  const { caller, outside = false, commands: [command] = [] } = call;
  if (!hasShellName(path, 'restricted') || !caller.startsWith('/') || outside || isLauncher(caller))
    return [];
  const start = { caller, count: 1, firstSeen: time, lastSeen: time };
  return [command === undefined ? start : { ...start, command }];
}

/**
 * Merges the samples of shell commands that agents report during learning. A command is dropped if the sample already
 * has `SAMPLE_OF_SHAPE` similar commands, and the command would not change what is known about their values. If a
 * command exceeds the size limit, only its count is kept, in an entry that has no `command`.
 *
 * The same report can arrive twice. So counts from overlapping periods are not added up, and the result may be too low.
 */
export function mergeShellStarts(all: readonly ObservedShellStart[]): readonly ObservedShellStart[] {
  const merged = mergeEqual(all);
  const withText = new Set<ObservedShellStart>();
  const withoutText = merged.filter(({ command }) => command === undefined);
  let bytes = 0;
  for (const start of rankTexts(merged)) {
    bytes += sizeOf(start);
    const { command: _command, ...counted } = start;
    if (bytes <= MAX_TEXT_BYTES) withText.add(start);
    else withoutText.push(counted);
  }
  // An entry that has no `command` tells later code that some shell commands are missing from the sample. Put those
  // entries first, so that the size limits below cut them off last.
  const kept = [...mergeEqual(withoutText), ...merged.filter((start) => withText.has(start))];
  let total = 0;
  return kept.slice(0, MAX_OBSERVED_SHELL_STARTS).filter((start) => (total += sizeOf(start)) <= MAX_BYTES);
}

/**
 * Sorts shell commands so that the most useful ones are kept if the sample is too large. The commands that change the
 * suggested rules come first, then further examples, and last the commands that look like injections. Commands that add
 * no information are dropped.
 */
function rankTexts(starts: readonly ObservedShellStart[]): ObservedShellStart[] {
  const needed: ObservedShellStart[] = [];
  const evidence: ObservedShellStart[] = [];
  const additions: ObservedShellStart[] = [];
  const withText = starts.filter(({ command }) => command !== undefined);
  for (const own of Map.groupBy(withText, ({ caller }) => caller).values()) {
    const [smallest, sample] = [new CommandSample(), new CommandSample()];
    const kept = own.filter((start) => sample.admit(toCommand(start), EVIDENCE) === 'kept');
    for (const start of kept) {
      if (sample.isAddition(toCommand(start))) additions.push(start);
      else if (smallest.admit(toCommand(start), NEEDED) === 'kept') needed.push(start);
      else evidence.push(start);
    }
  }
  return [...needed, ...evidence, ...additions];
}

function toCommand({ command = [] }: ObservedShellStart) {
  // The shell's real path is not needed. During learning, the kernel reports arguments only for calls of the form
  // `PROGRAM -c …` or `PROGRAM -s …`, so the recorded command is parsed as one of `/bin/sh`.
  return { executablePath: '/bin/sh', command, isCut: false };
}

function sizeOf(start: ObservedShellStart): number {
  return Buffer.byteLength(JSON.stringify(start));
}

/** Merges the entries with the same caller and command, and returns them with the earliest first. */
function mergeEqual(all: readonly ObservedShellStart[]): ObservedShellStart[] {
  const sorted = all.toSorted(
    (one, other) =>
      Date.parse(one.firstSeen) - Date.parse(other.firstSeen) ||
      compareText(keyOf(one), keyOf(other)) ||
      Date.parse(other.lastSeen) - Date.parse(one.lastSeen),
  );
  return Array.from(Map.groupBy(sorted, keyOf).values(), (equal) => equal.reduce(mergeRepeat));
}

function keyOf({ caller, command }: ObservedShellStart): string {
  return JSON.stringify([caller, command]);
}

/**
 * Merges two reports of the same command. If their periods overlap, they may count the same execs, so their counts are
 * not added up.
 */
function mergeRepeat(known: ObservedShellStart, repeat: ObservedShellStart): ObservedShellStart {
  const firstSeen = earlier(known.firstSeen, repeat.firstSeen);
  const lastSeen = later(known.lastSeen, repeat.lastSeen);
  const isLater = Date.parse(repeat.firstSeen) > Date.parse(known.lastSeen);
  const count = isLater
    ? Math.min(known.count + repeat.count, Number.MAX_SAFE_INTEGER)
    : Math.max(known.count, repeat.count, firstSeen === lastSeen ? 1 : 2);
  return { ...known, count, firstSeen, lastSeen };
}
