// Which program starts which in a container, from the callers that learning has recorded.
import type { ExecutablePath } from '../paths/executable-path.ts';
import { isLauncher, isMultiCall, isShell } from '../shell/known-programs.ts';
import { uniqueCommands } from '../resources/allowed-command.ts';
import { RUNTIME } from '../resources/exec-origin.ts';
import { handlerCommandsOf } from '../resources/handler-commands.ts';
import type {
  HookCommand,
  Observation,
  ObservedCaller,
  WorkloadPolicyProposal,
} from '../resources/workload-policy-proposal.ts';
import { runsText } from './callers.ts';
import { readChosenCommands, withChosenCommands } from './chosen-commands.ts';
import { containersOf, hookCommands, isProgramOf, programsOfCommand } from './hook-command.ts';
import { withLearnedTexts, withRedactedTexts } from './learned-texts.ts';

/** A program with one of its callers. A caller is a file: for a script, its interpreter. */
export interface Call extends ObservedCaller {
  readonly path: ExecutablePath;
}

/** The probes and hooks of a container. */
export interface Handlers {
  readonly commands: readonly (readonly string[])[];
  /** Their programs, as an agent resolved them. */
  readonly resolved: readonly HookCommand[];
  /** What the runtime started for them, or for `kubectl exec`. */
  readonly started: readonly ExecutablePath[];
}

/** With the commands that a user has chosen, or else the recorded texts that add to no other one. */
export function observationsOf(
  { metadata, status }: WorkloadPolicyProposal,
  container: string,
): Observation[] {
  const chosen = readChosenCommands(metadata.annotations);
  const own = (status?.observations ?? []).filter(({ containerName }) => containerName === container);
  return own.map((each) => withLearnedTexts(withChosenCommands(withRedactedTexts(each), chosen)));
}

export function calledBy(wanted: string, observations: readonly Observation[]): ExecutablePath[] {
  return observations
    .filter(({ callers }) => callers?.some(({ caller }) => caller === wanted))
    .map(({ executablePath }) => executablePath);
}

/** The programs of probes and hooks that the agents saw in a container's pods, and that `podSpec` does not name. */
export function findUndeclaredPrograms(
  { status }: WorkloadPolicyProposal,
  container: string,
  podSpec: unknown,
): string[] {
  const declared = hookCommands(podSpec).get(container);
  const reported = status?.hookCommands?.find(({ containerName }) => containerName === container);
  return (reported?.commands ?? [])
    .map(({ command }) => command)
    .filter((word) => declared?.includes(word) === false);
}

export function handlersOf(proposal: WorkloadPolicyProposal, container: string, podSpec: unknown): Handlers {
  const reported = proposal.status?.hookCommands?.find(({ containerName }) => containerName === container);
  return {
    commands: [...handlerCommandsOf(containersOf(podSpec).get(container)).values()],
    resolved: reported?.commands ?? [],
    started: calledBy(RUNTIME, observationsOf(proposal, container)),
  };
}

export function isProgram(caller: string): caller is ExecutablePath {
  return caller.startsWith('/');
}

/** The programs that take part in calls, as callers too. */
export function programsOf(calls: readonly Call[]): ReadonlySet<ExecutablePath> {
  return new Set(calls.flatMap(({ caller, path }) => (isProgram(caller) ? [caller, path] : [path])));
}

/** The roots and all that they start, each with the call that reaches it first. */
export function reachFrom(
  roots: Iterable<string>,
  calls: readonly Call[],
): ReadonlyMap<string, Call | undefined> {
  const byCaller = Map.groupBy(calls, ({ caller }) => caller);
  const reached = new Map<string, Call | undefined>(Array.from(roots, (root) => [root, undefined]));
  for (const caller of reached.keys())
    for (const call of byCaller.get(caller) ?? []) if (!reached.has(call.path)) reached.set(call.path, call);
  return reached;
}

/** The files among `paths` that a command word can be. A multi-call binary counts only if no other does. */
export function filesOf(word: string, paths: readonly ExecutablePath[]): readonly ExecutablePath[] {
  const files = paths.filter((path) => isProgramOf(word, path));
  return files.every(isMultiCall) ? files : files.filter((path) => !isMultiCall(path));
}

/** The calls among `paths` that the commands of probes and hooks name, whether they ran or not. */
export function declaredCalls(
  { commands, resolved, started }: Handlers,
  paths: readonly ExecutablePath[],
): Call[] {
  const resolve = (word: string): readonly ExecutablePath[] => {
    const file = resolvedFile(word, resolved);
    return file === undefined ? filesOf(word, paths) : paths.filter((path) => path === file);
  };
  return commands.flatMap((command) => {
    const [first = [], ...named] = programsOfCommand(command).map(resolve);
    // A word such as `sh` can name several files. Prefer those that the runtime was seen to start.
    const seen = first.filter((path) => started.includes(path));
    return (seen.length > 0 ? seen : first).flatMap((program): Call[] => [
      { path: program, caller: RUNTIME, outside: true },
      ...named.flat().map((path) => ({ path, caller: program, outside: true })),
    ]);
  });
}

/** The commands of the probes and hooks for which the runtime starts `path`, one of `paths`. */
export function commandsStarting(path: ExecutablePath, handlers: Handlers, paths: readonly ExecutablePath[]) {
  const commands = handlers.commands.filter((command) =>
    declaredCalls({ ...handlers, commands: [command.slice(0, 1)] }, paths).some((call) => call.path === path),
  );
  return uniqueCommands(commands.map((command) => ({ command }))).map(({ command }) => command);
}

/**
 * Removes the calls that only a person can have caused. To the kernel, a probe and `kubectl exec` look alike, so a call
 * stays if a probe or hook can have led to it.
 */
export function withoutPersonalCalls(calls: readonly Call[], handlers: Handlers): Call[] {
  const outside = calls.filter((call) => call.outside === true);
  const { started } = handlers;
  const declared = declaredCalls(handlers, started).filter(({ caller }) => caller === RUNTIME);
  const isAmbiguous = unresolvedCommands(handlers).length > 0;
  const ofHandlers = new Set(isAmbiguous ? started : declared.map(({ path }) => path));
  const personal = reachFrom(
    started.filter((path) => !ofHandlers.has(path)),
    outside,
  );
  const hasHandlers = handlers.commands.length > 0;
  const own = new Set<string>(calls.filter((call) => call.outside !== true).map(({ path }) => path));
  // Any probe can be a script, which may start anything. In a shared pid namespace, a daemon of the container looks as
  // if it came from outside.
  const mayBeNeeded = (caller: string): boolean =>
    personal.has(caller)
      ? hasHandlers && (runsText(caller) || isLauncher(caller))
      : hasHandlers || own.has(caller);
  const callers = outside.map(({ caller }) => caller).filter((each) => isProgram(each) && mayBeNeeded(each));
  const needed = reachFrom([...ofHandlers, ...callers], outside);
  return calls.filter(
    (call) =>
      call.outside !== true ||
      (call.caller === RUNTIME ? ofHandlers.has(call.path) : needed.has(call.caller)),
  );
}

/** The commands whose file is not known. Each is a link to a file of another name, so it can be any that the runtime started. */
export function unresolvedCommands({ commands, resolved, started }: Handlers): (readonly string[])[] {
  return commands.filter(
    ([word = '']) =>
      resolvedFile(word, resolved) === undefined &&
      !filesOf(word, started).some((path) => isShell(word) || !isMultiCall(path)),
  );
}

function resolvedFile(word: string, resolved: readonly HookCommand[]): string | undefined {
  return resolved.find(({ command }) => command === word)?.executablePath;
}
