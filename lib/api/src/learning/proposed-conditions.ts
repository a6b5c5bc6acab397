// Derives the rules that `--restrict` adds to a proposal. The code calls these rules on callers and arguments
// "conditions". There are three steps: collect the calls of a container, divide its programs, and write the rules.
// A program is "open" if any caller may start it, so it stays in `allowed`. It is "restricted" if it moves to
// `allowedInScripts`, where the application can start it only with a listed command.
import type { ExecutablePath } from '../paths/executable-path.ts';
import { findPattern } from '../paths/path-pattern.ts';
import { hasShellName, isLauncher, isShell } from '../shell/known-programs.ts';
import { showMarks } from '../shell/redaction-mark.ts';
import { isOpenShell, simpleCommandsOf } from '../policy/shell-command.ts';
import { allowedCommand, uniqueCommands, type AllowedCommand } from '../resources/allowed-command.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import { handlerCommandsOf } from '../resources/handler-commands.ts';
import {
  MAX_COMMANDS_PER_CONTAINER,
  MAX_OBSERVED_PROCESSES,
  MAX_PREFIX_ARGUMENTS,
} from '../resources/limits.ts';
import { isEnabled, isPattern, type Settings } from '../resources/rule-settings.ts';
import type {
  Observation,
  ObservedCaller,
  WorkloadPolicyProposal,
} from '../resources/workload-policy-proposal.ts';
import { parseWith } from '../schema/validators.ts';
import {
  type Call,
  calledBy,
  commandsStarting,
  declaredCalls,
  findUndeclaredPrograms,
  handlersOf,
  observationsOf,
  type Handlers,
  isProgram,
  programsOf,
  reachFrom,
  withoutPersonalCalls,
} from './call-graph.ts';
import { isRestrictable, mayBeApplication, mergeProcesses, runsCode, UNKNOWN_CALLER } from './callers.ts';
import { draftedCallsOf } from './drafted-calls.ts';
import { containersOf, isProgramOf } from './hook-command.ts';
import { listedPaths } from './learned-paths.ts';
import { listLearnedCommands, type CommandFinding } from './learned-commands.ts';
import { loadsOf, withLearnedFiles } from './learned-files.ts';
import { isChanged } from '../resources/file-state.ts';
import { createProgramTree, type ProgramTree } from './program-tree.ts';
import { programsOf as programsOfText, structureOf } from '../policy/suggestions/command-structure.ts';
import { isWorldWritable } from '../paths/world-writable.ts';
import type { Writable } from '../base/writable.ts';

/**
 * The reason why `--restrict` cannot derive rules for a container.
 * - `noCallers`: an older agent learned these paths without their callers.
 * - `noStart`: learning did not see the container start.
 * - `noPodSpec`: the container may have probes or hooks, and the pod spec is unknown.
 * - `injected`: the container may have probes or hooks, and is not in the pod spec.
 * - `hostFiles`: it runs programs of the host, which look like the container runtime.
 * - `tooManyCommands`: it needs more commands than a policy can list.
 */
export type Obstacle =
  | { readonly kind: 'noCallers'; readonly paths: readonly ExecutablePath[] }
  | { readonly kind: 'noStart' | 'noPodSpec' | 'injected' | 'hostFiles' | 'tooManyCommands' };

/**
 * A warning that a user should read before applying `--restrict`. restriction-messages.ts has the message for each
 * kind.
 */
export type ConditionFinding =
  | {
      readonly kind: 'openShell';
      readonly path: ExecutablePath;
      readonly neededBy: string;
      readonly cause: 'varies' | 'notRecorded' | 'outside' | 'launcher';
    }
  | { readonly kind: 'inputShell' | 'writableScript'; readonly command: readonly string[] }
  | { readonly kind: 'longCommand'; readonly handler: string; readonly command: readonly string[] }
  | CommandFinding
  | { readonly kind: 'undeclared'; readonly programs: readonly string[] }
  | {
      readonly kind:
        | 'leftOut'
        | 'unattributed'
        | 'unknownCaller'
        | 'keepsRunning'
        | 'writable'
        | 'receiverHasShell';
      readonly paths: readonly ExecutablePath[];
    }
  | { readonly kind: 'noApplication' | 'scheduler' };

