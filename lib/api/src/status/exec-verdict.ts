import type { ExecutablePath } from '../paths/executable-path.ts';
import { describeCaller, RUNTIME } from '../resources/exec-origin.ts';
import { toFileFacts } from '../resources/file-state.ts';
import { isConditionReason } from '../resources/violation.ts';
import type { NodeIssue } from '../resources/workload-policy-status.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import {
  findDoubt,
  findExclusionDoubt,
  findFormerDoubt,
  issueOnNode,
  mayHaveApplied,
  type Doubt,
} from './confirmation.ts';
import { selectAmong, type AppliedPolicy, type PolicySelection } from '../policy/applied-policies.ts';
import { explainSteps, type ExplainedStep } from './exec-steps.ts';
import { findKnownFile, type JudgedExec, type KnownFile } from './known-file.ts';
import { followLink, type Link, recordsOf } from '../policy/links.ts';
import { toCallFacts, type RecordedExec, decideRecordedUnderAll } from '../policy/recorded-exec.ts';
import { provisionalWorkload } from '../resources/pod-workload.ts';
import { subjectOf, type ExceptionSubject } from '../policy/exceptions.ts';
import type { JointDecision } from '../policy/matcher.ts';

export interface ExecVerdict {
  /** What the kernel does. */
  readonly answer: 'runs' | 'denied' | 'notConfirmed';
  /** What the policies demand, as they are now. */
  readonly byPolicy: 'runs' | 'denied';
  /** Why the answer is not that of the policies; may be empty. */
  readonly note: string;
  /** The answer holds only if these do. Clauses about the path, the file and the caller. */
  readonly assumptions: readonly string[];
  /**
   * `unrestricted`: no policy checks it. `denied`, `reported`: a violation. `unenforced`: the same, but nothing is
   * checked there. `unbound`: the named policy does not exist, so a new container does not start.
   */
  readonly outcome: 'allowed' | 'unrestricted' | 'denied' | 'reported' | 'unenforced' | 'unbound';
  /** The path that was decided, after its links. */
  readonly resolvedPath: string;
  /** Of the assumptions, the one under which the file passes. */
  readonly assumption?: string;
  /** Of the assumptions, the one under which the caller passes. */
  readonly callerAssumption?: string;
  readonly steps: readonly ExplainedStep[];
  /** Allowed paths with the same file name; the kernel may resolve the file to one of them. */
  readonly sameName: readonly ExecutablePath[];
  /** The name of the namespace's default, if that applies. */
  readonly namespaceDefault?: string;
  /** The node has not (yet) loaded a policy as it is now. */
  readonly nodeIssue?: NodeIssue;
  /** What the answer rests on. */
  readonly basis: KnownFile & {
    readonly link: Link;
    /** What exceptions can name. */
    readonly subject: ExceptionSubject;
    readonly doubt: Doubt | undefined;
    /** The policies for which it is a violation. */
    readonly objecting: readonly WorkloadPolicy[];
  };
}

/**
 * Whether an exec runs in a pod: from the policies, what the node has confirmed of them, the node's override, and what
 * is known of the file.
 */
