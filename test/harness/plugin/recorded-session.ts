import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import type { PluginRunner } from './plugin-runner.ts';

/** A command and its output. */
interface SessionStep {
  readonly command: string;
  readonly shown: string;
}

export interface RecordedSession {
  readonly steps: readonly SessionStep[];
  /** Runs a plugin command, records both output streams, and expects exit code `code`. */
  readonly enforcer: (args: string, code?: number) => Promise<void>;
}

export function createSession(shell: Pick<PluginRunner, 'command'>, cwd = REPOSITORY): RecordedSession {
  const steps: SessionStep[] = [];
  return {
    steps,
    async enforcer(args, expected = 0) {
      const command = `kubectl runtime-enforcer ${args}`;
      const { code, stdout } = await shell.command(`${command} 2>&1`, { cwd });
      steps.push({ command, shown: stdout });
      expect({ command, code }, stdout).toEqual({ command, code: expected });
    },
  };
}

const DOCUMENT = join(REPOSITORY, 'docs/reference/commands.md');
/** Updates the document instead of comparing with it. */
const WRITES_SESSION = process.env['RUNTIME_ENFORCER_WRITE_SESSION'] === 'true';
const SESSION_END = '<!-- end of session -->';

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

/** Renders the session as Markdown, with fixed pod names, ages and times. */
function sessionText(steps: readonly SessionStep[]): string {
  const shown = steps.map((step) => normalize(`$ ${step.command}\n${step.shown}`));
  return `\`\`\`console\n${shown.join('\n')}\`\`\`\n`;
}

/** Expects docs/reference/commands.md to contain the output of the session. */
export async function checkSession(
  name: string,
  { steps }: RecordedSession,
  suite = 'kubectl',
): Promise<void> {
  const document = await readFile(DOCUMENT, 'utf8');
  const line = `<!-- session ${name}: made by the ${suite} suite -->`;
  const current = withSession(document, line, steps);
  if (WRITES_SESSION) await writeFile(DOCUMENT, current);
  else expect(document, 'regenerate it with RUNTIME_ENFORCER_WRITE_SESSION=true').toBe(current);
}

/** The commands in the document's reference, and the command lines in its sessions. */
export async function documentedCommands(): Promise<Readonly<Record<'listed' | 'shown', readonly string[]>>> {
  const document = await readFile(DOCUMENT, 'utf8');
  const found = (pattern: RegExp): readonly string[] =>
    [...document.matchAll(pattern)].map(([, words = '']) => words);
  return {
    listed: found(/^### `([a-z-]+(?: [a-z]+)*)/gm),
    shown: found(/^\$ kubectl runtime-enforcer (.*)$/gm),
  };
}

/** Replaces a session in the document. Throws if its markers are missing. */
function withSession(document: string, line: string, steps: readonly SessionStep[]): string {
  const start = document.indexOf(line);
  const end = document.indexOf(SESSION_END, start);
  if (start < 0 || end < start) throw new Error(`the document has no lines ${line} and ${SESSION_END}`);
  const before = document.slice(0, start + line.length);
  return `${before}\n\n${sessionText(steps)}\n${document.slice(end)}`;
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
