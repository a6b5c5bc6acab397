import type { ExecOrigin } from '../resources/exec-origin.ts';
import { type ExecutablePath, fileNameOf } from '../paths/executable-path.ts';
import { isMultiCall, namesPosixShell, namesShell } from '../shell/known-programs.ts';
import { simpleCommandsOf } from '../policy/shell-command.ts';
import { HOOKS, PROBES } from '../resources/handler-commands.ts';
import { MAX_HOOK_COMMAND_CHARACTERS, MAX_HOOK_COMMANDS } from '../resources/limits.ts';
import { fieldAt, isObject } from '../schema/validators.ts';

/** The most containers that are read from one list of a pod spec. No real pod has nearly as many. */
const MAX_PARTS = 1_000;
/** The total length of a pod's probe and hook commands after which their inline shell scripts are no longer parsed. */
const MAX_READ_CHARACTERS = 32 * 1024;
const CONTAINER_LISTS = ['containers', 'initContainers'] as const;

/** Matches the version that a file name adds to a command name, as when `python3` is a link to `python3.12`. */
const VERSION = /^[-.0-9]+$/;

const BUILTINS = new Set(
  '. : [ $ break cd command continue echo eval exit export false kill local printf pwd read return set shift source test trap true type ulimit umask unset wait'.split(
    ' ',
  ),
);

/** Returns the regular and init containers of an untrusted pod spec, by name. Ephemeral containers are left out. */
export function containersOf(spec: unknown): ReadonlyMap<string, Readonly<Record<string, unknown>>> {
  const byName = new Map<string, Readonly<Record<string, unknown>>>();
  for (const list of CONTAINER_LISTS) {
    const containers = isObject(spec) ? spec[list] : undefined;
    if (!Array.isArray(containers)) continue;
    for (const container of containers.slice(0, MAX_PARTS) as unknown[]) {
      if (isObject(container) && typeof container['name'] === 'string')
        byName.set(container['name'], container);
    }
  }
  return byName;
}

/** Returns, for each container of a pod spec, the programs that its exec probes and lifecycle hooks name. */
export function hookCommands(spec: unknown): ReadonlyMap<string, readonly string[]> {
  const byContainer = new Map<string, readonly string[]>();
  let characters = 0;
  for (const [name, container] of containersOf(spec)) {
    const words = new Set<string>();
    for (const command of handlerCommandsOf(container)) {
      for (const word of command) characters += typeof word === 'string' ? word.length : 0;
      const read = characters > MAX_READ_CHARACTERS ? command.slice(0, 1) : command;
      for (const word of programsOfCommand(read)) words.add(word.slice(0, MAX_HOOK_COMMAND_CHARACTERS));
    }
    byContainer.set(name, [...words].slice(0, MAX_HOOK_COMMANDS));
  }
  return byContainer;
}

/**
 * Returns the origin to store for a learned exec. The kernel reports only that an exec came from outside the container,
 * and cannot distinguish a probe from `kubectl exec`. So the origin becomes `probe` if a probe or a hook names the
 * program, even if a user ran it. `commands` are the container's {@link hookCommands}.
 */
export function learnedOrigin(
  origin: ExecOrigin,
  path: ExecutablePath,
  commands: readonly string[],
): ExecOrigin {
  return origin === 'exec' && commands.some((command) => isProgramOf(command, path)) ? 'probe' : origin;
}

function handlerCommandsOf(container: Readonly<Record<string, unknown>>): (readonly unknown[])[] {
  const { lifecycle } = container;
  const handlers = PROBES.map((probe) => container[probe]);
  if (isObject(lifecycle)) handlers.push(...HOOKS.map((hook) => lifecycle[hook]));
  return handlers.flatMap((handler) => {
    const command = fieldAt(handler, ['exec', 'command']);
    return Array.isArray(command) ? [command as readonly unknown[]] : [];
  });
}

/** Returns the programs that a command line names. For `sh -c 'ls | wc'`, these are `sh`, `ls` and `wc`. */
export function programsOfCommand([program, ...rest]: readonly unknown[]): string[] {
  if (typeof program !== 'string' || program === '') return [];
  const option = rest.findIndex(
    (word) => typeof word === 'string' && /^-[a-z]+$/.test(word) && word.includes('c'),
  );
  // Newer C libraries run `sh -c -- COMMAND`, so the script can come one argument later.
  const script =
    namesShell(program) && option >= 0 ? rest[option + (rest[option + 1] === '--' ? 2 : 1)] : undefined;
  return typeof script === 'string' ? [program, ...programsOfScript(script)] : [program];
}

/** Yields the program of each simple command in a script, without builtins. It misses what those programs start. */
function* programsOfScript(script: string): Generator<string> {
  for (const { words } of simpleCommandsOf(script)) {
    const [word = ''] = words;
    if (word !== '' && !BUILTINS.has(word)) yield word;
  }
}

/**
 * Whether a command name may resolve to the given file through `PATH` and symbolic links, as `sh` does to
 * `/usr/bin/dash`. This is a guess from the names, because the kernel reports only the final file.
 */
export function isProgramOf(command: string, path: ExecutablePath): boolean {
  if (command === path) return true;
  const name = fileNameOf(command);
  const file = fileNameOf(path);
  if (file === name || isMultiCall(path)) return true;
  if (name === 'sh') return namesPosixShell(file);
  return name !== '' && file.startsWith(name) && VERSION.test(file.slice(name.length));
}
