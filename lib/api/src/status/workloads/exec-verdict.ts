// The answer of `explain` and of the browser page: whether one exec runs in a pod, and how certain that is.
import type { ExecutablePath } from '../../paths/executable-path.ts';
import { describeCaller, RUNTIME } from '../../resources/exec-origin.ts';
import { type FileFacts, toFileFacts } from '../../resources/file-state.ts';
import { isConditionReason, type ViolationReason } from '../../resources/violation.ts';
import type { NodeIssue } from '../../resources/workload-policy-status.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import {
  findEnforcementProblem,
  findExclusionProblem,
  findFormerProblem,
  issueOnNode,
  mayHaveApplied,
  type EnforcementProblem,
} from '../nodes/confirmation.ts';
import { selectAmong, type AppliedPolicy, type PolicySelection } from '../../policy/applied-policies.ts';
import { explainSteps, type ExplainedStep } from './exec-steps.ts';
import { findKnownFile, type JudgedExec, type KnownFile } from './known-file.ts';
import { followLink, type Link, recordsOf } from '../../policy/links.ts';
import {
  toCallFacts,
  type RecordedExec,
  decideRecordedUnderAll,
  isHiddenByRedaction,
} from '../../policy/recorded-exec.ts';
import { provisionalWorkload } from '../../resources/pod-workload.ts';
import { subjectOf, type ExceptionSubject } from '../../policy/exceptions/exceptions.ts';
import type { JointDecision } from '../../policy/matcher.ts';
import type { Writable } from '../../base/writable.ts';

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
  /** The entry of `assumptions` about the state of the file. */
  readonly assumption?: string | undefined;
  /** The entry of `assumptions` about the caller, if the exec is no violation. */
  readonly callerAssumption?: string | undefined;
  readonly steps: readonly ExplainedStep[];
  /** Allowed paths with the same file name; the file may be a link to one of these paths. */
  readonly sameName: readonly ExecutablePath[];
  /** The name of the namespace's default, if that applies. */
  readonly namespaceDefault?: string | undefined;
  /** The node has not (yet) loaded a policy as it is now. */
  readonly nodeIssue?: NodeIssue | undefined;
  /** What the answer rests on. */
  readonly basis: KnownFile & {
    readonly link: Link;
    /** What exceptions can name. */
    readonly subject: ExceptionSubject;
    readonly enforcementProblem: EnforcementProblem | undefined;
    /** The policies for which it is a violation. */
    readonly objecting: readonly WorkloadPolicy[];
  };
}

/**
 * Whether an exec runs in a pod: from the policies, what the node has confirmed of them, the node's override, and what
 * is known of the file.
 */
export function judgeExec(exec: JudgedExec): ExecVerdict {
  const subject = toSubject(exec);
  const selection = selectAmong(subject, exec.policies);
  const { applied } = selection;
  const link = followLink(exec.path, exec.policies, exec);
  const known = findKnownFile(exec, link.target ?? findListedTarget(link, applied) ?? exec.path);
  const { file } = known;
  const objections = objectionsTo(file, applied);
  const isViolation = objections.length > 0;
  const byPolicy = severityOf(file, applied) === DENIED ? 'denied' : 'runs';

  // A trial decides nothing, so it need not be confirmed.
  const enforced = applied.filter(({ role }) => role !== 'trial').map(({ policy }) => policy);
  const former = byPolicy === 'denied' ? [] : exec.policies.filter(mayHaveApplied);
  const enforcement = { ...exec, subjects: [subject], former };
  const enforcementProblem = selection.isExempt
    ? undefined
    : (findExclusionProblem(enforcement, exec.policies) ??
      findEnforcementProblem(enforcement, enforced) ??
      findFormerProblem(enforcement));
  const nodeEffect = nodeEffectOf(exec, enforcementProblem);

  const fileAssumption = findFileAssumption(known, exec, applied);
  const callerAssumption = exec.caller === undefined ? findCallerAssumption(file, applied) : undefined;
  const assumptions = [findLinkAssumption(exec, link, file, applied), fileAssumption, callerAssumption];
  if (
    objections.some(
      ({ rules, reason }) => isConditionReason(reason) && isHiddenByRedaction(rules.executables, file),
    )
  )
    assumptions.push('its redacted value is not the one that an entry lists');
  const answer = toAnswer(byPolicy, nodeEffect, enforcementProblem);
  const laterRun = answer === 'denied' ? describeLaterInitRun(known, exec, applied) : undefined;
  return {
    answer: laterRun === undefined ? answer : 'notConfirmed',
    byPolicy,
    note: exec.unchecked ?? enforcementProblem?.note ?? laterRun ?? '',
    assumptions: nodeEffect === 'enforces' ? assumptions.filter((each) => each !== undefined) : [],
    outcome: isViolation ? outcomeOfViolation(byPolicy, nodeEffect) : outcomeOfPassing(file, selection),
    resolvedPath: file.executablePath,
    assumption: fileAssumption,
    callerAssumption: isViolation ? undefined : callerAssumption,
    steps: [...explainSteps(subject, selection, known)],
    sameName: findSameName(known, link, objections),
    namespaceDefault: applied.find(({ role }) => role === 'default')?.policy.metadata.name,
    nodeIssue: enforced.map((policy) => issueOnNode(policy, exec.node?.name)).find(Boolean),
    basis: { ...known, link, subject, enforcementProblem, objecting: objections.map(({ policy }) => policy) },
  };
}