export type ContainerConditions = {
  readonly containerName: string;
  readonly tree: ProgramTree;
  readonly findings: readonly ConditionFinding[];
} & (
  | { readonly executables: ExecutableRules; readonly obstacle?: undefined }
  | { readonly executables?: undefined; readonly obstacle: Obstacle }
);

/** What learning and the pod's spec say about one container. */
interface ContainerFacts {
  readonly rules: ExecutableRules;
  readonly listed: readonly ExecutablePath[];
  readonly observations: readonly Observation[];
  readonly handlers: Handlers;
  /** The calls that `--add-draft` found by reading the image's scripts. */
  readonly drafted: readonly Call[];
}

/**
 * Derives the rules of `--restrict` for each container of a proposal. The rules deny to the application the programs
 * that only start-up, probes and hooks need, and they limit `kubectl exec` to the listed commands. Most learned execs
 * of allowed programs stay allowed. The exceptions include:
 * - execs that seem to have come from `kubectl exec`
 * - shell commands that `findings` reports as left out or denied
 * - files that are not from the image, and that {@link withLearnedFiles} does not add
 */
export function proposeConditions(
  proposal: WorkloadPolicyProposal,
  podSpec: unknown,
): readonly ContainerConditions[] {
  const containers = containersOf(podSpec);
  return [...proposal.spec.rulesByContainer].map(([containerName, { executables: rules }]) => {
    const listed = listedPaths(rules);
    const facts: ContainerFacts = {
      rules,
      listed,
      drafted: draftedCallsOf(proposal, containerName, listed),
      observations: observationsOf(proposal, containerName),
      handlers: handlersOf(proposal, containerName, podSpec),
    };
    const { tree, executables, findings: derived } = deriveConditions(facts);
    const programs = findUndeclaredPrograms(proposal, containerName, podSpec);
    const findings = [...derived, ...findLongCommands(handlerCommandsOf(containers.get(containerName)))];
    if (programs.length > 0) findings.push({ kind: 'undeclared', programs });
    const missingSpec = containers.size === 0 ? 'noPodSpec' : 'injected';
    const obstacle = findObstacle(
      facts,
      executables,
      containers.has(containerName) ? undefined : missingSpec,
    );
    return obstacle === undefined
      ? { containerName, tree, findings, executables }
      : { containerName, tree, findings: [], obstacle };
  });
}

function findObstacle(
  { rules, listed, observations, handlers }: ContainerFacts,
  { allowedCommands = [] }: ExecutableRules,
  missingSpec: 'noPodSpec' | 'injected' | undefined,
): Obstacle | undefined {
  if (isEnabled(rules, 'foreignRoot') || observations.some(({ foreignRoot }) => foreignRoot === true))
    return { kind: 'hostFiles' };
  const paths = observations
    .filter(({ callers, origins }) => callers === undefined && origins.some((each) => each !== 'snapshot'))
    .map(({ executablePath }) => executablePath)
    .filter((path) => listed.includes(path));
  if (paths.length > 0) return { kind: 'noCallers', paths };
  if (calledBy(FIRST_PROGRAM, observations).length === 0) return { kind: 'noStart' };
  const mayHaveHandlers = handlers.resolved.length > 0 || handlers.started.length > 0;
  if (missingSpec !== undefined && mayHaveHandlers) return { kind: missingSpec };
  return allowedCommands.length > MAX_COMMANDS_PER_CONTAINER ? { kind: 'tooManyCommands' } : undefined;
}

