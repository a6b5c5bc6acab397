import { basename } from 'node:path/posix';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { toPolicyPath } from '../../image/executables.ts';
import { isUnknown } from '../../image/file-tree.ts';
import { compareText } from '../../output/named.ts';
import { type ContainerView, isOnVolume } from './container-view.ts';
import { type FoundFile, locate, searchPath } from './file-search.ts';
import { findLaunches } from './launchers.ts';
import { findScriptCalls } from './script-calls.ts';
import { type Caller, type Tracer, traceShellScript } from './shell-script.ts';
import { UNKNOWN, valueOf } from './values.ts';

const SHELLS = new Set(['ash', 'bash', 'dash', 'ksh', 'mksh', 'sh', 'zsh']);
/** For one command of a container. */
const LIMITS = { stepsWithRepeats: 50_000, steps: 200_000, depth: 32 };
/** A script that drops privileges runs itself once more. */
const MAX_RECURSION = 2;

/** An executable that a container starts. */
export interface Start {
  readonly path: ExecutablePath;
  /** Such as `livenessProbe` or `entrypoint, /start.sh:12`. */
  readonly sources: readonly string[];
  /** False if only a branch of a script starts it. */
  readonly isCertain: boolean;
  readonly isOnVolume: boolean;
}

export interface Starts {
  /** Sorted by path. */
  readonly starts: readonly Start[];
  /** Commands of the container that cannot start with this image. */
  readonly failures: readonly string[];
  /** Why `starts` may be incomplete. */
  readonly warnings: readonly string[];
  /** Absolute paths that scripts start and the image lacks. The container may create them. */
  readonly absent: ReadonlySet<string>;
}

interface Trace {
  /** The first certain caller of each path, or else the first. */
  readonly callers: Map<string, Omit<Caller, 'variables'>>;
  readonly warnings: Set<string>;
  readonly absent: Set<string>;
}

/** Finds what the entrypoint, probes and hooks execute, as far as their arguments and scripts show. */
export function findStarts(view: ContainerView): Starts {
  const starts = new Map<ExecutablePath, Start>();
  const failures: string[] = [];
  const [warnings, absent] = [new Set<string>(), new Set<string>()];
  for (const [origin, words] of view.commands) {
    const [program = ''] = words;
    const callers: Trace['callers'] = new Map();
    if (program === '') failures.push('neither the image nor the container has a command');
    else if (program.includes(UNKNOWN) || searchPath(view, program).length > 0)
      traceCommand(view, origin, words, { callers, warnings, absent });
    else {
      failures.push(`${origin}: ${quote(program)} is not an executable of the image`);
      for (const { path } of locate(view, program)) absent.add(path);
    }
    for (const [file, { place, isCertain }] of callers) {
      const path = toPolicyPath(file);
      if (path === undefined) {
        warnings.add(`${origin}: the path ${quote(file)} cannot be written into a policy`);
        continue;
      }
      const known = starts.get(path);
      starts.set(path, {
        path,
        sources: [...(known?.sources ?? []), place === '' ? origin : `${origin}, ${place}`],
        isCertain: isCertain || known?.isCertain === true,
        isOnVolume: isOnVolume(view, file),
      });
    }
  }
  const sorted = [...starts.values()].sort((one, other) => compareText(one.path, other.path));
  return { starts: sorted, failures, warnings: [...warnings], absent };
}