/** Adds the workload and the image. Of a deleted pod, only its violations name them. */
function toSubject(exec: JudgedExec) {
  const record = exec.policies
    .flatMap(recordsOf)
    .find(({ podName, containerName }) => podName === exec.podName && containerName === exec.container);
  const recorded = record && subjectOf(record, exec.nowMs);
  const workload =
    exec.podWorkload ?? exec.workload ?? recorded?.workload ?? provisionalWorkload(exec.podName, exec.labels);
  return { ...exec, workload, image: exec.image ?? recorded?.image };
}

/** What the node does with a violation in this container. */
type NodeEffect = 'enforces' | 'onlyReports' | 'checksNothing';

function nodeEffectOf(
  { unchecked }: JudgedExec,
  enforcementProblem: EnforcementProblem | undefined,
): NodeEffect {
  if (
    unchecked !== undefined ||
    enforcementProblem?.kind === 'overrideOff' ||
    enforcementProblem?.kind === 'unsupported'
  )
    return 'checksNothing';
  return enforcementProblem?.kind === 'overrideMonitor' ? 'onlyReports' : 'enforces';
}

function toAnswer(
  byPolicy: ExecVerdict['byPolicy'],
  nodeEffect: NodeEffect,
  enforcementProblem: EnforcementProblem | undefined,
): ExecVerdict['answer'] {
  if (nodeEffect !== 'enforces') return 'runs';
  return enforcementProblem === undefined ? byPolicy : 'notConfirmed';
}

function outcomeOfViolation(
  byPolicy: ExecVerdict['byPolicy'],
  nodeEffect: NodeEffect,
): ExecVerdict['outcome'] {
  if (nodeEffect === 'checksNothing') return 'unenforced';
  return byPolicy === 'denied' && nodeEffect === 'enforces' ? 'denied' : 'reported';
}

/** Empty if a violation has shown where the path leads. */
function findSameName(known: KnownFile, link: Link, objections: readonly Objection[]): ExecutablePath[] {
  if ((known.stateRecord ?? known.callRecord ?? link.target) !== undefined) return [];
  const path = known.file.executablePath;
  const name = path.slice(path.lastIndexOf('/'));
  return objections
    .filter(({ reason }) => reason === 'Unlisted')
    .flatMap(({ rules }) => rules.executables?.allowed ?? [])
    .filter((listed) => listed !== path && listed.endsWith(name));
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
  if (basis.enforcementProblem?.kind === 'unsupported')
    return `Runs: ${claim(OUTCOME_WORDS.unenforced)} The pod is not enforceable: ${why}.`;
  if (answer === 'notConfirmed') {
    const byPolicies = `By the policies, ${claim(outcome === 'denied' ? 'is denied' : OUTCOME_WORDS[outcome])}`;
    if (basis.enforcementProblem?.kind !== 'deselected') return `Not confirmed: ${why}. ${byPolicies}`;
    return `Not confirmed: the pod is not enforceable, because ${why}. Nothing is checked there, unless an earlier agent has bound the container. ${byPolicies}`;
  }
  const cause = why === '' ? '' : ` ${why.charAt(0).toUpperCase()}${why.slice(1)}.`;
  return `${answer === 'denied' ? 'Denied' : 'Runs'}: ${claim(OUTCOME_WORDS[outcome])}${cause}`;
}

