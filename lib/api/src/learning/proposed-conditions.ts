import type { ExecutablePath } from '../paths/executable-path.ts';
import { findPattern } from '../paths/path-pattern.ts';
import { toProtectingRules } from '../policy/effective-rules.ts';
import { decidePath } from '../policy/matcher.ts';
import { isLauncher, isShell } from '../policy/known-programs.ts';
import { isOpenShell, simpleCommandsOf } from '../policy/shell-command.ts';
import { allowedCommand, uniqueCommands, type AllowedCommand } from '../resources/allowed-command.ts';
import { type ExecutableRules, withExecutables } from '../resources/container-rules.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import { handlerCommandsOf } from '../resources/handler-commands.ts';
import {
  MAX_COMMANDS_PER_CONTAINER,
  MAX_OBSERVED_PROCESSES,
  MAX_PREFIX_ARGUMENTS,
} from '../resources/limits.ts';
import { entriesOf, isEnabled, isPattern } from '../resources/rule-settings.ts';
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
import { isRestrictable, mayBeApplication, mergeProcesses, runsText, UNKNOWN_CALLER } from './callers.ts';
import { draftedCallsOf } from './drafted-calls.ts';
import { containersOf } from './hook-command.ts';
import { listedPaths } from './learned-paths.ts';
import { learnedTextGroups } from './learned-texts.ts';
import { loadsOf, withLearnedFiles } from './learned-files.ts';
import { isChanged } from '../resources/file-state.ts';
import { createProgramTree, type ProgramTree } from './program-tree.ts';
import { isWorldWritable } from '../paths/world-writable.ts';

/**
 * Why a container gets no conditions. `noCallers`: an earlier agent learned these paths. `noStart`: its start was not
 * observed. `noPodSpec`: it may have probes or hooks, and the pod's spec is unknown. `injected`: the same for a container
 * that the spec does not have. `hostFiles`: programs of the host look like the runtime.
 */
export type Obstacle =
  | { readonly kind: 'noCallers'; readonly paths: readonly ExecutablePath[] }
  | { readonly kind: 'noStart' | 'noPodSpec' | 'injected' | 'hostFiles' | 'tooManyCommands' };

/** What a user should know before applying the conditions. condition-texts.ts explains each kind. */
export type ConditionFinding =
  | {
      readonly kind: 'openShell';
      readonly path: ExecutablePath;
      readonly neededBy: string;
      readonly cause: 'varies' | 'notRecorded' | 'outside' | 'launcher';
    }
  | { readonly kind: 'inputShell' | 'writableScript'; readonly command: readonly string[] }
  | { readonly kind: 'longCommand'; readonly handler: string; readonly command: readonly string[] }
  | {
      readonly kind: 'suspiciousText';
      readonly text: string;
      readonly why: string;
      readonly isListed: boolean;
    }
  | { readonly kind: 'undeclared'; readonly programs: readonly string[] }
  | {
      readonly kind: 'leftOut' | 'unattributed' | 'unknownCaller' | 'keepsRunning' | 'writable';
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
  /** What only the draft of its image knows. */
  readonly drafted: readonly Call[];
}

