// Decides what `policy allow NAME --from-violations -A` does: which shell commands it allows, why it leaves out the
// others, and which settings would allow those after a person has reviewed them.
import { finishSteps } from '@runtime-enforcer/api/base/steps';
import { findListedTokens } from '@runtime-enforcer/api/credentials/token-shape';
import { AFTER_ALL_ENDS, rulesForRecord, withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import { groupsOf } from '../base/groups.ts';
import { isInScope, narrowestScope, type NarrowScope } from '../evidence/narrow-scope.ts';
import { isAllowedBy, mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import { allowsUsualShell, hasOpenCommand } from '@runtime-enforcer/api/policy/shell-access';
import { isPerRunKind } from '@runtime-enforcer/api/resources/pod-workload';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { findLimitError } from '@runtime-enforcer/api/resources/rule-limits';
import { joinSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type Advice, advise } from './adviser.ts';
import type { AdvisedExec, Question, WorkloadEvidence } from './case.ts';
import { listAllRecords } from './known-violations.ts';
import { findCoveredAttack } from './doubts.ts';
import { mayBeOldInjection } from './left-over-commands.ts';
import { addsToAny, hasOperator } from './possible-injections.ts';
import { listKnownExecs } from './suspected-attacks.ts';
import { hasLostCommands } from './lost-commands.ts';
import { findApplied, listPrinted, type Option } from './outlets.ts';
import type { SuggestedEntry } from './shell-suggestion.ts';
import { suggestWithoutTokens, type TokenSuggestion } from './token-suggestion.ts';

export type { WorkloadEvidence };

const PLACE = '--from-violations -A';
/**
 * The reasons for not allowing a shell command that point to an attack or to an earlier denial. Commands with these
 * reasons may make a container's combined rules unsafe. If the rules are safe without them, the container's other
 * commands are still allowed.
 */
const REFUSED_CAUSES: ReadonlySet<LeftCause> = new Set(['suspected', 'intrusion', 'denied']);

/**
 * The reason why a shell command is not allowed automatically. With these causes, a person can usually allow it after a
 * review:
 * - `suspected`: it looks like an injection into another shell command of the same caller.
 * - `intrusion`: the workload shows signs of an attack.
 * - `denied`: protect mode has denied it or would deny it now, or its rule would allow another denied command.
 * - `deniedOperator`: it has an operator such as `;` that no listed command explains, and has only ever been denied.
 * - `leftOver`: it may be an injection into a shell command that the policy no longer lists.
 * - `coversAttack`: its rule would also allow a suspected attack.
 * - `afterLoss`: it has an operator such as `;`, and violations were lost, so an injection cannot be ruled out.
 * - `addition`: it resembles a known command, for example from learning or another caller, with something added.
 * - `droppedCaller`: its caller is a program that was copied into the container, for example with `kubectl exec`.
 * - `token`: it contains a value that looks like a token, and none of the other causes applies.
 *
 * With these causes, no rule is suggested:
 * - `noText`: the shell command was not recorded.
 * - `notPlain`: no rule can list it, or the rule would allow much more.
 * - `noScope`: an exception can name neither the workload nor the image, so it would cover the namespace.
 * - `opensShell`, `tooLarge`: the container's rules together would allow any command, or exceed a size limit.
 */
export type LeftCause =
  | 'suspected'
  | 'intrusion'
  | 'denied'
  | 'deniedOperator'
  | 'leftOver'
  | 'coversAttack'
  | 'afterLoss'
  | 'addition'
  | 'droppedCaller'
  | 'token'
  | 'noText'
  | 'notPlain'
  | 'noScope'
  | 'opensShell'
  | 'tooLarge';

/** A shell command that is not allowed automatically, or several such commands that differ only in values. */
export interface LeftEntry {
  readonly cause: LeftCause;
  readonly entry: SuggestedEntry;
  /** The settings that would allow this shell command with a narrow rule, or undefined if none is suggested. */
  readonly settings: Settings | undefined;
  /**
   * Set if the rule in `settings` contains a value that looks like a token, even if `cause` names another problem.
   * `alternative` is the same rule with a placeholder instead of the token, if such a rule is possible.
   */
  readonly token?: { readonly alternative: TokenSuggestion | undefined } | undefined;
}

interface PlainGrant {
  readonly entry: SuggestedEntry;
  readonly settings: Settings;
}

/** What `policy allow --from-violations -A` does for one container of one workload or image, in a single exception. */
export interface BulkException {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  readonly scope: NarrowScope | undefined;
  /** The result of `advise` for each shell that is denied because of its caller, with or without arguments. */
  readonly steps: readonly Advice[];
  /** The shell commands that are allowed automatically. */
  readonly entries: readonly SuggestedEntry[];
  /** The settings of the exception, which allow `entries`. */
  readonly settings: Settings;
  readonly left: readonly LeftEntry[];
  /** The exec that looks like an attack on the workload, if a shell command was not allowed for that reason. */
  readonly intrusion: AdvisedExec | undefined;
}

/**
 * Returns the exceptions that `policy allow --from-violations -A` writes in one namespace, and the shell commands that
 * it does not allow.
 *
 * The exceptions allow shell commands, and add no file except an unlisted shell to `allowedInScripts`. They skip a
 * command that seems to contain a token, and every command of a workload with a suspected attack. If `ping a` was
 * recorded, they skip an injection such as `ping a; id`. They also skip that injection if the status shows that the
 * record of `ping a` may have been lost.
 *
 * An attacker's command can still be allowed, for example if it resembles no other command, if it differs from one only
 * in a value, or if it only adds an option to a command whose record was lost.
 * @param execs the policy's unacknowledged violations in which a shell was started
 */
export function findBulkExceptions(question: Question, execs: readonly AdvisedExec[]): BulkException[] {
  const known = listKnownExecs(question);
  const shells = advise(question, besideDeniedSidecars(question, execs)).filter(
    ({ entry }) => entry !== undefined,
  );
  const groups = groupsOf(shells, ({ exec, scope }) => JSON.stringify([exec.containerName, scope]));
  const all = listAllRecords(question.policies);
  const wanted = groups.map((steps) => findBulkException(steps, known, all));
  if (isWithinLimits(question.policy, wanted)) return wanted;
  if (question.omitsSignedEntries !== true)
    return findBulkExceptions({ ...question, omitsSignedEntries: true }, execs);

  // The exceptions do not all fit into the policy. The smallest are added first, so that one workload with too many
  // shell commands does not block the others.
  const grants: BulkException[] = [];
  for (const grant of wanted.toSorted((one, other) => one.entries.length - other.entries.length))
    grants.push(isWithinLimits(question.policy, [...grants, grant]) ? grant : leaveOut(grant, 'tooLarge'));
  return grants;
}

/**
 * An injected sidecar normally gets an exception for its image, which covers every workload with that sidecar. If
 * protect mode has already denied an exec of that sidecar, such an exception would weaken a protected workload. This
 * function marks the execs of those sidecars so that they get an exception for their own workload instead. A one-off
 * workload, such as a Job, still gets the exception for the image.
 */
function besideDeniedSidecars({ policies }: Question, execs: readonly AdvisedExec[]): AdvisedExec[] {
  const denied = listAllRecords(policies).filter(({ action }) => action === 'protect');
  return execs.map((exec) => {
    if (exec.imageReason !== 'injected' || isPerRunKind(exec.workloadKind ?? '')) return exec;
    const scope = narrowestScope(exec);
    const reachesDenied = denied.some(
      (each) => each.containerName === exec.containerName && isInScope(each, scope),
    );
    return reachesDenied ? { ...exec, imageReason: 'none' } : exec;
  });
}

export function toException({ policy, scope, container, settings }: BulkException): PolicyException {
  return { namespace: policy.metadata.namespace, ...scope, container, executables: settings };
}

function findBulkException(
  steps: readonly [Advice, ...Advice[]],
  known: readonly AdvisedExec[],
  all: readonly ViolationRecord[],
): BulkException {
  const [first] = steps;
  const { policy, scope } = first;
  const container = first.exec.containerName;
  const covered = known.filter((exec) => exec.containerName === container && isInScope(exec, scope));
  const { written, left } = sortEntries(steps, covered);
  const hasIntrusion = left.some(({ cause }) => cause === 'intrusion');
  const intrusion = hasIntrusion ? findCoveredAttack({ ...first, all }) : undefined;
  const entries = written.map(({ entry }) => entry);
  const grant = { policy, container, scope, steps, entries, settings: joinAll(written), left, intrusion };

  // The container may have shell commands that are not allowed automatically. The user may allow each of those
  // that has a narrow rule. So check that all these rules are
  // safe in combination with the rules that are written now.
  const printed = left.filter(({ settings }) => settings !== undefined);
  if (written.length + printed.length === 0) return grant;
  const problem = findJointProblem(first, joinAll([...written, ...printed]));
  if (problem === undefined) return grant;
  const plain = [...written, ...printed.filter(({ cause }) => !REFUSED_CAUSES.has(cause))];
  if (findJointProblem(first, joinAll(plain)) !== undefined) return leaveOut(grant, problem);
  const withoutRefused = left.map((each) =>
    REFUSED_CAUSES.has(each.cause) ? withoutRule(each, problem) : each,
  );
  return { ...grant, left: withoutRefused };
}

/**
 * Divides the shell commands of one container into those that can be allowed without a review, and the others.
 * @param covered all known execs of the containers to which the new rules would apply
 */
export function sortEntries(
  steps: readonly [Advice, ...Advice[]],
  covered: readonly AdvisedExec[],
): { readonly written: readonly PlainGrant[]; readonly left: readonly LeftEntry[] } {
  const [first] = steps;
  const written: PlainGrant[] = [];
  const left: LeftEntry[] = [];
  for (const [entry, own] of Map.groupBy(steps, (step) => step.entry)) {
    if (entry === undefined || entry.kind === 'recordedSince') continue;
    const settings = findNarrowSettings(own);
    const token = settings && findToken(entry, settings, first);
    const refused = own.find(({ options }) => findApplied(options, PLACE) === undefined);
    let cause = refused === undefined ? findDoubt(entry, first, covered) : findLeftCause(refused, entry);
    if (token !== undefined) cause ??= 'token';
    if (cause === undefined && settings !== undefined) written.push({ entry, settings });
    else left.push({ cause: cause ?? 'notPlain', entry, settings, token });
  }
  return { written, left };
}

/**
 * Returns narrow rules that allow the shell commands of these violations. A rule can have placeholders. Returns
 * undefined if one of the commands can be allowed only by a wider rule.
 */
function findNarrowSettings(steps: readonly Advice[]): Settings | undefined {
  const options = steps.flatMap((step) => listPrinted(step.options, 'left out by -A').slice(0, 1));
  const listsCommand = ({ settings }: Option): boolean =>
    (settings.allowedShellCommands ?? settings.allowedCommands) !== undefined;
  return options.length === steps.length && options.every(listsCommand) ? joinAll(options) : undefined;
}

function findToken(entry: SuggestedEntry, settings: Settings, { policy, exec }: Advice): LeftEntry['token'] {
  const tokens = findListedTokens(settings);
  if (tokens.length === 0) return undefined;
  return {
    alternative: suggestWithoutTokens(entry, tokens, rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS)),
  };
}

/**
 * Checks a shell command for which a narrow rule exists. Returns the reason why a person should still review the
 * command before it is allowed, or undefined if there is no such reason.
 * @param covered all known execs of the containers to which the new exception would apply
 */
export function findDoubt(
  { starts }: SuggestedEntry,
  step: Advice,
  covered: readonly AdvisedExec[],
): LeftCause | undefined {
  const { policy, exec: first } = step;
  const isDroppedCaller = (exec: AdvisedExec): boolean =>
    exec.executablePath === starts[0]?.caller &&
    mayBeDropped(exec) &&
    !isAllowedBy(rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), exec);
  if (covered.some(isDroppedCaller)) return 'droppedCaller';
  if (mayBeOldInjection(starts, step)) return 'leftOver';
  if (!starts.some(hasOperator)) return undefined;
  const { executables } = rulesForRecord(policy.spec, first, AFTER_ALL_ENDS);
  if (starts.some((start) => addsToAny(start, covered, executables))) return 'addition';
  return hasLostCommands(step, covered) ? 'afterLoss' : undefined;
}

