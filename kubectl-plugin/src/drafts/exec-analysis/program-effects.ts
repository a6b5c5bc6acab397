import { basename } from 'node:path/posix';
import { oncePerObject } from '../../base/memoize.ts';
import { type Directory, walk } from '../../image/file-tree.ts';
import { findNamedProgram, guessFromArguments, guessFromConfiguration } from './argument-guesses.ts';
import type { Effect, Invocation, Launch } from './effect.ts';
import { expandGlob, readFiles } from './file-search.ts';
import { findLaunches } from './launchers.ts';
import { findPackageScripts, PACKAGE_MANAGERS } from './package-scripts.ts';
import { COMMAND_RUNNERS, MACHINE_LAUNCHERS, PASSIVE, SUPERVISORS } from './program-names.ts';
import { findScriptCalls } from './script-calls.ts';

const DEFAULT_CONFIGURATIONS = ['/etc/supervisord.conf', '/etc/supervisor/supervisord.conf'];
const AWK_STRING = /"((?:[^"\\\n]|\\.)*)"/g;
const AWK_COMMAND = /\bsystem\s*\(|\|&?\s*getline\b|\bprintf?\b[^;{}\n|]{0,1000}\|(?!\|)/;

const nativeArchivesOf = oncePerObject((root: Directory) => {
  const archives = walk(root).filter(([, node]) => node.kind === 'file' && node.hasNativeCode === true);
  return Array.from(archives, ([path]) => path).sort();
});

/**
 * Returns what a well-known program starts with the given arguments, or undefined if that can only be guessed with
 * {@link guessEffects}, as for an unknown program or a process supervisor. Shells are not handled here, but by
 * `traceShellScript`.
 */
export function findKnownEffects(invocation: Invocation): readonly Effect[] | undefined {
  const { name } = invocation;
  if (PACKAGE_MANAGERS.has(name)) return findPackageScripts(invocation);
  if (/^[gmn]?awk$/.test(name)) return findAwkCommands(invocation);
  if (name === 'java') return findNativeArchives(invocation);
  return findLaunches(invocation) ?? findScriptCalls(invocation) ?? (PASSIVE.has(name) ? [] : undefined);
}

/** Guesses what an unknown program may start, from its arguments and from the configuration files that they name. */
export function guessEffects(invocation: Invocation): readonly Effect[] {
  const { name, args, file } = invocation;
  const values = args.map((word) => word.replace(/^-[\w.-]+=/, '')).filter((word) => /^[^-]/.test(word));
  const files = name === 'supervisord' && values.length === 0 ? DEFAULT_CONFIGURATIONS : values;
  const guesses = guessFromArguments(invocation);
  // If the arguments name another program, the unknown program is probably a wrapper. The files among the arguments
  // then belong to the wrapped program, so they are not read as the wrapper's configuration.
  const configured = guesses.length > 0 ? [] : guessFromConfiguration(invocation, files);
  const ending = (message: string): Effect => ({ place: file.path, message, closedBy: 'imageFiles' });
  if (SUPERVISORS.has(name)) {
    const services = values
      .flatMap((directory) => expandGlob(invocation, `${directory}/*/run`))
      .map((path): Launch => ({ words: [path], certainty: 'guess' }));
    const gap = ending(
      'this program is a process supervisor, so check that the policy allows every program in its configuration',
    );
    return [...guesses, ...configured, ...services, gap];
  }
  if (MACHINE_LAUNCHERS.has(name))
    return [ending('this program starts a language runtime, whose helper programs are not known')];
  if (COMMAND_RUNNERS.has(name))
    return [...guesses, { message: `${name} runs commands in a shell`, closedBy: 'imageFiles' }];
  const [first] = configured;
  if (first === undefined) return guesses;
  return [
    ...configured,
    ending(
      `this program may start other programs that its configuration names, for example in ${first.place ?? ''}`,
    ),
  ];
}

export function isOpenEnded(name: string): boolean {
  return SUPERVISORS.has(name) || MACHINE_LAUNCHERS.has(name) || COMMAND_RUNNERS.has(name);
}

/**
 * Finds the commands that an awk program may run. The program is not parsed: if it seems to run any command, every
 * string in it that starts with a program's name is treated as a command.
 */
function findAwkCommands(invocation: Invocation): readonly Effect[] {
  const { args, name } = invocation;
  const file = args.includes('-f') ? args[args.indexOf('-f') + 1] : undefined;
  const programs = file === undefined ? args : readFiles(invocation, file).map(({ text }) => text);
  const gap = (message: string): Effect => ({ message, closedBy: 'imageFiles' });
  if (file !== undefined && programs.length === 0)
    return [gap(`the script of ${name} was not read, so the programs that it starts are not known`)];
  const running = programs.filter((text) => AWK_COMMAND.test(text.replaceAll(AWK_STRING, '""')));
  if (running.length === 0) return [];
  const commands = running
    .flatMap((text) => Array.from(text.matchAll(AWK_STRING), ([, string = '']) => string))
    .map((string) => string.replaceAll(/\\(["\\])/g, '$1'))
    .filter((string) => findNamedProgram(invocation, string.trim().split(/\s/)[0] ?? ''));
  return [
    ...[':', ...commands].map((text): Launch => ({ words: ['/bin/sh', '-c', text], certainty: 'possible' })),
    gap(`${name} runs commands, which it may compose at run time`),
  ];
}

/**
 * Returns a warning if the image has Java archives with native libraries. The code that loads such libraries, such as
 * JNA, starts programs like `ldconfig` to inspect the system.
 */
function findNativeArchives({ root }: Invocation): readonly Effect[] {
  const [place, ...others] = nativeArchivesOf(root);
  if (place === undefined) return [];
  const names = others.map((path) => basename(path));
  const more = names.length > 0 ? ` (also ${names.join(', ')})` : '';
  const message = `this archive bundles native libraries${more}. To load them, Java may start jspawnhelper, ldconfig or uname`;
  return [{ place, message, closedBy: 'imageFiles' }];
}
