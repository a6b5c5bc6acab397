import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Place } from './bound-place.ts';

/** The results of the execs of one path. */
export interface StormCounts {
  readonly ran: number;
  readonly denied: number;
  readonly other: number;
}

export interface StormResult {
  /** All zero for a path that was no part of it. */
  readonly of: (path: string) => StormCounts;
}

/** The minimum number of execs per path, even on a busy machine. */
export const STORM_MIN = 25;

const STORMS_MAX = 30;
const NOTHING: StormCounts = { ran: 0, denied: 0, other: 0 };

/**
 * Runs loops of execs in a place for some seconds, or until options of the guest program execstorm end it.
 * @param loops as execstorm takes them: paths, and options in front
 */
export async function startStorm(
  place: Place,
  seconds: number,
  ...loops: readonly string[]
): Promise<StormResult> {
  const { code, stdout, stderr } = await place.enter('execstorm', '--seconds', String(seconds), ...loops);
  // The programs that ran may have written something in front.
  const report = stdout.slice(Math.max(0, stdout.lastIndexOf('{"seconds"')));
  if (code !== 0 || report === '') throw new Error(`execstorm ended with ${code}: ${stdout}${stderr}`);
  const { paths } = JSON.parse(report) as { paths: Readonly<Record<string, StormCounts>> };
  return { of: (path) => paths[path] ?? NOTHING };
}

interface ChangingStorm {
  readonly seconds: number;
  readonly loops: readonly string[];
  /** Called repeatedly while a storm runs, with the number of earlier calls. */
  readonly change: (index: number) => Promise<unknown>;
  readonly isEnough: (counts: StormResult, changes: number) => boolean;
}

/**
 * Repeats a storm until the totals are enough: a busy machine needs more than one.
 * @throws Error if they never are
 */
export async function changeDuringStorms(
  place: Place,
  { seconds, loops, change, isEnough }: ChangingStorm,
): Promise<StormResult> {
  const storms: StormResult[] = [];
  const sum = (path: string, result: keyof StormCounts): number =>
    storms.reduce((total, storm) => total + storm.of(path)[result], 0);
  const totals: StormResult = {
    of: (path) => ({ ran: sum(path, 'ran'), denied: sum(path, 'denied'), other: sum(path, 'other') }),
  };
  let changes = 0;
  while (storms.length < STORMS_MAX) {
    const over = new AbortController();
    const storm = startStorm(place, seconds, ...loops).finally(() => over.abort());
    while (!over.signal.aborted) {
      await change(changes++);
      await nextTurn();
    }
    storms.push(await storm);
    if (isEnough(totals, changes)) return totals;
  }
  const counts = loops.flatMap((loop) => loop.split(',')).map((path) => [path, totals.of(path)]);
  throw new Error(
    `too few execs or changes after ${STORMS_MAX} storms: ${changes} changes, ${JSON.stringify(counts)}`,
  );
}