function traceCommand(
  view: ContainerView,
  origin: string,
  command: readonly string[],
  { callers, warnings, absent }: Trace,
): void {
  const { root } = view;
  /** The shell scripts that are being followed. */
  const stack: string[] = [];
  let depth = 0;
  let steps = 0;
  const warn: Tracer['warn'] = (place, message) => void warnings.add(`${place || origin}: ${message}`);
  const entered = new Set<string>();
  const tracer: Tracer = { root, start, readScript, warn, mayEnter, takeStep: () => ++steps <= LIMITS.steps };
  start([command], { variables: view.variables, place: '', isCertain: true });
  if (steps > LIMITS.stepsWithRepeats) warn('', 'its scripts are too complex to follow completely');

  function mayEnter(name: string): boolean {
    const isNew = !entered.has(name);
    entered.add(name);
    return isNew || steps <= LIMITS.stepsWithRepeats;
  }

  function start(commands: readonly (readonly string[])[], caller: Caller): void {
    const scope = { root, variables: caller.variables };
    const names = new Set(commands.map(([name = '']) => name).filter((name) => /^[^-]/.test(name)));
    const files = new Map(Array.from(names, (name) => [name, searchPath(scope, name)]));
    const paths = new Set([...files.values()].flat().map(({ path }) => path));
    for (const [name, found] of files)
      if (found.length === 0)
        noteMissing(name, { ...caller, isCertain: caller.isCertain && paths.size === 0 });
    for (const words of commands) {
      // However a script reaches `exec "$@"`, the container's arguments are what it is meant to run.
      const isArguments = words.every((word, index) => word === command.at(index - words.length));
      const isCertain = (caller.isCertain && paths.size === 1) || isArguments;
      for (const file of files.get(words[0] ?? '') ?? []) {
        const known = callers.get(file.path);
        if (known === undefined || (isCertain && !known.isCertain))
          callers.set(file.path, { place: caller.place, isCertain });
        follow(file, words.slice(1), {
          ...caller,
          isCertain: isCertain && (commands.length === 1 || isArguments),
        });
      }
    }
  }

  function noteMissing(name: string, { variables, place, isCertain }: Caller): void {
    const isRelative = name.includes('/') && !name.startsWith('/');
    if (name.includes(UNKNOWN) || (isRelative && valueOf(variables, 'PWD').includes(UNKNOWN)))
      warn(place, 'the name of a program is known only at run time');
    else if (isCertain) warn(place, `${quote(name)} is not an executable of the image`);
    if (name.includes('/')) for (const { path } of locate({ root, variables }, name)) absent.add(path);
  }

  function readScript({ path, node }: FoundFile): string | undefined {
    if (isUnknown(node)) warn(path, 'it is on a volume whose content is not in the manifests');
    if (node?.kind !== 'file') return undefined;
    if (node.readText === undefined) warn(path, 'the script was not read, because of its size or name');
    return node.readText?.();
  }

  /** Finds what a running file executes in turn. */
  function follow(file: FoundFile, args: readonly string[], caller: Caller): void {
    const { node, path, called } = file;
    const isProgram = node?.kind === 'file' && (node.format === 'program' || node.format === 'library');
    if (depth === LIMITS.depth) warn(caller.place, 'the calls are nested too deeply');
    if (depth === LIMITS.depth || !tracer.takeStep()) return;
    depth++;
    followArguments(basename(called), args, caller);
    const text = isProgram ? undefined : readScript(file);
    if (text !== undefined) {
      // The kernel does not look up the interpreter. A shell runs a file without `#!` itself.
      const [, interpreter = '/bin/sh', option = ''] = /^#![ \t]*(\S+)(.*)/.exec(text) ?? [];
      const words = [...(option.trim() === '' ? [] : [option.trim()]), called, ...args];
      for (const found of locate({ root, variables: caller.variables }, interpreter)) {
        if (found.node === undefined) warn(path, `its interpreter ${quote(interpreter)} is not in the image`);
        else follow(found, words, { ...caller, place: `${path}:1` });
      }
    }
    depth--;
  }

  function followArguments(name: string, args: readonly string[], caller: Caller): void {
    const scope = { root, variables: caller.variables };
    if (name === 'busybox' && args[0] !== name) followArguments(args[0] ?? '', args.slice(1), caller);
    if (SHELLS.has(name)) followShell(args, caller);
    const launches = findLaunches(scope, name, args);
    for (const { words, variables = [], isCertain } of launches)
      start([words], {
        ...caller,
        variables: new Map([...caller.variables, ...variables]),
        isCertain: isCertain && caller.isCertain,
      });
    // In the command of a pod, unknown wrappers such as `wait-for db -- server` follow this convention.
    if (launches.length === 0 && caller.place === '' && !SHELLS.has(name) && args.includes('--'))
      start([args.slice(args.indexOf('--') + 1)], { ...caller, isCertain: false });
    for (const { path, node } of locate(scope, args.find((word) => !word.startsWith('-')) ?? '')) {
      if (node?.kind !== 'file' || node.readText === undefined) continue;
      for (const { line, words } of findScriptCalls(name, node.readText))
        start([words], { ...caller, place: `${path}:${line}`, isCertain: false });
    }
  }

  function followShell(args: readonly string[], caller: Caller): void {
    const at = args.findIndex(
      (word, index) => !/^[-+]/.test(word) && !/^[-+][a-z]*o$/i.test(args[index - 1] ?? ''),
    );
    const [operand = '', ...rest] = args.slice(at);
    if (at < 0) warn(caller.place, 'a shell reads its commands from standard input');
    else if (args.slice(0, at).some((option) => /^-[a-zA-Z]+$/.test(option) && option.includes('c')))
      traceShellScript({ text: operand }, rest, caller, tracer);
    else if (operand.includes(UNKNOWN)) warn(caller.place, 'the name of a script is known only at run time');
    else {
      const scope = { root, variables: caller.variables };
      const here = locate(scope, operand).filter(({ node }) => node !== undefined);
      const files = here.length > 0 ? here : searchPath(scope, operand, (node) => node?.kind === 'file');
      if (files.length === 0 && caller.isCertain)
        warn(caller.place, `the script ${quote(operand)} is not in the image`);
      for (const file of files) {
        const { path, called } = file;
        if (stack.filter((each) => each === path).length === MAX_RECURSION || !mayEnter(path)) continue;
        stack.push(path);
        traceShellScript({ text: readScript(file) ?? '', path }, [called, ...rest], caller, tracer);
        stack.pop();
      }
    }
  }
}