function deriveConditions(facts: ContainerFacts) {
  const { listed, observations, handlers } = facts;
  const graph = collectCalls(facts);
  const division = dividePrograms(facts, graph);
  const { running, application, open, restricted } = division;

  // Select the calls in which a program that stays in `allowed` starts one that moves to `allowedInScripts`, such as a
  // shell. The policy will allow these calls only with listed commands, which are derived from those that learning
  // recorded.
  const hasTexts = ({ caller, path, commands }: Call) =>
    commands !== undefined && open.has(caller) && restricted.has(path);
  const receivers = findReceivers(graph, graph.calls.filter(hasTexts));
  const isListed = (call: Call) =>
    hasTexts(call) ||
    (receivers.has(call.caller) && call.commands !== undefined && restricted.has(call.path));
  const withTexts = graph.calls.filter(isListed);
  const listedTexts = listLearnedCommands(withTexts, observations);
  const conditions = toConditionRules(facts, graph, division, listedTexts.settings);
  const shellRules = toShellRules(facts, graph, withTexts);
  const executables = withLearnedFiles({ ...conditions, ...shellRules }, observations);
  const findings = [
    ...findWaysToShell(facts, division, withTexts),
    ...listedTexts.findings,
    ...findReceiversWithShell(executables, receivers, division),
    ...findDoubtfulPaths(facts, graph, division),
  ];

  const textsOf = (call: Call) =>
    isListed(call) ? (call.commands ?? []).map((each) => each.map(showMarks)) : [];
  const commandsOf = (call: Call) =>
    call.caller === RUNTIME ? commandsStarting(call.path, handlers, listed) : textsOf(call);
  const tree = createProgramTree({ calls: graph.calls, running, application, restricted, commandsOf });
  return { tree, executables, findings };
}

interface CallGraph {
  /** The calls in which learning saw an allowed program start. Calls that came from `kubectl exec` are included. */
  readonly observed: readonly Call[];
  /** The calls that the commands of probes and hooks imply. */
  readonly declared: readonly Call[];
  /** The distinct calls that the derived rules must allow. */
  readonly calls: readonly Call[];
  readonly programs: ReadonlySet<ExecutablePath>;
  /**
   * The programs that the container itself runs. Those that only probes, hooks or `kubectl exec` started are absent,
   * unless their caller is unknown.
   */
  readonly ownPrograms: ReadonlySet<ExecutablePath>;
}

function collectCalls(facts: ContainerFacts): CallGraph {
  const { listed, observations, handlers, drafted } = facts;
  const observed = observations
    .filter(({ executablePath: path }) => listed.includes(path) || isAllowedOnlyByPattern(facts, path))
    .flatMap(({ executablePath: path, callers = [] }) => callers.map((each) => toCall(path, each)));
  const declared = declaredCalls(handlers, listed);
  // Remove duplicate calls. The map keeps the later of two equal calls. So the observed calls must come after those
  // from `--add-draft`, or the shell commands, which only observed calls have, would be lost.
  const kept = [...drafted, ...withoutPersonalCalls(observed, handlers), ...declared];
  const calls = [...new Map(kept.map((each) => [callKey(each), each])).values()];
  const ownPrograms = programsOf(calls.filter(({ outside }) => outside !== true));
  return { observed, declared, calls, programs: programsOf(calls), ownPrograms };
}

function isAllowedOnlyByPattern({ rules, listed }: ContainerFacts, path: ExecutablePath): boolean {
  return !listed.includes(path) && findPattern(rules.allowedPatterns, path) !== undefined;
}

interface Division {
  /** The programs whose processes were seen to keep running. */
  readonly running: ReadonlySet<ExecutablePath>;
  readonly application: ReadonlySet<ExecutablePath>;
  readonly isApplicationKnown: boolean;
  /**
   * The programs that stay in `allowed`, so that any caller may start them. Some are here only because another of these
   * programs starts them. The map's value is then the call in which that happens.
   */
  readonly open: ReturnType<typeof reachFrom>;
  readonly restricted: ReadonlySet<ExecutablePath>;
  /** The listed paths that stay in `allowed`. */
  readonly allowed: readonly ExecutablePath[];
  /** The listed paths that are removed, because only a person with `kubectl exec` started them. */
  readonly leftOut: readonly ExecutablePath[];
  readonly withoutCaller: readonly ExecutablePath[];
}

/**
 * Divides a container's programs into those that stay in `allowed` and those that move to `allowedInScripts`. A program
 * stays in `allowed` if it may be the application, if its caller is unknown, if it cannot be moved to
 * `allowedInScripts`, or if it is a changed file that starts other programs. The programs that it starts stay in
 * `allowed` too, unless learning recorded the exact commands with which they were started.
 */