/**
 * Derives, for each container, who runs what, and the rules that keep the programs of start-up, probes and hooks from the
 * application and from `kubectl exec`. Every learned exec passes them, except those that only a person can have caused.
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
    const findings: ConditionFinding[] = [
      ...derived,
      ...findLongCommands(handlerCommandsOf(containers.get(containerName))),
      ...(programs.length > 0 ? [{ kind: 'undeclared', programs } as const] : []),
    ];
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
  const { rules, listed, observations, handlers, drafted } = facts;
  const isMatched = (path: ExecutablePath): boolean =>
    !listed.includes(path) && findPattern(rules.allowedPatterns, path) !== undefined;
  const observed = observations
    .filter(({ executablePath: path }) => listed.includes(path) || isMatched(path))
    .flatMap(({ executablePath: path, callers = [] }) => callers.map((each) => toCall(path, each)));
  const declared = declaredCalls(handlers, listed);
  // Of equal calls the last one stays, and only an observed one has texts.
  const kept = [...drafted, ...withoutPersonalCalls(observed, handlers), ...declared];
  const calls = [...new Map(kept.map((each) => [callKey(each), each])).values()];
  const programs = programsOf(calls);
  const ownPrograms = programsOf(calls.filter(({ outside }) => outside !== true));

  const processes = mergeProcesses(observations.flatMap((each) => each.processes ?? []));
  const running = new Set(
    processes.flatMap(({ executablePath: path, exited }) =>
      exited !== true && isProgram(path) ? [path] : [],
    ),
  );
  const application = new Set([...running].filter(mayBeApplication));
  const isApplicationKnown = application.size > 0 && processes.length < MAX_OBSERVED_PROCESSES;

  // A program that may be the application, or whose callers are not all known, stays open, and so does all that it starts.
  const wasCalled = new Set(observed.map(({ path }) => path));
  const neverCalled = rules.allowed.filter((path) => !wasCalled.has(path));
  const withoutCaller = [
    ...neverCalled.filter((path) => !programs.has(path)),
    ...calls.filter(({ caller }) => caller === UNKNOWN_CALLER).map(({ path }) => path),
  ];
  const changed = new Set<string>([
    ...observations.filter(({ fileState }) => isChanged(fileState)).map((each) => each.executablePath),
    ...(loadsOf(observations).files ?? [])
      .filter(({ fileState }) => isChanged(fileState))
      .map(({ path }) => path),
  ]);
  const open = reachFrom(
    [
      ...application,
      ...(isApplicationKnown ? [] : [...ownPrograms].filter(mayBeApplication)),
      ...withoutCaller,
      ...[...programs].filter((path) => isMatched(path) || !isRestrictable(path)),
      // Under `drift: Deny`, a changed file cannot start a restricted program.
      ...calls.map(({ caller }) => caller).filter((caller) => changed.has(caller)),
    ],
    calls.filter(({ commands }) => commands === undefined),
  );
  const restricted = new Set([...programs].filter((path) => !open.has(path)));
  const needed = new Set([...calls.map(({ path }) => path), ...neverCalled]);
  const leftOut = listed.filter((path) => wasCalled.has(path) && !needed.has(path) && !restricted.has(path));

  const textsOf = ({ caller, path, commands = [] }: Call) =>
    open.has(caller) && restricted.has(path) ? commands : [];
  const withTexts = calls.filter((call) => textsOf(call).length > 0);
  const { texts, allowedShellCommands, suspicious } = listTexts(rules, withTexts, observations);
  const ofHandlers = handlers.commands.map(toHandlerEntry);
  const allowedCommands = uniqueCommands([...(rules.allowedCommands ?? []), ...ofHandlers, ...texts]);
  const allowed = listed.filter((path) => needed.has(path) && open.has(path));
  const keptInScripts = entriesOf(rules, 'allowedInScripts').filter(
    (entry) => isPattern(entry) || !(open.has(entry) || leftOut.includes(entry)),
  );
  const allowedInScripts = [...new Set([...keptInScripts, ...restricted])];
  const hasTexts = observed.some(({ commands, textVaries }) => commands !== undefined || textVaries === true);
  const { allowedInScripts: _previous, ...others } = rules;
  const isWatched = loadsOf(observations).fromStart === true;
  const conditions: ExecutableRules = {
    ...others,
    allowed,
    ...(allowedInScripts.length > 0 && { allowedInScripts }),
    ...(allowedCommands.length > 0 && { allowedCommands }),
    ...(allowedShellCommands.length > 0 && { allowedShellCommands }),
    unlistedCommands: 'Deny',
    // The agents record texts anyway. With the arguments of a violation, a text that learning missed can be listed.
    ...(hasTexts && { violationArguments: rules.violationArguments ?? 'Record' }),
    // Otherwise a program could rename its file to a restricted path.
    drift: 'Deny',
    // `drift` denies libraries too, of which an earlier agent has learned nothing.
    ...(!isWatched && !isEnabled(rules, 'libraries') && { libraries: 'Allow' }),
  };
  const executables = withLearnedFiles(conditions, observations);

  const named = programsOf(declared);
  const findings: ConditionFinding[] = [
    ...(isApplicationKnown ? [] : [{ kind: 'noApplication' } as const]),
    ...[...open.values()].flatMap((call) => (call && isShell(call.path) ? [toOpenShell(call)] : [])),
    ...suspicious,
    ...texts
      .filter((entry) => isOpenShell(entry))
      .map(({ command }) => ({ kind: 'inputShell', command }) as const),
    ...(observations.some(({ executablePath }) => /\/(?:crond?|supercronic)$/.test(executablePath))
      ? [{ kind: 'scheduler' } as const]
      : []),
    ...texts.filter(readsWritableScript).map(({ command }) => ({ kind: 'writableScript', command }) as const),
    ...(
      [
        ['keepsRunning', [...running].filter((path) => restricted.has(path) && isShell(path))],
        ['leftOut', leftOut],
        ['unattributed', [...programs].filter((path) => !ownPrograms.has(path) && !named.has(path))],
        ['unknownCaller', withoutCaller],
        ['writable', isWatched ? [] : [...allowed, ...restricted].filter(isWorldWritable)],
      ] as const
    ).flatMap(([kind, paths]) => (paths.length > 0 ? [{ kind, paths }] : [])),
  ];

  const commandsOf = (call: Call) =>
    call.caller === RUNTIME ? commandsStarting(call.path, handlers, listed) : textsOf(call);
  const tree = createProgramTree({ calls, running, application, restricted, commandsOf });
  return { tree, executables, findings };
}

/** The entries with holes for the commands of these calls, and the commands that fit none. */
function listTexts(rules: ExecutableRules, calls: readonly Call[], observations: readonly Observation[]) {
  const entries = new Set(rules.allowedShellCommands);
  const suspicious: ConditionFinding[] = [];
  for (const { path, caller, commands = [] } of calls) {
    const shell = observations.find(({ executablePath }) => executablePath === path);
    const groups = shell && learnedTextGroups(shell, observations).get(caller);
    for (const { entry, texts, suspicion: why } of groups ?? []) {
      const [text = ''] = texts;
      const isListed = commands.some((command) => command.at(-1) === text);
      if (why !== undefined) suspicious.push({ kind: 'suspiciousText', text, why, isListed });
      if (entry !== undefined && isListed) entries.add(entry);
    }
  }
  const allowedShellCommands = [...entries];
  const constants = calls.flatMap(({ path, caller, commands = [] }) => {
    const onlyEntries = toProtectingRules(
      withExecutables(undefined, { allowedInScripts: [path], allowedShellCommands }).executables,
    );
    const fits = (command: readonly string[]) =>
      entries.size > 0 && decidePath(onlyEntries, path, { caller, command }).outcome === 'allowed';
    return commands.filter((command) => !fits(command));
  });
  const texts = uniqueCommands(constants.map((command) => ({ command, startedBy: 'Anyone' })));
  return { texts, allowedShellCommands, suspicious };
}