function decideFile(file: RecordedExec, applied: readonly AppliedPolicy[]): JointDecision {
  const policies = applied.map(({ rules }) => rules);
  return decideRecordedUnderAll(policies, file);
}

/** A policy for which the exec is a violation. */
interface Objection extends Pick<AppliedPolicy, 'policy' | 'rules'> {
  readonly reason: ViolationReason;
}

function objectionsTo(file: RecordedExec, applied: readonly AppliedPolicy[]): Objection[] {
  const { decisions } = decideFile(file, applied);
  return applied.flatMap(({ policy, rules }, index) => {
    const decision = decisions[index];
    return decision?.outcome === 'violation' ? [{ policy, rules, reason: decision.reason }] : [];
  });
}

const PASSES = 0;
const REPORTED = 1;
const DENIED = 2;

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

/** A file may have changed since its record, and a new pod has new volumes, so its state stays an assumption. */
function findFileAssumption(
  { file, stateRecord }: KnownFile,
  { volume }: JudgedExec,
  applied: readonly AppliedPolicy[],
): string | undefined {
  const dependsOn = (other: FileFacts) =>
    severityOf({ ...file, ...other }, applied) !== severityOf(file, applied);
  if (file.reason === 'Memfd')
    return dependsOn({ sharedMapping: file.sharedMapping !== true })
      ? `it is mapped ${file.sharedMapping === true ? 'shared, as by a compiler' : 'privately, as by a loader'}`
      : undefined;
  if ((file.fileState ?? 'Image') === 'Image')
    return dependsOn({ fileState: 'Modified' }) ? 'it is an unchanged file of the image' : undefined;
  if (file.initFile === 'Left')
    return dependsOn({ initFile: 'Changed' })
      ? 'an earlier init container left it, and no other container has changed it'
      : undefined;
  const mayBeLeft = file.initFile !== undefined || volume?.initMedium === 'disk';
  if (!mayBeLeft || !dependsOn({ initFile: 'Left' })) return undefined;
  return stateRecord === undefined
    ? 'it was changed after the init containers'
    : `it is still as violation ${stateRecord.id} shows`;
}

/** Undefined unless init containers may have dated a denied file anew since its violation, so that it passes now. */
function describeLaterInitRun(
  { file, stateRecord }: KnownFile,
  { volume, podName }: JudgedExec,
  applied: readonly AppliedPolicy[],
): string | undefined {
  if (volume?.initMedium !== 'disk' || stateRecord?.podName !== podName) return undefined;
  if ((volume.initStartedMs ?? 0) <= Date.parse(stateRecord.lastObservedTimestamp)) return undefined;
  if (severityOf({ ...file, initFile: 'Left' }, applied) === DENIED) return undefined;
  return `init containers have run since violation ${stateRecord.id}. If they touched the file, as chown -R does, it may run now. Replace the pod to remove the file`;
}

function findCallerAssumption(file: RecordedExec, applied: readonly AppliedPolicy[]): string | undefined {
  const { containerName, executablePath } = file;
  const withoutCaller: Writable<RecordedExec> = { containerName, executablePath, ...toFileFacts(file) };
  if (file.arguments !== undefined) withoutCaller.arguments = file.arguments;
  const objections = objectionsTo(file, applied);
  const failsOnlyConditions =
    objections.length > 0 && objections.every(({ reason }) => isConditionReason(reason));
  const faresWorse = (other: RecordedExec) =>
    objectionsTo(other, applied).some(({ reason }) => isConditionReason(reason)) &&
    severityOf(other, applied) > severityOf(file, applied);
  const dependsOnCaller =
    failsOnlyConditions || faresWorse(withoutCaller) || faresWorse({ ...withoutCaller, caller: RUNTIME });
  if (!dependsOnCaller) return undefined;
  const { caller } = toCallFacts(file);
  return `it is started by ${caller === undefined ? 'the application' : describeCaller(caller)}`;
}