function dividePrograms(
  facts: ContainerFacts,
  { observed, calls, programs, ownPrograms }: CallGraph,
): Division {
  const { rules, listed, observations } = facts;
  const processes = mergeProcesses(observations.flatMap((each) => each.processes ?? []));
  const running = new Set(
    processes.flatMap(({ executablePath: path, exited }) =>
      exited !== true && isProgram(path) ? [path] : [],
    ),
  );
  const application = new Set([...running].filter(mayBeApplication));
  const isApplicationKnown = application.size > 0 && processes.length < MAX_OBSERVED_PROCESSES;
  const candidates = isApplicationKnown ? [] : [...ownPrograms].filter(mayBeApplication);

  const wasCalled = new Set(observed.map(({ path }) => path));
  const neverCalled = rules.allowed.filter((path) => !wasCalled.has(path));
  const withoutCaller = [
    ...neverCalled.filter((path) => !programs.has(path)),
    ...calls.filter(({ caller }) => caller === UNKNOWN_CALLER).map(({ path }) => path),
  ];
  const unrestrictable = [...programs].filter(
    (path) => isAllowedOnlyByPattern(facts, path) || !isRestrictable(path),
  );
  // Under `drift: Deny`, a changed file may not start a program of `allowedInScripts`. So whatever such a file started
  // during learning must stay in `allowed`.
  const changed = findChangedFiles(observations);
  const changedCallers = calls.map(({ caller }) => caller).filter((caller) => changed.has(caller));
  const open = reachFrom(
    [...application, ...candidates, ...withoutCaller, ...unrestrictable, ...changedCallers],
    calls.filter(({ commands }) => commands === undefined),
  );

  const restricted = new Set([...programs].filter((path) => !open.has(path)));
  const needed = new Set([...calls.map(({ path }) => path), ...neverCalled]);
  const allowed = listed.filter((path) => needed.has(path) && open.has(path));
  const leftOut = listed.filter((path) => wasCalled.has(path) && !needed.has(path) && !restricted.has(path));
  return { running, application, isApplicationKnown, open, restricted, allowed, leftOut, withoutCaller };
}

function findChangedFiles(observations: readonly Observation[]): ReadonlySet<string> {
  const programs = observations.filter(({ fileState }) => isChanged(fileState));
  const loads = (loadsOf(observations).files ?? []).filter(({ fileState }) => isChanged(fileState));
  return new Set([...programs.map(({ executablePath }) => executablePath), ...loads.map(({ path }) => path)]);
}

/**
 * Returns the programs that the application's shell commands name, and the programs that those start, except through a
 * shell or a wrapper. The values that the application puts into a shell command can reach these programs.
 */
function findReceivers({ calls, programs }: CallGraph, withTexts: readonly Call[]): ReadonlySet<string> {
  const named = withTexts.flatMap(({ path: executablePath, commands = [] }) =>
    commands.flatMap((command) => programsOfText(structureOf({ executablePath, command, isCut: false }))),
  );
  const roots = [...programs].filter((path) => named.some((word) => isProgramOf(word, path)));
  // Do not follow the calls that shells and wrappers make. The same shell often runs many scripts of the container, so
  // its calls could add programs that have nothing to do with the application's commands.
  return new Set(
    reachFrom(
      roots,
      calls.filter(({ caller }) => !isLauncher(caller)),
    ).keys(),
  );
}

/**
 * Returns `shells: Deny` and `shellCallers` for a container whose application runs listed shell commands.
 *
 * A listed command passes values from the application to a program in `allowedInScripts`. That program could start a
 * second shell that runs a value as code, and `shells: Deny` prevents this. Some programs started a shell during
 * learning with a command that is not listed. They are put into `shellCallers`, so that they keep working.
 */
