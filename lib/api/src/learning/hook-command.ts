import type { ExecOrigin } from '../resources/exec-origin.ts';
import { type ExecutablePath, fileNameOf } from '../paths/executable-path.ts';
import { isMultiCall, namesPosixShell, namesShell } from '../shell/known-programs.ts';
import { simpleCommandsOf } from '../policy/shell-command.ts';
import { HOOKS, PROBES } from '../resources/handler-commands.ts';
import { MAX_HOOK_COMMAND_CHARACTERS, MAX_HOOK_COMMANDS } from '../resources/limits.ts';
import { isObject } from '../schema/validators.ts';

/** Limit on the containers read from one list; far above any real pod. */
const MAX_PARTS = 1_000;
/** Beyond so much text in the probes and hooks of a pod, inline scripts are not parsed. */
const MAX_READ_CHARACTERS = 32 * 1024;
const CONTAINER_LISTS = ['containers', 'initContainers'] as const;

/** `python3` is a link to `python3.12`. */
const VERSION = /^[-.0-9]+$/;

const BUILTINS = new Set(
  '. : [ $ break cd command continue echo eval exit export false kill local printf pwd read return set shift source test trap true type ulimit umask unset wait'.split(
    ' ',
  ),
);

/** The regular and init containers of an untrusted pod spec, by name. Ephemeral containers are not among them. */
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

/** The programs that exec probes and lifecycle hooks name, for each of the {@link containersOf} a pod spec. */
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
 * The origin of a learned exec, given the container's {@link hookCommands}. The kernel reports only that an exec entered
 * from outside. Probes are recognized by their program, so a user who runs the same program counts as a probe.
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
    const exec = isObject(handler) ? handler['exec'] : undefined;
    const command: unknown = isObject(exec) ? exec['command'] : undefined;
    return Array.isArray(command) ? [command as readonly unknown[]] : [];
  });
}

/** The program of a command line, and those that it names in an inline shell script. */
export function programsOfCommand([program, ...rest]: readonly unknown[]): string[] {
  if (typeof program !== 'string' || program === '') return [];
  const option = rest.findIndex(
    (word) => typeof word === 'string' && /^-[a-z]+$/.test(word) && word.includes('c'),
  );
  // Newer C libraries run `sh -c -- TEXT`.
  const script =
    namesShell(program) && option >= 0 ? rest[option + (rest[option + 1] === '--' ? 2 : 1)] : undefined;
  return typeof script === 'string' ? [program, ...programsOfScript(script)] : [program];
}

/** The first word of each simple command. Misses the commands that other programs start. */
function* programsOfScript(script: string): Generator<string> {
  for (const { words } of simpleCommandsOf(script)) {
    const [word = ''] = words;
    if (word !== '' && !BUILTINS.has(word)) yield word;
  }
}

/** A command is resolved through `PATH` and symlinks; the kernel reports the final file. */
export function isProgramOf(command: string, path: ExecutablePath): boolean {
  if (command === path) return true;
  const name = fileNameOf(command);
  const file = fileNameOf(path);
  if (file === name || isMultiCall(path)) return true;
  if (name === 'sh') return namesPosixShell(file);
  return name !== '' && file.startsWith(name) && VERSION.test(file.slice(name.length));
}
