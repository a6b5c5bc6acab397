// Decides what `policy allow NAME --from-violations -A` does: which shell commands it allows, why it leaves out the
// others, and which settings would allow those after a person has read them.
import { finishSteps } from '../base/steps.ts';
import { findListedTokens } from '../credentials/token-shape.ts';
import { AFTER_ALL_ENDS, rulesForRecord, withSettings } from '../policy/effective-rules.ts';
import { isInScope, narrowestScope, type NarrowScope } from '../policy/exceptions/narrow-scope.ts';
import { recordsOf } from '../policy/links.ts';
import { mayBeDropped } from '../policy/recorded-exec.ts';
import { hasOpenCommand, shellAccessOf } from '../policy/shell-access.ts';
import { isPerRunKind } from '../resources/pod-workload.ts';
import type { PolicyException } from '../resources/policy-exception.ts';
import { findLimitError } from '../resources/rule-limits.ts';
import { joinSettings, type Settings } from '../resources/rule-settings.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { type Advice, advise } from './adviser.ts';
import type { AdvisedExec, Question, WorkloadEvidence } from './case.ts';
import { findCoveredIntrusion } from './doubts.ts';
import { addsToAny, hasOperator } from './hidden-additions.ts';
import { listKnownExecs } from './intrusions.ts';
import { hasLostCommands } from './lost-commands.ts';
import { findApplied, listPrinted, type Option } from './places.ts';
import { isAllowedBy, type OfferedEntry } from './start-offer.ts';
import { offerWithoutTokens, type TokenOffer } from './token-offer.ts';

export type { WorkloadEvidence };

const PLACE = '--from-violations -A';
/** The adviser itself refuses these entries, so they must not keep the other entries of their container from being written. */
const REFUSED_CAUSES: ReadonlySet<LeftCause> = new Set(['suspected', 'intrusion', 'denied']);

/**
 * Why a shell command is not allowed automatically. These causes only call for a person's review:
 * - `suspected`: it adds to another shell command of its caller. `intrusion` and `denied`: see `Doubt`.
 * - `afterLoss`: it has an operator or a substitution, and the command to which it may add was lost.
 * - `addition`: it adds to a command that only learning, another caller or an earlier revision shows, or to a similar one.
 * - `droppedCaller`: a program that `kubectl exec` has copied into the container has started it.
 * - `token`: only that a constant of the entry looks like a token.
 *
 * With these causes, no narrow rule exists:
 * - `noText`: the shell command is not known. `notPlain`: no entry lists it, or its entry has a cost.
 * - `noScope`: the violation names neither a workload nor an image, so an exception would cover the namespace.
 * - `opensShell` and `tooLarge`: each entry is plain, but not all of them together.
 */
export type LeftCause =
  | 'suspected'
  | 'intrusion'
  | 'denied'
  | 'afterLoss'
  | 'addition'
  | 'droppedCaller'
  | 'token'
  | 'noText'
  | 'notPlain'
  | 'noScope'
  | 'opensShell'
  | 'tooLarge';

/** A shell command, or several that differ only in values, which stays a violation. */
export interface LeftEntry {
  readonly cause: LeftCause;
  readonly entry: OfferedEntry;
  /** What allows only this entry. Undefined if no narrow rule exists. */
  readonly settings: Settings | undefined;
  /** Set if a constant of `settings` looks like a token, whatever the cause. */
  readonly token?: { readonly alternative: TokenOffer | undefined } | undefined;
}

interface PlainGrant {
  readonly entry: OfferedEntry;
  readonly settings: Settings;
}

/** For the containers that one exception covers. */
export interface BulkGrant {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  readonly scope: NarrowScope | undefined;
  /** For all shells of their application, also those without arguments. */
  readonly steps: readonly Advice[];
  /** What the bulk grant writes. */
  readonly entries: readonly OfferedEntry[];
  /** They allow `entries`. */
  readonly settings: Settings;
  readonly left: readonly LeftEntry[];
  /** The exec that may be an attack, if an entry is left out for the cause `intrusion`. */
  readonly intrusion: AdvisedExec | undefined;
}

/**
 * What the bulk grant does in one namespace. Its `entries` hold no constant that looks like a token. They allow no file,
 * nothing in a workload that has an intruder, and no second command or substitution that was added to a recorded command,
 * also if the status has lost that one.
 *
 * They can hold an intruder's command that resembles no other, or one that adds only an option to a lost command.
 *
 * @param execs the active violations of the policy that have started a shell
 */
export function findBulkGrants(question: Question, execs: readonly AdvisedExec[]): BulkGrant[] {
  const known = listKnownExecs(question);
  const shells = advise(question, besideDeniedSidecars(question, execs)).filter(
    ({ entry }) => entry !== undefined,
  );
  const groups = Map.groupBy(shells, ({ exec, scope }) => JSON.stringify([exec.containerName, scope]));
  const all = question.policies.flatMap(recordsOf);
  const wanted = [...groups.values()].flatMap((steps) => findBulkGrant(steps, known, all) ?? []);
  if (isWithinLimits(question.policy, wanted)) return wanted;
  if (question.omitsSignedEntries !== true)
    return findBulkGrants({ ...question, omitsSignedEntries: true }, execs);

  // A workload with too many entries must not block the others.
  const grants: BulkGrant[] = [];
  for (const grant of wanted.toSorted((one, other) => one.entries.length - other.entries.length))
    grants.push(isWithinLimits(question.policy, [...grants, grant]) ? grant : leaveOut(grant, 'tooLarge'));
  return grants;
}