function toShellRules(
  { rules, observations }: ContainerFacts,
  { calls }: CallGraph,
  withTexts: readonly Call[],
): Settings {
  if (rules.shells !== undefined || !withTexts.some(({ path }) => isShell(path))) return {};
  const unlisted = calls.filter((call) => hasShellName(call.path, 'restricted') && !withTexts.includes(call));
  const callers = unlisted.map(({ caller }) => caller);
  // `shellCallers` has no effect for a caller whose path is unknown, or whose file was changed in the container. If
  // such a caller needs a shell, `shells: Deny` would break it, so that rule is not added.
  const changed = findChangedFiles(observations);
  if (callers.some((caller) => caller === UNKNOWN_CALLER || changed.has(caller))) return {};
  const needing = callers.filter(isProgram).filter((caller) => !hasShellName(caller, 'callers'));
  const shellCallers = [...new Set([...(rules.shellCallers ?? []), ...needing])];
  return shellCallers.length === 0 ? { shells: 'Deny' } : { shells: 'Deny', shellCallers };
}

function findReceiversWithShell(
  rules: ExecutableRules,
  receivers: ReadonlySet<string>,
  { restricted }: Division,
): ConditionFinding[] {
  const hasShell = (path: ExecutablePath) =>
    !isEnabled(rules, 'shells') || rules.shellCallers?.includes(path) === true;
  const paths = [...restricted].filter((path) => receivers.has(path) && !isLauncher(path) && hasShell(path));
  return paths.length === 0 ? [] : [{ kind: 'receiverHasShell', paths }];
}

function toConditionRules(
  { rules, observations, handlers }: ContainerFacts,
  { observed }: CallGraph,
  { open, restricted, allowed, leftOut }: Division,
  { allowedCommands: texts = [], allowedShellCommands: entries = [] }: Settings,
): ExecutableRules {
  const { allowedInScripts: previous = [], ...others } = rules;
  const kept = previous.filter((entry) => isPattern(entry) || !(open.has(entry) || leftOut.includes(entry)));
  const allowedInScripts = [...new Set([...kept, ...restricted])];
  const ofHandlers = handlers.commands.map(toHandlerEntry);
  const allowedCommands = uniqueCommands([...(rules.allowedCommands ?? []), ...ofHandlers, ...texts]);
  const allowedShellCommands = [...new Set([...(rules.allowedShellCommands ?? []), ...entries])];

  const result: Writable<ExecutableRules> = { ...others, allowed };
  if (allowedInScripts.length > 0) result.allowedInScripts = allowedInScripts;
  if (allowedCommands.length > 0) result.allowedCommands = allowedCommands;
  if (allowedShellCommands.length > 0) result.allowedShellCommands = allowedShellCommands;
  result.unlistedCommands = 'Deny';
  // If learning recorded shell commands for this container, record the arguments of its violations too. The user can
  // then see and allow a shell command that learning missed.
  const hasTexts = observed.some(({ commands, textVaries }) => commands !== undefined || textVaries === true);
  if (hasTexts) result.violationArguments ??= 'Record';
  // A program in `allowedInScripts` may start every other program in that list, including a shell. Without
  // `drift: Deny`, an application could gain that right by moving its own file to one of the listed paths.
  result.drift = 'Deny';
  // `drift: Deny` also denies libraries that are not from the image, unless they are listed. Older agents do not learn
  // libraries, so none would be listed. In that case, allow all libraries to keep the workload running.
  if (!wereLoadsLearned(observations) && !isEnabled(rules, 'libraries')) result.libraries = 'Allow';
  return result;
}

function wereLoadsLearned(observations: readonly Observation[]): boolean {
  return loadsOf(observations).fromStart === true;
}

/**
 * Yields a warning for each way in which the application may still run arbitrary shell commands. Also warns if the
 * container runs cron, because learning may have missed a job.
 */
function* findWaysToShell(
  { observations }: ContainerFacts,
  { isApplicationKnown, open }: Division,
  withTexts: readonly Call[],
): Generator<ConditionFinding> {
  if (!isApplicationKnown) yield { kind: 'noApplication' };
  for (const call of open.values()) {
    if (call && isShell(call.path)) yield toOpenShell(call);
  }
  const texts = uniqueCommands(
    withTexts.flatMap(({ commands = [] }) =>
      commands.map((command) => ({ command: command.map(showMarks) })),
    ),
  );
  for (const { command } of texts.filter((entry) => isOpenShell(entry)))
    yield { kind: 'inputShell', command };
  if (observations.some(({ executablePath }) => /\/(?:crond?|supercronic)$/.test(executablePath)))
    yield { kind: 'scheduler' };
  for (const { command } of texts.filter(readsWritableScript)) yield { kind: 'writableScript', command };
}

