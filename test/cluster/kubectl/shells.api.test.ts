// Real shells read the quoted arguments of printed commands, and pass them to a program.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { array, constantFrom, sample } from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { formatCommand, grep, kubectl, NO_OPTIONS } from '../../../kubectl-plugin/src/base/command.ts';
import { posixWord, powerShellWord } from '../../../kubectl-plugin/src/base/shell-word.ts';
import { condaEnvironment } from '../../../tools/host/conda-package.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';

const CHARACTERS = '\'"\u2018\u2019\u201a\u201b\u201c\u201d\u2013\u00a0 \\`$;&|(){}[]<>#@,.:=*?~%+-/a1'.split(
  '',
);
const piece = constantFrom(...CHARACTERS, '$(echo x)');
const WORDS = '-- =ls @env -a.b -a:b --name=a.b 1kb 0x10 1.10 007 {"a":"b"}'.split(' ');
const INJECTIONS = ["'; echo x; '", '\u2019; echo x; \u2018', '" --server=x "', "\\'; echo x; #", 'a b\\'];
const drawnText = array(piece, { maxLength: 5 }).map((each) => each.join(''));
const DRAWN = await sample(drawnText, { numRuns: 400, seed: 1 });
const TEXTS = ['', ...WORDS, ...INJECTIONS, ...DRAWN];
/** Prints each argument in brackets. */
const PRINT = `/usr/bin/printf '[%s]'`;

/** The lines that a script prints. */
async function run(
  [program = '', ...options]: readonly string[],
  lines: readonly string[],
): Promise<readonly string[]> {
  const directory = await mkdtemp(join(tmpdir(), 'shells-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const script = join(directory, 'script.ps1');
  await writeFile(script, `${lines.join('\n')}\n`);
  const env = {
    HOME: directory,
    LANG: 'C.UTF-8',
    POWERSHELL_TELEMETRY_OPTOUT: '1',
    DOTNET_SYSTEM_GLOBALIZATION_INVARIANT: '1',
  };
  return (await runHostCommand([program, ...options, script], { env })).trimEnd().split('\n');
}

async function install(spec: string, program: string): Promise<string> {
  return join(await condaEnvironment(spec), 'bin', program);
}

it.each([
  ['sh', () => ['/bin/sh']],
  ['bash', () => ['/bin/bash']],
  ['zsh', async () => [await install('zsh=5', 'zsh'), '-f']],
  ['fish', async () => [await install('fish=4', 'fish'), '--no-config']],
])('%s passes each text as one argument', async (_, shell) => {
  const lines = TEXTS.map((text) => `${PRINT} ${posixWord(text)} end; echo`);
  expect(await run(await shell(), lines)).toEqual(TEXTS.map((text) => `[${text}][end]`));
});

// `Legacy` is how PowerShell passes arguments before 7.3. `Windows` is the default there since.
it.each(['Standard', 'Windows', 'Legacy'])(
  'PowerShell in mode %s passes each text as one argument, or runs nothing',
  async (mode) => {
    const texts = [...TEXTS, '--%'];
    const lines = texts.map(
      (text) => `try { $out = ${PRINT} ${powerShellWord(text)} end; $out } catch { 'stopped' }`,
    );
    const isStopped = (text: string) =>
      text === '--%' || (mode === 'Legacy' && /\s/.test(text) && /"|\\$/.test(text));
    const shell = [await install('powershell=7', 'pwsh'), '-NoProfile', '-File'];
    expect(await run(shell, [`$PSNativeCommandArgumentPassing = '${mode}'`, ...lines])).toEqual(
      texts.map((text) => (isStopped(text) ? 'stopped' : `[${text}][end]`)),
    );
  },
);

it('PowerShell runs a second command only after a success, and filters lines', async () => {
  const shell = [await install('powershell=7', 'pwsh'), '-NoProfile', '-File'];
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: 'win32' });
  const lines = [
    kubectl`/bin/false`.and(kubectl`/bin/echo failed`),
    kubectl`/bin/true`.and(kubectl`/bin/echo succeeded`),
    kubectl`/usr/bin/printf ${String.raw`ready\nan invalid setting\n`} | ${grep`invalid`}`,
  ].map((command) => formatCommand(command, NO_OPTIONS));
  Object.defineProperty(process, 'platform', { value: platform });
  const output = await run(shell, [
    "$PSStyle.OutputRendering = 'PlainText'",
    'Set-Alias kubectl /usr/bin/env',
    ...lines,
  ]);
  expect(output.filter((line) => line !== '')).toEqual(['succeeded', 'an invalid setting']);
});