/**
 * An exception for the image of a sidecar would also reach the neighbours in which that sidecar denies. The workloads that
 * still monitor it then get their entries by name.
 */
function besideDeniedSidecars({ policies }: Question, execs: readonly AdvisedExec[]): AdvisedExec[] {
  const denied = policies.flatMap(recordsOf).filter(({ action }) => action === 'protect');
  return execs.map((exec) => {
    if (exec.imageReason !== 'injected' || isPerRunKind(exec.workloadKind ?? '')) return exec;
    const scope = narrowestScope(exec);
    const reachesDenied = denied.some(
      (each) => each.containerName === exec.containerName && isInScope(each, scope),
    );
    return reachesDenied ? { ...exec, imageReason: 'none' } : exec;
  });
}

export function toException({ policy, scope, container, settings }: BulkGrant): PolicyException {
  return { namespace: policy.metadata.namespace, ...scope, container, executables: settings };
}

function findBulkGrant(
  steps: readonly Advice[],
  known: readonly AdvisedExec[],
  all: readonly ViolationRecord[],
): BulkGrant | undefined {
  const [first] = steps;
  if (first === undefined) return undefined;
  const { policy, scope } = first;
  const container = first.exec.containerName;
  const covered = known.filter((exec) => exec.containerName === container && isInScope(exec, scope));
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
  const hasIntrusion = left.some(({ cause }) => cause === 'intrusion');
  const intrusion = hasIntrusion ? findCoveredIntrusion({ ...first, all }) : undefined;
  const entries = written.map(({ entry }) => entry);
  const grant = { policy, container, scope, steps, entries, settings: joinAll(written), left, intrusion };

  // A user may run every printed command, so the entries have to be harmless together too.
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

/** The settings that allow the shell commands of one entry. Undefined if one of them needs anything wider. */
function findNarrowSettings(steps: readonly Advice[]): Settings | undefined {
  const options = steps.flatMap((step) => listPrinted(step.options, 'left out by -A').slice(0, 1));
  const listsCommand = ({ settings }: Option): boolean =>
    (settings.allowedShellCommands ?? settings.allowedCommands) !== undefined;
  return options.length === steps.length && options.every(listsCommand) ? joinAll(options) : undefined;
}

function findToken(entry: OfferedEntry, settings: Settings, { policy, exec }: Advice): LeftEntry['token'] {
  const tokens = findListedTokens(settings);
  if (tokens.length === 0) return undefined;
  return {
    alternative: offerWithoutTokens(entry, tokens, rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS)),
  };
}

/** @param covered all that is known to have run in the containers of the exception */
function findDoubt(
  { starts }: OfferedEntry,
  step: Advice,
  covered: readonly AdvisedExec[],
): LeftCause | undefined {
  const { policy, exec: first } = step;
  const isDroppedCaller = (exec: AdvisedExec): boolean =>
    exec.executablePath === starts[0]?.caller &&
    mayBeDropped(exec) &&
    !isAllowedBy(rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), exec);
  if (covered.some(isDroppedCaller)) return 'droppedCaller';
  if (!starts.some(hasOperator)) return undefined;
  const { executables } = rulesForRecord(policy.spec, first, AFTER_ALL_ENDS);
  if (starts.some((start) => addsToAny(start, covered, executables))) return 'addition';
  return hasLostCommands(step, covered) ? 'afterLoss' : undefined;
}

function findLeftCause({ options }: Advice, entry: OfferedEntry): LeftCause {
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
  // A grant adds only entries, and asking about each known shell takes far longer than this test.
  if (after.executables === undefined || !hasOpenCommand(after.executables)) return undefined;
  if (shellAccessOf([after]) === 'allowed' && shellAccessOf([before]) !== 'allowed') return 'opensShell';
  return undefined;
}

function isWithinLimits({ spec }: WorkloadPolicy, grants: readonly BulkGrant[]): boolean {
  const added = grants.filter(({ entries }) => entries.length > 0).map(toException);
  if (added.length === 0) return true;
  const exceptions = [...(spec.exceptions ?? []), ...added];
  return finishSteps(findLimitError({ ...spec, exceptions })) === undefined;
}

function leaveOut(grant: BulkGrant, cause: LeftCause): BulkGrant {
  const unwritten = grant.entries.map((entry) => ({ cause, entry, settings: undefined }));
  const left = grant.left.map((each) => withoutRule(each, cause));
  return { ...grant, entries: [], settings: {}, left: [...unwritten, ...left] };
}

/** A shell command that may itself be an attack keeps that cause, which matters more to the reader. */
function withoutRule(left: LeftEntry, cause: LeftCause): LeftEntry {
  if (left.settings === undefined) return left;
  return { cause: left.cause === 'suspected' ? left.cause : cause, entry: left.entry, settings: undefined };
}

function joinAll(parts: readonly { readonly settings: Settings | undefined }[]): Settings {
  return joinSettings({}, ...parts.map(({ settings = {} }) => settings));
}