function findLeftCause({ options }: Advice, entry: SuggestedEntry): LeftCause {
  if (entry.kind === 'leftOut') return 'suspected';
  if (entry.text === undefined) return 'noText';
  if (entry.kind === 'unlistable') return 'notPlain';
  const doubts = options.flatMap((option) => option.doubts ?? []);
  if (entry.isBesideInjection || doubts.includes('intrusion')) return 'intrusion';
  return doubts.includes('denied') ? 'denied' : 'notPlain';
}

function findJointProblem({ policy, exec, scope }: Advice, settings: Settings): LeftCause | undefined {
  if (scope === undefined) return 'noScope';
  const before = { ...rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), mode: 'protect' } as const;
  const after = withSettings(before, settings);
  // The new rules can let the application run arbitrary shell commands only if one of them accepts any command. Test
  // for such a rule first, because `allowsUsualShell` checks every known shell and is much slower.
  if (after.executables === undefined || !hasOpenCommand(after.executables)) return undefined;
  if (allowsUsualShell(after) && !allowsUsualShell(before)) return 'opensShell';
  return undefined;
}

function isWithinLimits({ spec }: WorkloadPolicy, grants: readonly BulkException[]): boolean {
  const added = grants.filter(({ entries }) => entries.length > 0).map(toException);
  if (added.length === 0) return true;
  const exceptions = [...(spec.exceptions ?? []), ...added];
  return finishSteps(findLimitError({ ...spec, exceptions })) === undefined;
}

function leaveOut(grant: BulkException, cause: LeftCause): BulkException {
  const unwritten = grant.entries.map((entry) => ({ cause, entry, settings: undefined }));
  const left = grant.left.map((each) => withoutRule(each, cause));
  return { ...grant, entries: [], settings: {}, left: [...unwritten, ...left] };
}

/**
 * Withdraws the rule that was suggested for a shell command, and records `cause` as the reason. If the reason was
 * already `suspected` (a possible injection), it stays, because it matters more to the user.
 */
function withoutRule(left: LeftEntry, cause: LeftCause): LeftEntry {
  if (left.settings === undefined) return left;
  return { cause: left.cause === 'suspected' ? left.cause : cause, entry: left.entry, settings: undefined };
}

function joinAll(parts: readonly { readonly settings: Settings | undefined }[]): Settings {
  return joinSettings({}, ...parts.map(({ settings = {} }) => settings));
}
