// Works out what a user can do about a violation: its cause, whether it looks like an attack, and the changes of the
// policy that would resolve it. Those changes are called "options", and the narrowest comes first. Commands and the
// browser page present this answer. outlets.ts says which options each of them may show or apply.
import { groupsOf } from '../base/groups.ts';
import { type ShellStart, toReportedStart } from '../evidence/shell-starts.ts';
import { isEnforcedCopy, isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { isInScope, type NarrowScope } from '../evidence/narrow-scope.ts';
import { isAllowedBy, mayBeDropped, toCallFacts } from '@runtime-enforcer/api/policy/recorded-exec';
import { describeChange, describeCosts } from '@runtime-enforcer/api/policy/setting-texts';
import { hasRoomForSignedEntries } from '@runtime-enforcer/api/policy/suggestions/signed-entries';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { isEnabled, joinSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { hasShellName, isLauncher, isShell } from '@runtime-enforcer/api/shell/known-programs';
import { type AdvisedExec, type Case, isSameExec, type Question, toCase } from './case.ts';
import { describeCondition, describeUnrestricted } from '@runtime-enforcer/api/advice/condition-remedy';
import { findDoubtsOnCommand, findDoubtsOnFile, isDeniedToday } from './doubts.ts';
import { listAllRecords } from './known-violations.ts';
import { mayBeOldInjection } from './left-over-commands.ts';
import type { Option, OptionKind } from './outlets.ts';
import {
  describeRemedy,
  describeWritable,
  findHint,
  findDirectoryRemedy,
  findRemedy,
} from '@runtime-enforcer/api/advice/remedy';
import { isBesideInjection } from './suspected-attacks.ts';
import { suggestShellRules, type SuggestedEntry, passes } from './shell-suggestion.ts';
import {
  findInjection,
  findSuspicion,
  isInjectedAnywhere,
  isStartedByApplicationShell,
  isStartedByWrittenFile,
  type Suspicion,
} from './suspicion.ts';

export type { AdvisedExec };

/**
 * What a user can do about one exec under one policy. The message fields, such as `cause`, hold parts of sentences.
 * They can contain a tenant's paths and shell commands.
 */
export interface Advice<Exec extends AdvisedExec = AdvisedExec> extends Question {
  readonly exec: Exec;
  /**
   * The workload or image for which an exception should be written to allow the exec. If this is undefined, the
   * policy's own rules are changed instead. A cluster policy then gets an exception for the namespace.
   */
  readonly scope: NarrowScope | undefined;
  readonly isAllowed: boolean;
  /**
   * The reason why the exec may be an attack. If it is set, `violations` says how to respond to an attack before it
   * suggests a change of the policy. `explain` and the browser page do so only if {@link isSuspected} is true.
   */
  readonly suspicion: Suspicion | undefined;
  /**
   * Whether the application started a shell in violation of the policy, and that shell then started this program,
   * directly or indirectly. If so, the plugin does not add similar files to the command that allows this program.
   */
  readonly isFromApplicationShell: boolean;
  /**
   * A message that says why the exec is a violation, how to allow it, and at what risk. It is undefined if the exec is
   * allowed. It is usually undefined too if the violation is only a count without a path, or if adding the path to the
   * allow-list is all that is needed.
   */
  readonly cause: string | undefined;
  /**
   * A message on how to change the application so that the policy can stay as it is. If no such change is known, this
   * field may instead hold a warning about the suggested change of the policy.
   */
  readonly hint: string | undefined;
  /**
   * The suggested rule for a shell that the policy denies because of its caller, or the reason why no rule is
   * suggested. Check its `kind` first, because its `text` can be an injected command.
   */
  readonly entry: SuggestedEntry | undefined;
  readonly options: readonly Option[];
}

/**
 * The end of the message about a shell command that no narrow rule can allow. It points to the page of the manual that
 * explains the wider rules and their risks.
 */
export const LAST_RESORT_PAGE =
  'for other ways to allow it, see the manual: docs/reference/shell-commands.md#when-no-rule-is-possible';
/** The risk that a user accepts by recording the arguments of violations, as a clause. */
export const RECORDING_COST =
  'arguments can contain secrets, and everybody who can read violations sees them';
const ANY_CODE = 'any process that can write to that directory can run any native code';
const LISTS_ANY_TEXT =
  'the shell is not on the allow-list, and adding it there would allow every shell command';

type CauseAndOptions = Pick<Advice, 'cause' | 'options'>;

/** Returns what a user can do about each of the execs, in the same order. */
export function advise<Exec extends AdvisedExec>(question: Question, execs: readonly Exec[]): Advice<Exec>[] {
  const all = listAllRecords(question.policies);
  const cases = execs.map((exec) => toCase(question, exec, all));
  const entries = findEntries(cases);
  return cases.map((each) => {
    const { policy, exec, scope, rules } = each;
    const isAllowed = isReadable(policy) && isAllowedBy(rules, exec);
    const suspicion = isAllowed ? undefined : findSuspicion(exec, all, rules.executables);
    const entry = entries.get(exec);
    const found = isAllowed ? { cause: undefined, options: [] } : findCauseAndOptions(each, entry, suspicion);
    const remedy = found.options[0]?.settings ?? {};
    const hint =
      findHint(exec) ??
      describeWritable(exec, remedy) ??
      describeUnrestricted(exec, rules.executables, remedy);
    const isFromApplicationShell = isStartedByApplicationShell(exec, all);
    return { ...question, exec, scope, isAllowed, suspicion, isFromApplicationShell, hint, entry, ...found };
  });
}

/** Whether the exec is a shell command that looks like an injection, or a program that only such a command names. */
export function isInjection({ suspicion, entry }: Pick<Advice, 'suspicion' | 'entry'>): boolean {
  return suspicion?.kind === 'injection' || entry?.kind === 'leftOut';
}

/**
 * Whether the exec itself shows a sign of an attack: it is an injection, or the container may have written the program
 * or its caller. It is no such sign that the application has started a shell, because many applications do that.
 */
export function isSuspected(step: Advice): boolean {
  const { suspicion, exec, policies } = step;
  if (isInjection(step) || suspicion?.kind === 'droppedProgram') return true;
  return suspicion !== undefined && isStartedByWrittenFile(exec, listAllRecords(policies));
}

/** Returns, for each exec, only whether it may be an attack. This is much faster than {@link advise}. */
export function findSuspicions<Exec extends AdvisedExec>(
  { policy, policies, nowMs }: Question,
  execs: readonly Exec[],
): Pick<Advice<Exec>, 'policy' | 'exec' | 'suspicion'>[] {
  const all = listAllRecords(policies);
  return execs.map((exec) => {
    const rules = rulesForRecord(policy.spec, exec, nowMs);
    const isAllowed = isReadable(policy) && isAllowedBy(rules, exec);
    const suspicion = isAllowed ? undefined : findSuspicion(exec, all, rules.executables);
    return { policy, exec, suspicion };
  });
}

/**
 * Returns the suggested rule for each shell that the policy denies because of its caller. The rule is also derived from
 * the policy's other unacknowledged violations with the same caller, container and workload (or image), even if the
 * user does not ask about those.
 */
function findEntries(cases: readonly Case[]): ReadonlyMap<AdvisedExec, SuggestedEntry> {
  const entries = new Map<AdvisedExec, SuggestedEntry>();
  const isShellLike = ({ executablePath }: AdvisedExec) => hasShellName(executablePath, 'restricted');
  const groups = groupsOf(
    cases.filter(({ exec }) => isShellLike(exec)),
    ({ exec, scope, restriction }) => JSON.stringify([exec.containerName, scope, restriction]),
  );
  for (const [first, ...others] of groups) {
    if (!isReadable(first.policy)) continue;
    const { scope, restricted, own, all } = first;
    const asked = [first, ...others].map(({ exec }) => exec);
    const ids = new Set(asked.map(({ id }) => id));
    const inContainer = own.filter(({ containerName }) => containerName === first.exec.containerName);
    const peers = inContainer.filter(
      (each) => !ids.has(each.id) && isShellLike(each) && isInScope(each, scope),
    );
    const execs = new Map([...asked, ...peers].map((exec) => [toStart(exec, own), exec]));
    const omitsSignedEntries =
      first.omitsSignedEntries === true || !hasRoomForSignedEntries(first.policy.spec);
    const findAddition = (start: ShellStart) => findInjection(start, all, restricted.executables);
    for (const entry of suggestShellRules(restricted, [...execs.keys()], findAddition, {
      omitsSignedEntries,
    })) {
      for (const exec of entry.starts.flatMap((start) => execs.get(start) ?? []))
        if (asked.includes(exec)) entries.set(exec, entry);
    }
  }
  return entries;
}

/**
 * Converts an exec to a {@link ShellStart}. An exec that the user only asks about, as with `explain`, gets the count 0.
 * If it really happened, a violation counts it already, and it must not be counted twice.
 */
function toStart(exec: AdvisedExec, own: readonly ViolationRecord[]): ShellStart {
  // Compare the execs as well as their IDs. The preview of `protect` also passes in violations of other policies, and
  // an ID is unique only within one policy.
  const record = own.find((each) => each.id === exec.id && isSameExec(each, exec));
  if (record !== undefined) return toReportedStart(record, own);
  return { count: exec.occurrences ?? 0, firstSeen: '', lastSeen: '', children: [], ...exec };
}

function findCauseAndOptions(
  each: Case,
  entry: SuggestedEntry | undefined,
  suspicion: Suspicion | undefined,
): CauseAndOptions {
  const { policy, exec, rules, listing, all } = each;
  if (!isReadable(policy))
    return { cause: 'this version of the plugin cannot read the rules of the policy', options: [] };
  const isInjected =
    isInjection({ suspicion, entry }) || (entry?.text !== undefined && mayBeOldInjection(entry.starts, each));
  const found =
    entry === undefined || isInjected ? answerForFile(each, suspicion) : answerForText(each, entry);
  if (isInjected) {
    const narrow = found.options.filter(({ kind }) => kind !== 'record' && kind !== 'unchecked').slice(0, 1);
    return {
      cause: describeInjection(each, narrow),
      options: narrow.map((option) => ({ ...option, kind: 'injection' })),
    };
  }
  const options = [...found.options];
  const directory = findDirectoryRemedy(rules, exec);
  if (directory !== undefined) options.push({ kind: 'directory', settings: directory, costs: [ANY_CODE] });
  if (listing !== undefined && !isInjectedAnywhere(exec, all, rules.executables))
    options.push(toOption('shellPath', listing));
  return { ...found, options };
}

function describeInjection({ policy, exec }: Case, narrow: readonly Option[]): string {
  if (exec.argumentsTruncated === true)
    return 'the shell command is too long, so no rule can allow it, and it may also be an attack. If the application needs it, pass the long value in a file or on standard input';
  if (narrow.length === 0) return 'this may be an attack, and no narrow rule can allow this shell command';
  const { name, namespace } = policy.metadata;
  return `this may be an attack, so it is not allowed automatically. If the application needs it, put the ID of its violation into "policy allow ${name} -n ${namespace} --from-violations --id ID"`;
}

function answerForText(each: Case, entry: SuggestedEntry): CauseAndOptions {
  const { exec, rules, restriction = {}, restricted } = each;
  const condition = each.restriction ? LISTS_ANY_TEXT : describeCondition(exec, 'Caller', rules.executables);
  const isDoubtful = entry.isBesideInjection || isBesideInjection(exec, each, rules.executables);
  const toAnswer = (
    kind: OptionKind,
    added: Settings,
    costs: readonly string[],
    why: string,
  ): CauseAndOptions => {
    const settings = joinSettings(restriction, added);
    const cause = [`${condition}; ${why}${describeChange(settings, [])}`, ...costs].join('; ');
    return { cause, options: [{ kind, settings, costs, doubts: findDoubtsOnCommand(each, settings) }] };
  };
  const ofText = isDoubtful ? 'textBesideInjection' : 'text';
  if (entry.kind === 'listed') return toAnswer(ofText, entry.settings, entry.caveats, 'if intended, ');
  if (entry.kind === 'unlistable' && entry.wider !== undefined) {
    const { settings, costs } = entry.wider;
    const why =
      entry.cause === 'varies'
        ? 'the values in the shell command match only the placeholder {}{}, so '
        : `${entry.why}; to allow it anyway, `;
    if (passes(restricted, settings, exec)) return toAnswer('wideText', settings, costs, why);
  }
  if (entry.kind === 'unlistable' && entry.cause === 'credential')
    return { cause: `${condition}; ${entry.why}`, options: [] };

  const found =
    entry.kind === 'unlistable'
      ? { cause: `${condition}; ${entry.why}; ${LAST_RESORT_PAGE}`, options: [] }
      : (answerForRecording(each) ?? { cause: describeRemedy(exec, restricted, each.own), options: [] });
  const options = [...found.options];
  if (entry.lastResort === undefined || isDoubtful) return found;
  if (entry.kind === 'unlistable' && !isDeniedToday(each))
    options.push(toOption('lastResort', entry.lastResort));
  // The suggestion `learnedShell` lets the caller run any shell command. So make it only for a shell that learning saw,
  // and only if that shell reads commands from its input or its command was not recorded. Do not make it for commands
  // that vary, are too long or were reported by a trial, because a vulnerability scanner may have sent those.
  const readsInput = entry.kind === 'unlistable' && entry.cause === 'openShell';
  if (exec.isLearned === true && (readsInput || entry.kind === 'unrecorded'))
    options.push(toOption('learnedShell', entry.lastResort));
  return { ...found, options };
}

function answerForRecording({ policy, exec, rules }: Case): CauseAndOptions | undefined {
  if (exec.arguments !== undefined || isEnabled(rules.executables, 'violationArguments')) return undefined;
  const cause =
    'the policy can allow this program only for specific commands, and the command is unknown because arguments are not recorded';
  // Choose for how long the arguments of violations are recorded. Monitor mode and trials get a week instead of a day,
  // so that the workload's weekly tasks are seen too.
  let extent: Option['extent'] = isTrial(policy) || policy.spec.mode === 'monitor' ? '7d' : '24h';
  // In monitor mode, suggest recording arguments in the whole cluster policy, but only if `violationArguments` is
  // unset. If it is `Omit`, that value may come from an exception. Changing the cluster policy would then have no
  // effect here.
  const isUnset = rules.executables?.violationArguments === undefined;
  if (extent === '7d' && isUnset && isEnforcedCopy(policy)) extent = 'cluster';
  const settings = { violationArguments: 'Record' } as const;
  return { cause, options: [{ kind: 'record', settings, costs: [RECORDING_COST], extent }] };
}

function answerForFile(each: Case, suspicion: Suspicion | undefined): CauseAndOptions {
  const { exec, restriction, restricted, own } = each;
  const remedy = findRemedy(restricted, exec, own);
  const cause = describeRemedy(exec, restricted, own);
  if (remedy.kind === 'none') {
    const needsText = restriction !== undefined || isConditionReason(exec.reason);
    return (needsText ? answerForRecording(each) : undefined) ?? { cause, options: [] };
  }
  const settings = joinSettings(restriction ?? {}, remedy.kind === 'change' ? remedy.settings : {});
  const { arguments: _text, ...withoutText } = exec;
  const { caller = '' } = toCallFacts(exec);
  // Check whether the exec would pass with any arguments once the shell is in `allowedInScripts`. That happens if the
  // caller is on that list too. Adding the shell would then let the caller run every shell command, so suggest nothing.
  const isProgram = caller.startsWith('/') && !isLauncher(caller);
  if (remedy.kind === 'allowed' && isProgram && passes(restricted, {}, withoutText)) {
    const why = `the policy cannot limit the shell commands of ${caller}, because that program is in allowedInScripts`;
    return { cause: `${why}; ${LAST_RESORT_PAGE}`, options: [] };
  }

  const option = toOption(kindOfFile(each, settings, suspicion), settings);
  const options = [{ ...option, doubts: findDoubtsOnFile(each, settings, suspicion) }];
  if (restriction === undefined) return { cause, options };
  return { cause: `${LISTS_ANY_TEXT}; ${describeChange(settings, [])}`, options };
}

/**
 * Returns the kind of a suggested change that allows a file, such as `writtenFile`. The kind decides which plugin
 * commands may print or apply the change. If several kinds fit, the riskiest is returned.
 */
function kindOfFile(each: Case, settings: Settings, suspicion: Suspicion | undefined): OptionKind {
  const { exec, rules } = each;
  if (settings.otherMountNamespaces !== undefined || settings.libraries === 'Allow') return 'unchecked';
  if (flagFor(settings) !== undefined) return 'flagged';
  if (mayBeDropped(exec)) return 'writtenFile';
  if (isShell(exec.executablePath) && isBesideInjection(exec, each, rules.executables))
    return 'textBesideInjection';
  return suspicion === undefined ? 'program' : 'suspectProgram';
}

function toOption(kind: OptionKind, settings: Settings): Option {
  return { kind, settings, costs: describeCosts(settings), flag: flagFor(settings) };
}

function flagFor({ foreignRoot, drift, allowedDrift }: Settings): Option['flag'] {
  if (foreignRoot !== undefined) return 'foreign-root';
  return (drift ?? allowedDrift) === undefined ? undefined : 'allow-drift';
}