export function judgeExec(exec: JudgedExec): ExecVerdict {
  // Of a deleted pod, only its violations name the workload and the image.
  const record = exec.policies
    .flatMap(recordsOf)
    .find(({ podName, containerName }) => podName === exec.podName && containerName === exec.container);
  const recorded = record && subjectOf(record, exec.nowMs);
  const workload =
    exec.podWorkload ?? exec.workload ?? recorded?.workload ?? provisionalWorkload(exec.podName, exec.labels);
  const subject = { ...exec, workload, image: exec.image ?? recorded?.image };
  const selection = selectAmong(subject, exec.policies);
  const { applied } = selection;
  const link = followLink(exec.path, exec.policies, exec);
  const known = findKnownFile(exec, link.target ?? findListedTarget(link, applied) ?? exec.path);
  const { file } = known;
  const objections = objectionsTo(file, applied);
  const byPolicy = severityOf(file, applied) === DENIED ? 'denied' : 'runs';
  // A trial decides nothing, so it need not be confirmed.
  const used = applied.filter(({ role }) => role !== 'trial').map(({ policy }) => policy);
  const former = byPolicy === 'denied' ? [] : exec.policies.filter(mayHaveApplied);
  const enforcement = { ...exec, subjects: [subject], former };
  const doubt = selection.isExempt
    ? undefined
    : (findExclusionDoubt(enforcement, exec.policies) ??
      findDoubt(enforcement, used) ??
      findFormerDoubt(enforcement));
  const isUnchecked =
    exec.unchecked !== undefined || doubt?.kind === 'overrideOff' || doubt?.kind === 'unsupported';
  const isLifted = isUnchecked || doubt?.kind === 'overrideMonitor';
  const violation = isUnchecked ? 'unenforced' : byPolicy === 'denied' && !isLifted ? 'denied' : 'reported';
  const isViolation = objections.length > 0;
  const ofFile = findFileAssumption(known, applied);
  const ofCaller = exec.caller === undefined ? findCallerAssumption(file, applied) : undefined;
  const assumptions = [findLinkAssumption(exec, link, file, applied), ofFile, ofCaller];
  const nodeIssue = used.map((policy) => issueOnNode(policy, exec.node?.name)).find(Boolean);
  const namespaceDefault = applied.find(({ role }) => role === 'default')?.policy.metadata.name;
  const name = file.executablePath.slice(file.executablePath.lastIndexOf('/'));
  const mayBeLink = (known.stateRecord ?? known.callRecord ?? link.target) === undefined;
  return {
    answer: isLifted ? 'runs' : doubt === undefined ? byPolicy : 'notConfirmed',
    byPolicy,
    note: exec.unchecked ?? doubt?.note ?? '',
    assumptions: isLifted ? [] : assumptions.filter((each) => each !== undefined),
    outcome: isViolation ? violation : outcomeOfPassing(file, selection),
    resolvedPath: file.executablePath,
    ...(ofFile !== undefined && { assumption: ofFile }),
    ...(ofCaller !== undefined && !isViolation && { callerAssumption: ofCaller }),
    steps: [...explainSteps(subject, selection, known)],
    sameName: objections
      .filter(({ reason }) => mayBeLink && reason === 'Unlisted')
      .flatMap(({ rules }) => rules.executables?.allowed ?? [])
      .filter((listed) => listed !== file.executablePath && listed.endsWith(name)),
    ...(namespaceDefault !== undefined && { namespaceDefault }),
    ...(nodeIssue && { nodeIssue }),
    basis: { ...known, link, subject, doubt, objecting: objections.map(({ policy }) => policy) },
  };
}

const OUTCOME_WORDS = {
  allowed: 'is allowed',
  unrestricted: 'is not restricted',
  unbound: 'is not restricted, because the policy that the pod names does not exist',
  denied: 'does not start, and is reported as a violation',
  reported: 'is only reported as a violation',
  unenforced: 'is not checked',
} as const satisfies Record<ExecVerdict['outcome'], string>;

/** The answer in the words of every tool: "Runs", "Denied" or "Not confirmed", and then why. Not escaped. */
export function describeVerdict(verdict: ExecVerdict): string {
  const { answer, note, outcome, assumptions, resolvedPath, basis } = verdict;
  const condition = assumptions.length === 0 ? '' : `, if ${assumptions.join(', and if ')}`;
  const claim = (words: string) => `${resolvedPath} ${words}${condition}.`;
  const why = note.replace(/\.$/, '');
  if (basis.doubt?.kind === 'unsupported')
    return `Runs: ${claim(OUTCOME_WORDS.unenforced)} The pod is not enforceable: ${why}.`;
  if (answer === 'notConfirmed') {
    const byPolicies = `By the policies, ${claim(outcome === 'denied' ? 'is denied' : OUTCOME_WORDS[outcome])}`;
    if (basis.doubt?.kind !== 'deselected') return `Not confirmed: ${why}. ${byPolicies}`;
    return `Not confirmed: the pod is not enforceable, because ${why}. Nothing is checked there, unless an earlier agent has bound the container. ${byPolicies}`;
  }
  const cause = why === '' ? '' : ` ${why.charAt(0).toUpperCase()}${why.slice(1)}.`;
  return `${answer === 'denied' ? 'Denied' : 'Runs'}: ${claim(OUTCOME_WORDS[outcome])}${cause}`;
}

