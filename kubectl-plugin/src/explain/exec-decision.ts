// Computes the answer of `explain`: whether an exec would run in a pod, and how certain that is.
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { describeCaller, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { type FileFacts, toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { isConditionReason, type ViolationReason } from '@runtime-enforcer/api/resources/violation';
import type { NodeIssue } from '@runtime-enforcer/api/resources/workload-policy-status';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  findEnforcementProblem,
  findExclusionProblem,
  findFormerProblem,
  issueOnNode,
  mayHaveApplied,
  type EnforcementProblem,
} from '@runtime-enforcer/api/status/nodes/confirmation';
import {
  selectAmong,
  type AppliedPolicy,
  type PolicySelection,
} from '@runtime-enforcer/api/policy/applied-policies';
import { explainSteps, type ExplainedStep } from './exec-steps.ts';
import { findKnownFile, type ExecQuery, type KnownFile } from './known-file.ts';
import { followLink, type Link, recordsOf } from '../evidence/links.ts';
import {
  toCallFacts,
  type RecordedExec,
  decideRecordedUnderAll,
  isHiddenByRedaction,
} from '@runtime-enforcer/api/policy/recorded-exec';
import { provisionalWorkload } from '@runtime-enforcer/api/resources/pod-workload';
import { subjectOf, type ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { JointDecision } from '@runtime-enforcer/api/policy/matcher';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { findOverlayDoubt } from '@runtime-enforcer/api/status/workloads/workload-state';

export interface ExecDecision {
  /** What the node's kernel would do with the exec, or `notConfirmed` if that is not known. */
  readonly answer: 'runs' | 'denied' | 'notConfirmed';
  /** What the current policies say about the exec, whether or not the node enforces them. */
  readonly byPolicy: 'runs' | 'denied';
  /** The reason why `answer` may differ from `byPolicy`, or an empty string. */
  readonly note: string;
  /**
   * The assumptions about the path, the file, the caller and redacted arguments on which the answer depends, each as a
   * clause. The list is empty if the node is known to deny nothing in the container, for example because of `agent
   * override`. The fields `assumption` and `callerAssumption` can be set even then.
   */
  readonly assumptions: readonly string[];
  /**
   * What happens to the exec, in more detail:
   * - `allowed`: the policies allow it.
   * - `unrestricted`: no policy checks it.
   * - `denied`, `reported`: it is a violation, which is denied or only reported.
   * - `unenforced`: it would be a violation, but the node does not check the container.
   * - `unbound`: the policy that the pod names does not exist, so a new container does not start. In a running
   *   container, other policies may still check the exec, but none of them treats it as a violation.
   */
  readonly outcome: 'allowed' | 'unrestricted' | 'denied' | 'reported' | 'unenforced' | 'unbound';
  /** The path that was compared with the rules, after following the known symbolic links. */
  readonly resolvedPath: string;
  /** The entry of `assumptions` that concerns the file's state, such as "it is an unchanged file of the image". */
  readonly assumption?: string | undefined;
  /**
   * What the answer assumes about the program that makes the exec. The same text is also in `assumptions`, unless that
   * list is empty. This field is set only if the exec is not a violation.
   */
  readonly callerAssumption?: string | undefined;
  readonly steps: readonly ExplainedStep[];
  /**
   * The allowed paths that end in the same file name as the exec's path. The exec's path may be a symbolic link to one
   * of them, as `/bin/ls` often is to `/usr/bin/ls`.
   */
  readonly sameName: readonly ExecutablePath[];
  /**
   * The name of the policy with `binding.namespaceDefault`, if that policy applies to the container. Such a policy
   * covers the pods that name no policy in their label, and the containers that a named policy leaves unrestricted.
   */
  readonly namespaceDefault?: string | undefined;
  /** The issue that a policy's status lists for the pod's node, for example that the policy is not loaded yet. */
  readonly nodeIssue?: NodeIssue | undefined;
  /** The facts from which the answer was derived. */
  readonly basis: KnownFile & {
    readonly link: Link;
    /** The container's name, workload and image, by which exceptions are matched. */
    readonly subject: ExceptionSubject;
    readonly enforcementProblem: EnforcementProblem | undefined;
    /** The policies that the exec violates. */
    readonly objecting: readonly WorkloadPolicy[];
  };
}

/**
 * Decides whether an exec would run in a pod. It considers the policies, whether the node has confirmed them, an
 * `agent override` on the node, and what violations show about the file.
 */
export function decideExec(exec: ExecQuery): ExecDecision {
  const subject = toSubject(exec);
  const selection = selectAmong(subject, exec.policies);
  const { applied } = selection;
  const link = followLink(exec.path, exec.policies, exec);
  const known = findKnownFile(exec, link.target ?? findListedTarget(link, applied) ?? exec.path);
  const { file } = known;
  const objections = objectionsTo(file, applied);
  const byPolicy = severityOf(file, applied) === DENIED ? 'denied' : 'runs';

  // Leave out trials when checking that the node has loaded the policies. A trial never denies an exec, so it cannot
  // change the answer.
  const enforced = applied.filter(({ role }) => role !== 'trial').map(({ policy }) => policy);
  const former = byPolicy === 'denied' ? [] : exec.policies.filter(mayHaveApplied);
  const enforcement = { ...exec, subjects: [subject], former };
  const enforcementProblem = selection.isExempt
    ? undefined
    : (findExclusionProblem(enforcement, exec.policies) ??
      findEnforcementProblem(enforcement, enforced) ??
      findFormerProblem(enforcement) ??
      (byPolicy === 'denied' ? findOverlayDoubt(exec, applied) : undefined));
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
  const ifEnforced = enforcementProblem === undefined ? byPolicy : 'notConfirmed';
  const answer = nodeEffect === 'enforces' ? ifEnforced : 'runs';
  const laterRun = answer === 'denied' ? describeLaterInitRun(known, exec, applied) : undefined;
  return {
    answer: laterRun === undefined ? answer : 'notConfirmed',
    byPolicy,
    note: exec.unchecked ?? enforcementProblem?.note ?? laterRun ?? '',
    assumptions: nodeEffect === 'enforces' ? assumptions.filter((each) => each !== undefined) : [],
    outcome: outcomeOf(file, selection, nodeEffect),
    resolvedPath: file.executablePath,
    assumption: fileAssumption,
    callerAssumption: objections.length > 0 ? undefined : callerAssumption,
    steps: [...explainSteps(subject, selection, known)],
    sameName: findSameName(known, link, objections),
    namespaceDefault: applied.find(({ role }) => role === 'default')?.policy.metadata.name,
    nodeIssue: enforced.map((policy) => issueOnNode(policy, exec.node?.name)).find(Boolean),
    basis: { ...known, link, subject, enforcementProblem, objecting: objections.map(({ policy }) => policy) },
  };
}

/**
 * Returns the exec with its workload and image filled in. If the pod has been deleted, the workload and the image are
 * taken from one of the pod's violations.
 */
function toSubject(exec: ExecQuery) {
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

function nodeEffectOf({ unchecked }: ExecQuery, problem: EnforcementProblem | undefined): NodeEffect {
  const kind = problem?.kind;
  if (unchecked !== undefined || kind === 'overrideOff' || kind === 'unsupported') return 'checksNothing';
  return kind === 'overrideMonitor' ? 'onlyReports' : 'enforces';
}

/**
 * Returns the allowed paths that end in the same file name as a path that is not allowed. For example, `/bin/ls` may be
 * a symbolic link to the allowed `/usr/bin/ls`. Returns an empty list if a violation has already shown which file the
 * path refers to.
 */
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
  unbound: 'is not checked by the policy that the pod names, because that policy does not exist',
  denied: 'does not start, and is reported as a violation',
  reported: 'is only reported as a violation',
  unenforced: 'is not checked',
} as const satisfies Record<ExecDecision['outcome'], string>;

/**
 * Returns the sentence that tells the user whether an exec would run: "Runs", "Denied" or "Not confirmed", followed by
 * the reason. The sentence contains paths that a tenant chose, so escape it before you print it.
 */
export function describeAnswer(verdict: ExecDecision): string {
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

/** A policy that the exec violates, with the reason. */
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

function outcomeOf(
  file: RecordedExec,
  selection: PolicySelection,
  nodeEffect: NodeEffect,
): ExecDecision['outcome'] {
  const { decision } = decideFile(file, selection.applied);
  if (decision.outcome === 'violation') {
    if (nodeEffect === 'checksNothing') return 'unenforced';
    return decision.action === 'protect' && nodeEffect === 'enforces' ? 'denied' : 'reported';
  }
  if (selection.unresolved !== undefined) return 'unbound';
  return decision.outcome === 'allowed' ? 'allowed' : 'unrestricted';
}

/**
 * Guesses where a symbolic link leads in this image, such as `/usr/bin/dash` for `/bin/sh`. It returns the first
 * possible target that a policy lists. That is a good guess, because learning records paths with their links resolved.
 */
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
  { path }: ExecQuery,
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

/**
 * Returns what the answer of `explain` assumes about the file's state, such as "it is an unchanged file of the image".
 * Returns undefined if the state makes no difference to the answer, and normally also for a file that has drifted or is
 * on a volume that no init container fills. Other states are only assumptions even if a violation recorded them,
 * because the file may have changed since, and a new pod has new volumes.
 */
function findFileAssumption(
  { file, stateRecord }: KnownFile,
  { volume }: ExecQuery,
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

/**
 * Returns a warning if a file on an `emptyDir` was denied, and the pod's init containers have run again since then. If
 * they touched the file, the kernel now treats it as written by an init container. A policy with `initFiles: Allow` may
 * then let the file run.
 */
function describeLaterInitRun(
  { file, stateRecord }: KnownFile,
  { volume, podName }: ExecQuery,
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
