// The bulk grant, `policy allow NAME --from-violations -A`: which shell commands it writes, which get a printed grant of
// their own, and why it leaves the others out.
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
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { type Advice, advise } from './adviser.ts';
import type { AdvisedExec, Question, WorkloadEvidence } from './case.ts';
import { addsToAny, hasOperator } from './hidden-additions.ts';
import { listKnownExecs } from './intrusions.ts';
import { hasLostCommands } from './lost-commands.ts';
import { findApplied } from './places.ts';
import { isAllowedBy, type OfferedEntry } from './start-offer.ts';
import { offerWithoutTokens, type TokenOffer } from './token-offer.ts';

export type { WorkloadEvidence };

const PLACE = '--from-violations -A';

/**
 * - `intrusion` and `denied`: see `Doubt`.
 * - `noText`: the shell command is not known. `notPlain`: no entry lists it, or its entry has a cost.
 * - `noScope`: the violation names neither a workload nor an image, so an exception would cover the namespace.
 * - `opensShell` and `tooLarge`: each entry is plain, but not all of them together.
 */
export type LeftCause =
  | 'intrusion'
  | 'denied'
  | 'noText'
  | 'notPlain'
  | 'noScope'
  | 'opensShell'
  | 'tooLarge';

/**
 * - `afterLoss`: the command has an operator or a substitution, and the command to which it may add was lost.
 * - `addition`: it adds to a command that only learning, another caller or an earlier revision shows, or to a similar one.
 * - `droppedCaller`: a program that a session has copied into the container has started it.
 * - `token`: only that a constant of the entry looks like a token.
 */
export type SeparateCause = 'afterLoss' | 'addition' | 'droppedCaller' | 'token';

/** An entry on which the user decides by a command of its own. */
export interface SeparateGrant {
  readonly cause: SeparateCause;
  readonly entry: OfferedEntry;
  readonly settings: Settings;
  /** Set if a constant of `settings` looks like a token, whatever the cause. */
  readonly token?: { readonly alternative: TokenOffer | undefined };
}

type PlainGrant = Pick<SeparateGrant, 'entry' | 'settings'>;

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
  readonly separate: readonly SeparateGrant[];
  /** Why the other shell commands stay violations. */
  readonly left: ReadonlySet<LeftCause>;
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
  const wanted = [...groups.values()].flatMap((steps) => findBulkGrant(steps, known) ?? []);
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

function findBulkGrant(steps: readonly Advice[], known: readonly AdvisedExec[]): BulkGrant | undefined {
  const [first] = steps;
  if (first === undefined) return undefined;
  const { policy, scope } = first;
  const container = first.exec.containerName;
  const covered = known.filter((exec) => exec.containerName === container && isInScope(exec, scope));
  const left = new Set<LeftCause>();
  const written: PlainGrant[] = [];
  const separate: SeparateGrant[] = [];
  for (const [entry, own] of Map.groupBy(steps, (step) => step.entry)) {
    if (entry === undefined || entry.kind === 'recordedSince') continue;
    const refused = own.find(({ options }) => findApplied(options, PLACE) === undefined);
    if (refused !== undefined) {
      left.add(findLeftCause(refused, entry));
      continue;
    }
    const wanted = {
      entry,
      settings: joinAll(own.flatMap(({ options }) => findApplied(options, PLACE) ?? [])),
    };
    const held = toSeparate(wanted, first, covered);
    if (held === undefined) written.push(wanted);
    else separate.push(held);
  }
  const entries = written.map(({ entry }) => entry);
  const plain = [...written, ...separate];
  const grant = { policy, container, scope, steps, entries, settings: joinAll(written), separate, left };
  const problem = plain.length > 0 ? findJointProblem(first, joinAll(plain)) : undefined;
  return problem === undefined ? grant : leaveOut(grant, problem);
}

/** @param covered all that is known to have run in the containers of the exception */
function toSeparate(
  grant: PlainGrant,
  step: Advice,
  covered: readonly AdvisedExec[],
): SeparateGrant | undefined {
  const cause = findDoubt(grant.entry, step, covered);
  const tokens = findListedTokens(grant.settings);
  if (tokens.length === 0) return cause && { ...grant, cause };
  const rules = rulesForRecord(step.policy.spec, step.exec, AFTER_ALL_ENDS);
  return {
    ...grant,
    cause: cause ?? 'token',
    token: { alternative: offerWithoutTokens(grant.entry, tokens, rules) },
  };
}

function findDoubt(
  { starts }: OfferedEntry,
  step: Advice,
  covered: readonly AdvisedExec[],
): SeparateCause | undefined {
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
  const doubts = options.flatMap((option) => option.doubts ?? []);
  if (entry.isBesideInjection || doubts.includes('intrusion')) return 'intrusion';
  if (doubts.includes('denied')) return 'denied';
  return entry.text === undefined ? 'noText' : 'notPlain';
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
  return { ...grant, entries: [], settings: {}, separate: [], left: new Set(grant.left).add(cause) };
}

function joinAll(parts: readonly { readonly settings: Settings }[]): Settings {
  return joinSettings({}, ...parts.map(({ settings }) => settings));
}