/** Returns the warnings about paths that a user should check before applying `--restrict`, one for each kind. */
function findDoubtfulPaths(
  { observations }: ContainerFacts,
  { declared, programs, ownPrograms }: CallGraph,
  { running, restricted, allowed, leftOut, withoutCaller }: Division,
): ConditionFinding[] {
  const named = programsOf(declared);
  const writable = wereLoadsLearned(observations) ? [] : [...allowed, ...restricted].filter(isWorldWritable);
  const findings = [
    { kind: 'keepsRunning', paths: [...running].filter((path) => restricted.has(path) && isShell(path)) },
    { kind: 'leftOut', paths: leftOut },
    {
      kind: 'unattributed',
      paths: [...programs].filter((path) => !ownPrograms.has(path) && !named.has(path)),
    },
    { kind: 'unknownCaller', paths: withoutCaller },
    { kind: 'writable', paths: writable },
  ] as const;
  return findings.filter(({ paths }) => paths.length > 0);
}

/**
 * Converts an agent's report of a caller to a call. Agents are not trusted, so a caller or a command that a policy
 * cannot hold is treated as unknown.
 */
function toCall(path: ExecutablePath, observed: ObservedCaller): Call {
  const { commands, ...call } = observed;
  const { caller } = call;
  if (caller !== FIRST_PROGRAM && caller !== RUNTIME && !isRestrictable(caller))
    return { path, caller: UNKNOWN_CALLER };
  const isValid = commands?.every((command) => isListable({ command: command.map(showMarks) })) === true;
  const result: Writable<Call> = { ...call, path };
  if (caller === RUNTIME) result.outside = true;
  if (isValid) result.commands = commands;
  return result;
}

function callKey({ path, caller, outside = false }: Call): string {
  return JSON.stringify([path, caller, outside]);
}

function isListable(entry: AllowedCommand): boolean {
  return parseWith(allowedCommand, entry).ok;
}

/**
 * Returns the entry of `allowedCommands` that allows the command of a probe or a hook. If the command is too long for
 * the kernel to compare, the entry lists only the first arguments, and allows any arguments after them.
 */
export function toHandlerEntry(command: readonly string[]): AllowedCommand {
  const prefixes = Array.from({ length: MAX_PREFIX_ARGUMENTS }, (_, dropped) => ({
    command: command.slice(0, MAX_PREFIX_ARGUMENTS - dropped),
    moreArguments: true,
  }));
  return [{ command }, ...prefixes].find(isListable) ?? { command };
}

/** Returns a warning for each probe or hook that {@link toHandlerEntry} can list only by its first arguments. */
export function findLongCommands(
  handlers: Iterable<readonly [string, readonly string[]]>,
): ConditionFinding[] {
  return Array.from(handlers).flatMap(([handler, whole]) => {
    const { command, moreArguments } = toHandlerEntry(whole);
    return moreArguments === true ? [{ kind: 'longCommand', handler, command } as const] : [];
  });
}

/**
 * Whether an inline script passes a path in a world-writable directory to `source`, a shell or an interpreter, which
 * may then read further commands from that file.
 */
function readsWritableScript({ command }: AllowedCommand): boolean {
  return simpleCommandsOf(command.at(-1) ?? '').some(({ words }) => {
    const [program = '', ...args] = words;
    return (program === '.' || program === 'source' || runsCode(program)) && args.some(isWorldWritable);
  });
}

function toOpenShell({ path, caller, outside, textVaries }: Call): ConditionFinding {
  const finding = { kind: 'openShell', path, neededBy: caller } as const;
  if (isLauncher(caller)) return { ...finding, cause: 'launcher' };
  if (outside === true) return { ...finding, cause: 'outside' };
  return { ...finding, cause: textVaries === true ? 'varies' : 'notRecorded' };
}
