// From violations to advice: the narrowest changes of a policy that resolve them, and the commands that make those changes.
import { isDeepStrictEqual } from 'node:util';
import { isImplicit, isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { recordsOf } from '@runtime-enforcer/api/policy/links';
import {
  allowsAnyText,
  describeRemedy,
  describeWritable,
  findAdvice,
  findDirectoryRemedy,
  findRemedy,
  type Remedy,
} from '@runtime-enforcer/api/policy/remedy';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { listablePath, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { isChanged } from '@runtime-enforcer/api/resources/file-state';
import {
  isEnabled,
  SWITCH_NAMES,
  type Settings,
  entriesOf,
  joinSettings,
  LIST_NAMES,
} from '@runtime-enforcer/api/resources/rule-settings';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isStartedByApplicationShell } from '@runtime-enforcer/api/status/suspicion';
import {
  DEBUG_CONTAINER,
  DEBUG_SETTINGS,
  type DebugAccess,
} from '@runtime-enforcer/api/policy/debug-container';
import { rulesForRecord, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isWorldWritable } from '@runtime-enforcer/api/paths/world-writable';
import type { Sentence } from '../base/line.ts';
import type { Advice } from '../output/advice.ts';
import { shellWord } from '../output/shell-word.ts';
import { narrowestScope, type PlacedContainer, workloadOperand } from '../rules/policy-exceptions.ts';
import type { NarrowScope, RuleChange } from '../rules/rule-edits.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';

/** An entry that this many containers need goes into `defaultRules`. */
const SHARED_BY = 3;
/** In `defaultRules` these would change what other containers may do with their programs. */
const UNSHARED = [
  ...SWITCH_NAMES,
  'allowedInScripts',
  'allowedCommands',
  'allowedShellCommands',
  'allowedDrift',
  'shellCallers',
];
/** The lists that `policy allow` writes, with the options that select them. */
const LISTING_OPTIONS = new Map([
  ['allowed', []],
  ['allowedPatterns', ['--pattern']],
  ['allowedLibraries', ['--library']],
]);

/** What the user consents to by recording arguments, as a clause. */
export const RECORDING_COST = 'they can hold secrets, and everybody who can read violations sees them';

/** The option of `policy allow --from-violations` that a change needs, because it gives up more than some files. */
export function consentFor(settings: Settings): 'foreign-root' | 'allow-drift' | 'none' | 'unavailable' {
  if (
    settings.otherMountNamespaces !== undefined ||
    settings.libraries === 'Allow' ||
    allowsAnyText(settings)
  )
    return 'unavailable';
  if (settings.foreignRoot !== undefined) return 'foreign-root';
  return (settings.drift ?? settings.allowedDrift) === undefined ? 'none' : 'allow-drift';
}

/** An exec, with the workload and the image of its container if they are known. */
type PlacedExec = RecordedExec & PlacedContainer;

/** The rules that a policy has now for the container of an exec. */
export function rulesFor({ spec }: WorkloadPolicy, exec: PlacedExec): EffectiveRules {
  return rulesForRecord(spec, exec, clusterNowMs());
}

/** The remedy for an exec, in view of the policy's other violations. */
export function remedyFor(policy: WorkloadPolicy, exec: PlacedExec): Remedy {
  return findRemedy(rulesFor(policy, exec), exec, policy.status?.violations);
}

/** The same with its cause and cost, as a clause. */
export function describeRemedyFor(policy: WorkloadPolicy, exec: PlacedExec): string | undefined {
  return describeRemedy(exec, rulesFor(policy, exec), policy.status?.violations);
}

/** A remedy must not reach the containers of the same name in other workloads, if it edits a cluster policy or opens shells. */
export function scopeFor(policy: WorkloadPolicy, exec: PlacedExec): NarrowScope | undefined {
  const deniesShells =
    isImplicit(policy) && isEnabled(rulesOf(policy.spec, exec.containerName)?.executables, 'shells');
  return managerOf(policy) !== undefined || deniesShells ? narrowestScope(exec) : undefined;
}

export interface RemedyPlan {
  readonly changes: readonly RuleChange[];
  /** The violations that stay, each with the reason. */
  readonly unresolved: readonly (string | Sentence)[];
  /** How the application could be changed instead. */
  readonly advice: readonly string[];
}

/** @param target a container, {@link OTHER_CONTAINERS} for `defaultRules`, or undefined to choose for each violation */
export function planRemedies(
  policy: WorkloadPolicy,
  violations: readonly PlacedExec[],
  target: string | undefined,
  consents: (option: string) => boolean,
): RemedyPlan {
  const needs: Need[] = [];
  const unresolved: (string | Sentence)[] = [];
  const advice = new Set<string>();
  for (const violation of violations) {
    const { containerName: container, executablePath } = violation;
    const remedy = remedyFor(policy, violation);
    if (remedy.kind === 'allowed') continue;
    let known = findAdvice(violation);
    if (remedy.kind === 'change') known ??= describeWritable(violation, remedy.settings);
    if (known !== undefined) advice.add(`${container}: ${known}`);

    const subject = `${container}: ${executablePath || 'further violations'}`;
    if (remedy.kind === 'none') {
      unresolved.push(`${subject}: ${remedy.why}`);
      continue;
    }
    const { settings } = remedy;
    const obstacle = findObstacle(policy, violation, settings, { target, consents });
    const scope = target === OTHER_CONTAINERS ? undefined : scopeFor(policy, violation);
    if (obstacle === undefined) needs.push({ container, settings, scope });
    else unresolved.push({ ...obstacle, text: `${subject}${obstacle.text}` });
  }

  const kept = withoutConflictingRestrictions(needs);
  const shared = findSharedNeeds(policy, kept);
  const changes = kept.map((need): RuleChange => ({
    verb: 'allow',
    container: target ?? (shared.has(need) ? OTHER_CONTAINERS : need.container),
    settings: need.settings,
    scope: need.scope,
  }));
  return { changes, unresolved, advice: [...advice] };
}

/** The settings that one violation needs. */
interface Need {
  readonly container: string;
  readonly settings: Settings;
  readonly scope: NarrowScope | undefined;
}

/** Why the command does not make a change. The text continues the name of the violation's file. */
function findObstacle(
  policy: WorkloadPolicy,
  violation: PlacedExec,
  settings: Settings,
  {
    target,
    consents,
  }: { readonly target: string | undefined; readonly consents: (option: string) => boolean },
): Sentence | undefined {
  const { containerName } = violation;
  const hasOwnRules =
    policy.spec.rulesByContainer.has(containerName) && !followsDefault(policy, containerName);
  if (target === OTHER_CONTAINERS && hasOwnRules)
    return { text: ": the container has its own rules, which '*' does not reach" };
  const consent = consentFor(settings);
  if (consent === 'none' || (consent !== 'unavailable' && consents(consent))) return undefined;
  if (consent === 'foreign-root')
    return { text: ' is a host file; add --foreign-root to allow all host files' };
  const text = `: ${describeRemedyFor(policy, violation) ?? ''}; that takes`;
  if (consent === 'allow-drift') return { text: `${text} --allow-drift` };
  return { text, command: remedyCommand(policy, containerName, settings, scopeFor(policy, violation)) };
}

/** A program that the application needs too must not be restricted for the sake of a script. */
function withoutConflictingRestrictions(needs: readonly Need[]): readonly Need[] {
  const listed = new Set<string>();
  for (const { container, settings } of needs) {
    const { allowed = [], allowedPatterns = [] } = settings;
    for (const entry of [...allowed, ...allowedPatterns]) listed.add(`${container} ${entry}`);
  }
  return needs.filter(({ container, settings: { allowedInScripts = [] } }) =>
    allowedInScripts.every((entry) => !listed.has(`${container} ${entry}`)),
  );
}

/** The needs that go into `defaultRules`, because {@link SHARED_BY} containers have them. */
function findSharedNeeds(policy: WorkloadPolicy, needs: readonly Need[]): ReadonlySet<Need> {
  const shareable = needs.filter(
    ({ container, settings, scope }) =>
      scope === undefined &&
      followsDefault(policy, container) &&
      UNSHARED.every((name) => !(name in settings)),
  );
  const groups = [...Map.groupBy(shareable, ({ settings }) => JSON.stringify(settings)).values()];
  return new Set(
    groups.filter((group) => new Set(group.map(({ container }) => container)).size >= SHARED_BY).flat(),
  );
}

/** Whether a change of `defaultRules` reaches a container. An exception for a namespace reaches all. */
export function followsDefault(policy: WorkloadPolicy, container: string): boolean {
  const { rulesByContainer, defaultRules } = policy.spec;
  const entry = rulesByContainer.get(container);
  return (
    defaultRules !== undefined &&
    (entry === undefined || entry.extendsDefault === true || managerOf(policy) !== undefined)
  );
}

/** The command that adds settings to the rules of a container. */
export function remedyCommand(
  { metadata, spec }: WorkloadPolicy,
  container: string,
  settings: Settings,
  { workload, image, isEverywhere = false }: NarrowScope & { readonly isEverywhere?: boolean } = {},
): string {
  const entries = Object.entries(settings);
  const options = LISTING_OPTIONS.get(Object.keys(settings).join());
  const operands = entries.flatMap(([name, value]): readonly string[] => {
    if (typeof value === 'string') return [`${name}=${value}`];
    const texts = value.map((entry) => (typeof entry === 'string' ? toOperand(entry) : formatCommand(entry)));
    return options === undefined ? texts.map((entry) => `${name}+=${entry}`) : texts;
  });
  const verb = options === undefined ? 'set' : 'allow';
  const words = ['policy', verb, metadata.name, container, ...operands, ...(options ?? [])];
  if (workload !== undefined) words.push('--workload', workloadOperand(workload));
  if (image !== undefined) words.push('--image', image);
  if (isEverywhere) words.push('-A');
  else words.push('-n', metadata.namespace);
  if (rulesOf(spec, container) === undefined) words.push('--add-container');
  return `kubectl runtime-enforcer ${words.map(shellWord).join(' ')}`;
}

/** The second option for libraries that a container wrote: one command for each directory. */
export function adviseOnDirectories(
  execs: readonly { readonly policy: WorkloadPolicy; readonly exec: PlacedExec }[],
): Advice[] {
  const commands = execs.flatMap(({ policy, exec }) => {
    const settings = findDirectoryRemedy(rulesFor(policy, exec), exec);
    return settings ? remedyCommand(policy, exec.containerName, settings, scopeFor(policy, exec)) : [];
  });
  const text =
    'Java and compilers load further libraries later, under other names. For those, allow the directory, at the cost that a process that can write there can run any native code:';
  return commands.length === 0 ? [] : [{ text, commands: [...new Set(commands)] }];
}

/** The command that makes the violations of a container record their arguments for a limited time. */
export function recordCommand(
  policy: WorkloadPolicy,
  container: string,
  scope: NarrowScope | undefined,
): string {
  // A trial has to see the weekly tasks too.
  const time = isTrial(policy) ? '7d' : '24h';
  return `${remedyCommand(policy, container, { violationArguments: 'Record' }, scope)} --for ${time}`;
}

/**
 * The command that adds the settings which an exec needs. It is `policy allow`, unless that needs a violation to find the
 * change and there is none.
 * @param twin the path that the kernel sees instead if a directory of the exec's path is a link
 */
export function allowCommand(
  policy: WorkloadPolicy,
  exec: PlacedExec,
  settings: Settings,
  twin?: ExecutablePath,
): string {
  const scope = scopeFor(policy, exec);
  const record = policy.status?.violations.find(
    (each) =>
      each.containerName === exec.containerName &&
      each.executablePath === exec.executablePath &&
      (each.arguments === undefined || isDeepStrictEqual(each.arguments, exec.arguments)) &&
      isDeepStrictEqual(
        [remedyFor(policy, each), scopeFor(policy, each)],
        [{ kind: 'change', settings }, scope],
      ),
  );
  const isListing = LISTING_OPTIONS.has(Object.keys(settings).join()) || settings.initFiles !== undefined;
  if (record !== undefined && !isListing && consentFor(settings) !== 'unavailable')
    return fromViolationsCommand(policy, findSiblings(policy, record), consentFor(settings));
  const joined = withSiblingPatterns(policy, exec, withTwin(settings, exec.executablePath, twin));
  return remedyCommand(policy, exec.containerName, joined, scope);
}

/** Adds the patterns that other violations need below the same varying directory, as the hooks of a repository do. */
function withSiblingPatterns(policy: WorkloadPolicy, exec: PlacedExec, settings: Settings): Settings {
  const directory = varyingDirectoryOf(exec, settings);
  if (directory === undefined) return settings;
  if (mayBeInjected(policy, exec)) return settings;
  const scope = scopeFor(policy, exec);
  let joined = settings;
  for (const other of policy.status?.violations ?? []) {
    if (other.containerName !== exec.containerName || !isDeepStrictEqual(scopeFor(policy, other), scope))
      continue;
    if (isCovered(joined, other) || mayBeInjected(policy, other)) continue;
    const remedy = remedyFor(policy, other);
    if (remedy.kind === 'change' && varyingDirectoryOf(other, remedy.settings) === directory)
      joined = joinSettings(joined, remedy.settings);
  }
  return joined;
}

function isCovered({ allowedPatterns }: Settings, exec: RecordedExec): boolean {
  const path = listablePath(exec);
  return path !== undefined && findPattern(allowedPatterns, path) !== undefined;
}

/** Such a program shares no command with another one. */
function mayBeInjected(policy: WorkloadPolicy, exec: PlacedExec): boolean {
  return isStartedByApplicationShell(exec, recordsOf(policy));
}

/** Of a change that only adds a pattern for a program on a volume: the pattern up to its last directory with a star. */
function varyingDirectoryOf(exec: RecordedExec, settings: Settings): string | undefined {
  if (exec.fileState !== 'Volume' || Object.keys(settings).join() !== 'allowedPatterns') return undefined;
  return /^.*\*[^/]*\/(?=[^*]*$)/s.exec(settings.allowedPatterns?.[0] ?? '')?.[0];
}

/** Adds the twin to each list that has the path. */
function withTwin(settings: Settings, path: string, twin: ExecutablePath | undefined): Settings {
  if (twin === undefined) return settings;
  const lists = LIST_NAMES.filter((name) => entriesOf(settings, name).some((entry) => entry === path));
  return joinSettings(settings, Object.fromEntries(lists.map((name) => [name, [twin]])));
}

/**
 * The violations that one command allows together with this one: a supervisor copies all its scripts into one directory,
 * and an entrypoint changes the owner of a whole tree. A file in /tmp stands alone, because anybody can add a file there.
 */
function findSiblings(policy: WorkloadPolicy, record: ViolationRecord): readonly ViolationRecord[] {
  const keyOf = ({ podName, containerName, executablePath, caller, fileState, loadedAs }: ViolationRecord) =>
    JSON.stringify([
      podName,
      containerName,
      executablePath.split('/', fileState === 'Created' ? 3 : 2),
      caller,
      isChanged(fileState),
      loadedAs,
    ]);
  if (!isChanged(record.fileState) || isWorldWritable(record.executablePath)) return [record];
  const siblings = (policy.status?.violations ?? []).filter((each) => keyOf(each) === keyOf(record));
  return siblings.some((each) => mayBeInjected(policy, each)) ? [record] : siblings;
}

/** Names the violations by their IDs, so that the command allows nothing that is reported after it was printed. */
export function fromViolationsCommand(
  { metadata, spec }: WorkloadPolicy,
  records: readonly ViolationRecord[],
  consent: ReturnType<typeof consentFor> = 'none',
): string {
  const flags = ['--from-violations', ...records.map(({ id }) => `--id ${id}`)];
  if (consent !== 'none') flags.push(`--${consent}`);
  if (records.some(({ containerName }) => !rulesOf(spec, containerName))) flags.push('--add-container');
  return `kubectl runtime-enforcer policy allow ${metadata.name} ${flags.join(' ')} -n ${metadata.namespace}`;
}

/** How to get a shell beside a container in which `kubectl exec` is denied. The lines are not escaped. */
export function describeDebugAccess(
  access: DebugAccess,
  target: { readonly namespace: string; readonly podName: string; readonly container: string },
): string[] {
  if (access.kind === 'closed')
    return [
      `kubectl debug cannot replace kubectl exec here: policy ${access.policy} denies busybox's shell in every container.`,
    ];
  const { namespace, podName, container } = target;
  const words = [podName, '-n', namespace, '--image=busybox', `--target=${container}`];
  const advice =
    'Instead of kubectl exec, use a debug container. That needs permission to patch pods/ephemeralcontainers:';
  const debug = `  kubectl debug -it ${words.map(shellWord).join(' ')}`;
  if (access.kind !== 'named') return [advice, debug];
  return [
    advice,
    ...access.policies.map((policy) => `  ${remedyCommand(policy, DEBUG_CONTAINER, DEBUG_SETTINGS)} --wait`),
    `${debug} --container=${DEBUG_CONTAINER}`,
    `Each pod can use the name ${DEBUG_CONTAINER} once. A container of that name may run anything.`,
  ];
}