function decideFile(file: RecordedExec, applied: readonly AppliedPolicy[]): JointDecision {
  const policies = applied.map(({ rules }) => rules);
  return decideRecordedUnderAll(policies, file);
}

/** The policies for which the exec is a violation. */
function objectionsTo(file: RecordedExec, applied: readonly AppliedPolicy[]) {
  const { decisions } = decideFile(file, applied);
  return applied.flatMap(({ policy, rules }, index) => {
    const decision = decisions[index];
    return decision?.outcome === 'violation' ? [{ policy, rules, reason: decision.reason }] : [];
  });
}

const [PASSES, REPORTED, DENIED] = [0, 1, 2];

function severityOf(file: RecordedExec, applied: readonly AppliedPolicy[]): number {
  const { decision } = decideFile(file, applied);
  if (decision.outcome !== 'violation') return PASSES;
  return decision.action === 'protect' ? DENIED : REPORTED;
}

function outcomeOfPassing(file: RecordedExec, { applied, unresolved }: PolicySelection) {
  if (unresolved !== undefined) return 'unbound';
  return decideFile(file, applied).decision.outcome === 'allowed' ? 'allowed' : 'unrestricted';
}

/** Learning lists resolved paths, so the rules show which of the usual layouts the image has. */
function findListedTarget({ possible }: Link, applied: readonly AppliedPolicy[]) {
  const listed = new Set<string>(
    applied.flatMap(({ rules }) => {
      const { allowed = [], allowedInScripts = [], denied = [] } = rules.executables ?? {};
      return [...allowed, ...allowedInScripts, ...denied];
    }),
  );
  return possible.find((each) => listed.has(each));
}

function findLinkAssumption(
  { path }: JudgedExec,
  { possible }: Link,
  file: RecordedExec,
  applied: readonly AppliedPolicy[],
): string | undefined {
  const severity = severityOf(file, applied);
  const candidates = possible.length === 0 ? [] : [path, ...possible];
  const other = candidates.find(
    (each) => severityOf({ ...file, executablePath: each }, applied) !== severity,
  );
  if (other === undefined) return undefined;
  return file.executablePath === path ? `it is not a link to ${other}` : `${path} is a link to it`;
}

/** A record of an unchanged file does not show that it is still unchanged. */
function findFileAssumption({ file }: KnownFile, applied: readonly AppliedPolicy[]): string | undefined {
  if ((file.fileState ?? 'Image') !== 'Image') return undefined;
  const isAssumed = severityOf({ ...file, fileState: 'Modified' }, applied) > severityOf(file, applied);
  return isAssumed ? 'it is an unchanged file of the image' : undefined;
}

function findCallerAssumption(file: RecordedExec, applied: readonly AppliedPolicy[]): string | undefined {
  const { containerName, executablePath, arguments: given } = file;
  const bare = { containerName, executablePath, ...toFileFacts(file), ...(given && { arguments: given }) };
  const objections = objectionsTo(file, applied);
  const isOther = (other: RecordedExec) =>
    objectionsTo(other, applied).some(({ reason }) => isConditionReason(reason)) &&
    severityOf(other, applied) > severityOf(file, applied);
  const isOnlyCondition =
    objections.length > 0 && objections.every(({ reason }) => isConditionReason(reason));
  if (!isOnlyCondition && !isOther(bare) && !isOther({ ...bare, caller: RUNTIME })) return undefined;
  const { caller } = toCallFacts(file);
  return `it is started by ${caller === undefined ? 'the application' : describeCaller(caller)}`;
}