/** Agents are not trusted: a caller or text that no policy can hold counts as unknown. */
function toCall(path: ExecutablePath, observed: ObservedCaller): Call {
  const { commands = [], ...call } = observed;
  const { caller } = call;
  if (caller !== FIRST_PROGRAM && caller !== RUNTIME && !isRestrictable(caller))
    return { path, caller: UNKNOWN_CALLER };
  const isValid = commands.length > 0 && commands.every((command) => isListable({ command }));
  return { ...call, path, ...(caller === RUNTIME && { outside: true }), ...(isValid && { commands }) };
}

function callKey({ path, caller, outside = false }: Call): string {
  return JSON.stringify([path, caller, outside]);
}

function isListable(entry: AllowedCommand): boolean {
  return parseWith(allowedCommand, entry).ok;
}

/** A command that the kernel cannot compare as a whole is listed by its first arguments. */
export function toHandlerEntry(command: readonly string[]): AllowedCommand {
  const prefixes = Array.from({ length: MAX_PREFIX_ARGUMENTS }, (_, dropped) => ({
    command: command.slice(0, MAX_PREFIX_ARGUMENTS - dropped),
    moreArguments: true,
  }));
  return [{ command }, ...prefixes].find(isListable) ?? { command };
}

/** The probes and hooks that {@link toHandlerEntry} can list only by their first arguments. */
export function findLongCommands(
  handlers: Iterable<readonly [string, readonly string[]]>,
): ConditionFinding[] {
  return Array.from(handlers).flatMap(([handler, whole]) => {
    const { command, moreArguments } = toHandlerEntry(whole);
    return moreArguments === true ? [{ kind: 'longCommand', handler, command } as const] : [];
  });
}

/** Whether an inline script reads further commands from a directory in which every user can write. */
function readsWritableScript({ command }: AllowedCommand): boolean {
  return simpleCommandsOf(command.at(-1) ?? '').some(({ words }) => {
    const [program = '', ...args] = words;
    return (program === '.' || program === 'source' || runsText(program)) && args.some(isWorldWritable);
  });
}

function toOpenShell({ path, caller, outside, textVaries }: Call): ConditionFinding {
  const finding = { kind: 'openShell', path, neededBy: caller } as const;
  if (isLauncher(caller)) return { ...finding, cause: 'launcher' };
  if (outside === true) return { ...finding, cause: 'outside' };
  return { ...finding, cause: textVaries === true ? 'varies' : 'notRecorded' };
}
