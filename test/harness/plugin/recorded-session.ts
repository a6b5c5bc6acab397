import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { expectPastedInContext, withoutContext, SESSION_CONTEXT } from './pasted-commands.ts';
import type { PluginRunner } from './plugin-runner.ts';

/** A command and its output. */
interface SessionStep {
  readonly command: string;
  readonly shown: string;
}

export interface RecordedSession {
  readonly steps: readonly SessionStep[];
  /**
   * Runs a plugin command with `--context`, and expects exit code `code`. Each command that it prints must address that
   * context. Records both output streams, without the option.
   */
  readonly enforcer: (args: string, code?: number) => Promise<void>;
}

export function createSession(shell: Pick<PluginRunner, 'command'>, cwd = REPOSITORY): RecordedSession {
  const steps: SessionStep[] = [];
  return {
    steps,
    async enforcer(args, expected = 0) {
      const command = `kubectl runtime-enforcer ${args}`;
      const { code, stdout } = await shell.command(`${command} --context ${SESSION_CONTEXT} 2>&1`, { cwd });
      steps.push({ command, shown: withoutContext(stdout) });
      expect({ command, code }, stdout).toEqual({ command, code: expected });
      await expectPastedInContext(shell, stdout, cwd);
    },
  };
}

const REFERENCE = join(REPOSITORY, 'docs/reference/commands.md');
const SESSIONS = join(import.meta.dirname, 'sessions');
/** Updates the recorded session instead of comparing with it. */
const WRITES_SESSION = process.env['RUNTIME_ENFORCER_WRITE_SESSION'] === 'true';

const GAP = '   ';
/** As kubectl shows ages: `12s`, `5m3s`. */
const AGE = /^(?:\d+[smhd]){1,2}$/;
/** What a ReplicaSet adds to the name of a Deployment for each pod. */
const POD_SUFFIX = /-[0-9a-f]{7,10}-[a-z0-9]{5}\b/g;
const SAME_SUFFIX = '-5d8f7c9b64-x2x4l';
/** The number of progress lines depends on timing. */
const PROGRESS = 'Waiting: ';
const TIME = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g;
const SAME_TIME = '2026-01-31T12:00:00Z';

/** Expects the session's output, with fixed pod names, ages and times, to equal the file of its name in `sessions/`. */
export async function checkSession(name: string, { steps }: RecordedSession): Promise<void> {
  const file = join(SESSIONS, `${name.replaceAll(' ', '-')}.txt`);
  const current = steps.map((step) => normalize(`$ ${step.command}\n${step.shown}`)).join('\n');
  if (WRITES_SESSION) await writeFile(file, current);
  else
    expect(current, 'record it again with RUNTIME_ENFORCER_WRITE_SESSION=true').toBe(
      await readFile(file, 'utf8'),
    );
}

/** The commands in the reference, and the command lines in the recorded sessions. */
export async function documentedCommands(): Promise<Readonly<Record<'listed' | 'shown', readonly string[]>>> {
  const found = async (file: string, pattern: RegExp): Promise<string[]> =>
    Array.from((await readFile(file, 'utf8')).matchAll(pattern), ([, words = '']) => words);
  const shown = (await readdir(SESSIONS)).map(
    async (name) => await found(join(SESSIONS, name), /^\$ kubectl runtime-enforcer (.*)$/gm),
  );
  return {
    listed: await found(REFERENCE, /^### `([a-z-]+(?: [a-z]+)*)/gm),
    shown: (await Promise.all(shown)).flat(),
  };
}

function normalize(output: string): string {
  const same = output
    .replaceAll(POD_SUFFIX, SAME_SUFFIX)
    .replaceAll(TIME, SAME_TIME)
    .replaceAll(/(?<= pods? over )\w+/g, '1m');
  const lines = same.split('\n').filter((line) => !line.startsWith(PROGRESS));
  const isRow = (index: number): boolean => lines[index]?.trimStart().includes(GAP) ?? false;
  // A single line with a gap, such as a name and value, is not a table.
  const isInTable = (index: number): boolean => isRow(index) && (isRow(index - 1) || isRow(index + 1));
  const tables: string[][][] = [];
  for (const [index, line] of lines.entries()) {
    if (!isInTable(index)) continue;
    const cells = line.split(/ {3,}/).map((cell) => (AGE.test(cell) ? '1m' : cell));
    if (isRow(index - 1)) tables.at(-1)?.push(cells);
    else tables.push([cells]);
  }
  const drawn = tables.flatMap(alignTable).values();
  return lines.map((line, index) => (isInTable(index) ? (drawn.next().value ?? '') : line)).join('\n');
}

function alignTable(rows: readonly (readonly string[])[]): string[] {
  const widths = Array.from({ length: Math.max(...rows.map((row) => row.length)) }, (_, column) =>
    Math.max(...rows.map((row) => (row[column] ?? '').length)),
  );
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join(GAP)
      .trimEnd(),
  );
}
