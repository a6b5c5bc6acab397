import { escapeArgument, type ExecutablePath } from '../paths/executable-path.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { isChanged, toFileFacts, type FileFacts } from '../resources/file-state.ts';
import { describeCaller, RUNTIME, type ExecCaller } from '../resources/exec-origin.ts';
import { MAX_STATUS_NODES } from '../resources/limits.ts';
import {
  comparesWithImage,
  hasConditions,
  isEnabled,
  SETTINGS,
  SWITCH_NAMES,
} from '../resources/rule-settings.ts';
import { isConditionReason, type ViolationRecord } from '../resources/violation.ts';
import type { NodeIssue } from '../resources/workload-policy-status.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { managerOf, selectAmong, type AppliedPolicy, type PolicySelection } from './applied-policies.ts';
import { isCanary, monitorWindowOf, readPolicyBinding, rulesOf } from './binding.ts';
import type { MatcherStep } from './matcher.ts';
import {
  asViolation,
  decideRecorded,
  toCallFacts,
  toRecordedCall,
  type RecordedCall,
  type RecordedExec,
} from './recorded-exec.ts';

/** An exec to explain, and its context. Without `fileState`, the pod's own violation of the path describes the file, and without `caller` and `command` also the call. */
export interface ExplainedExec extends FileFacts {
  readonly podName: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly isProductPod?: boolean;
  /** Undefined while the pod has no node. */
  readonly nodeName: string | undefined;
  /** Whether an agent is ready on that node; `unknown` without permission to check. */
  readonly agent: 'ready' | 'none' | 'unknown';
  readonly container: string;
  /** As a violation would show it. */
  readonly path: string;
  /** The path that the kernel sees if the image has the usual links, such as `/bin`. */
  readonly linkedPath?: string | undefined;
  readonly caller?: ExecCaller | undefined;
  readonly command?: readonly string[] | undefined;
  /** The volume that the pod's spec mounts at the path. */
  readonly volume?: { readonly isReadOnly: boolean } | undefined;
  /** Those of the pod's namespace. */
  readonly policies: readonly WorkloadPolicy[];
  readonly nowMs: number;
}

/**
 * `unrestricted`: not checked. `denied`, `reported`: a violation. `unenforced`: the same, but no agent is ready.
 * `unbound`: the named policy does not exist, so a new container does not start and a running one has no policy of its own.
 */
export type ExplainedOutcome = 'allowed' | 'unrestricted' | 'denied' | 'reported' | 'unenforced' | 'unbound';

const AGENT_ANSWERS = {
  ready: 'yes',
  none: 'no agent is ready there',
  unknown: 'not visible to you',
} as const satisfies Record<ExplainedExec['agent'], string>;

/** One step of the decision. Names and paths are the only tenant input in its texts. */
export interface ExplainedStep {
  readonly question: string;
  readonly answer: string;
}

export interface Explanation {
  readonly outcome: ExplainedOutcome;
  /** The exec passes only under this assumption about the file. */
  readonly assumption?: string;
  /** The exec passes only under this assumption about who starts it. */
  readonly callerAssumption?: string;
  readonly steps: readonly ExplainedStep[];
  /** The policies for which it is a violation, each with the exec as it was decided. */
  readonly objections: readonly { readonly policy: string; readonly exec: RecordedExec }[];
  /** Allowed paths with the same file name; the kernel may resolve the file to one of them. */
  readonly sameName: readonly ExecutablePath[];
  /** The name of the namespace's default, if that applies. */
  readonly namespaceDefault?: string;
  /** The node has not (yet) loaded a policy as it is now. */
  readonly nodeIssue?: NodeIssue;
}

/** What happens when a container of a pod starts an executable that the kernel resolves to a path, and why. */
export function explainExec(exec: ExplainedExec): Explanation {
  const { container, nodeName } = exec;
  const selection = selectAmong(exec, exec.policies);
  const { applied } = selection;
  const steps = [...bindingSteps(exec, selection)];
  const own = exec.fileState === undefined ? findOwnViolation(exec) : undefined;
  const file = { ...describeFile(exec, own?.record), ...describeCall(exec, own?.record) };
  const answers = applied.map((each, index) => {
    const { spec, metadata } = each.policy;
    const decided = own?.policy === each.policy ? asViolation(file) : file;
    const taken: MatcherStep[] = [];
    const decision = decideRecorded(spec, decided, taken);
    steps.push(...policySteps(exec, each, index), ...ruleSteps(exec, each.policy));
    const rules = rulesOf(spec, container)?.executables;
    if (rules !== undefined)
      steps.push(
        ...callerSteps(exec, rules, decided, own?.record),
        ...settingSteps(rules, taken, decided, own?.record),
      );
    steps.push(...modeSteps(each.policy, exec));
    const isDenied =
      decision.outcome === 'violation' && decision.action === 'protect' && each.mode === 'protect';
    const isCondition = decision.outcome === 'violation' && isConditionReason(decision.reason);
    return { policy: metadata.name, exec: decided, rules, outcome: decision.outcome, isDenied, isCondition };
  });
  const objecting = answers.filter(({ outcome }) => outcome === 'violation');
  const nodeIssue = applied
    .map(({ policy }) => issueOnNode(policy, nodeName))
    .find((issue) => issue !== undefined);
  const namespaceDefault = applied.find(({ role }) => role === 'default')?.policy.metadata.name;
  const name = file.executablePath.slice(file.executablePath.lastIndexOf('/'));
  const common = {
    steps,
    objections: objecting.map(({ policy, exec: decided }) => ({ policy, exec: decided })),
    sameName: (own === undefined ? objecting.filter(({ isCondition }) => !isCondition) : [])
      .flatMap(({ rules }) => rules?.allowed ?? [])
      .filter((listed) => listed !== file.executablePath && listed.endsWith(name)),
    ...(namespaceDefault !== undefined && { namespaceDefault }),
    ...(nodeIssue && { nodeIssue }),
  };
  if (objecting.length > 0) {
    if (nodeName !== undefined && exec.agent === 'none') return { outcome: 'unenforced', ...common };
    return { outcome: objecting.some(({ isDenied }) => isDenied) ? 'denied' : 'reported', ...common };
  }
  if (selection.unresolved !== undefined) return { outcome: 'unbound', ...common };
  if (!answers.some(({ outcome }) => outcome === 'allowed')) return { outcome: 'unrestricted', ...common };
  const assumption = findAssumption(exec, file, applied);
  const callerAssumption = exec.caller === undefined ? findCallerAssumption(file, applied) : undefined;
  return {
    outcome: 'allowed',
    ...(assumption !== undefined && { assumption }),
    ...(callerAssumption !== undefined && { callerAssumption }),
    ...common,
  };
}

/** The latest violation of this file in this container. One that states the file's state is preferred. */
function findOwnViolation({ policies, podName, container, path, linkedPath = path }: ExplainedExec) {
  const paths = new Set([path, linkedPath, path.replace(/^\/run\//, '/var/run/'), `${path} (deleted)`]);
  const rank = ({ fileState }: ViolationRecord): number => Number(fileState !== undefined);
  return policies
    .flatMap((policy) =>
      [
        ...(policy.status?.violations ?? []),
        ...(policy.status?.acknowledgedViolations ?? []).map(({ violation }) => violation),
      ].map((record) => ({ policy, record })),
    )
    .filter(
      ({ record }) =>
        record.podName === podName && record.containerName === container && paths.has(record.executablePath),
    )
    .sort(
      ({ record: one }, { record: other }) =>
        rank(other) - rank(one) ||
        Date.parse(other.lastObservedTimestamp) - Date.parse(one.lastObservedTimestamp),
    )[0];
}

function describeFile(exec: ExplainedExec, record: ViolationRecord | undefined): RecordedExec {
  const { container: containerName, path: executablePath, volume } = exec;
  const mounted: FileFacts = volume
    ? { fileState: 'Volume', ...(volume.isReadOnly && { readOnlyVolume: true }) }
    : {};
  if (record !== undefined) {
    const { reason, foreignRoot } = record;
    const facts = record.fileState === undefined ? mounted : toFileFacts(record);
    return {
      containerName,
      executablePath: record.executablePath,
      ...facts,
      // These two reasons describe the call, which may be another one.
      ...(reason && !(isConditionReason(reason) && isCallGiven(exec)) && { reason }),
      ...(foreignRoot && { foreignRoot }),
    };
  }
  const isMemfd = executablePath.startsWith('/memfd:');
  return {
    containerName,
    executablePath,
    ...toFileFacts(exec),
    ...mounted,
    ...(isMemfd && { reason: 'Memfd' }),
  };
}

function isCallGiven({ caller, command }: ExplainedExec): boolean {
  return caller !== undefined || command !== undefined;
}

function describeCall(exec: ExplainedExec, record: ViolationRecord | undefined): RecordedCall {
  const { caller, command } = exec;
  if (!isCallGiven(exec))
    return record === undefined || record.origin === 'snapshot' ? {} : toRecordedCall(record);
  return {
    ...(caller !== undefined && { caller }),
    ...(command !== undefined && { arguments: command.map(escapeArgument) }),
  };
}

function findCallerAssumption(file: RecordedExec, applied: readonly AppliedPolicy[]): string | undefined {
  const { containerName, executablePath, arguments: given } = file;
  const bare = { containerName, executablePath, ...toFileFacts(file), ...(given && { arguments: given }) };
  const isMet = (other: RecordedExec) =>
    applied
      .map(({ policy }) => decideRecorded(policy.spec, other))
      .every((each) => each.outcome !== 'violation' || !isConditionReason(each.reason));
  if (isMet(bare) && isMet({ ...bare, caller: RUNTIME })) return undefined;
  const { caller } = toCallFacts(file);
  return `it is started by ${caller === undefined ? 'a program of the container' : describeCaller(caller)}`;
}

function findAssumption(
  { linkedPath }: ExplainedExec,
  file: RecordedExec,
  applied: readonly AppliedPolicy[],
): string | undefined {
  const reasons = (other: RecordedExec) =>
    applied
      .map(({ policy }) => decideRecorded(policy.spec, other))
      .flatMap((each) => (each.outcome === 'violation' ? [each.reason] : []));
  if (linkedPath !== undefined && reasons({ ...file, executablePath: linkedPath }).includes('Denied'))
    return `it is not a link to ${linkedPath}`;
  const isAssumed = file.fileState === undefined && reasons({ ...file, fileState: 'Modified' }).length > 0;
  return isAssumed ? 'it is an unchanged file of the image' : undefined;
}

function* bindingSteps(exec: ExplainedExec, selection: PolicySelection): Generator<ExplainedStep> {
  const { podName, container } = exec;
  if (selection.isExempt) {
    yield { question: `Is pod ${podName} part of Runtime Enforcer?`, answer: 'yes: it is never bound' };
    return;
  }
  const question = `Does pod ${podName} name a policy in its label?`;
  const binding = readPolicyBinding(exec.labels);
  const isFree = selection.applied.length === 0;
  if (binding.kind === 'unlabelled')
    yield { question, answer: isFree ? 'no: nothing is checked, and what starts is learned' : 'no' };
  if (binding.kind === 'empty')
    yield { question, answer: isFree ? 'the label is empty: nothing is checked' : 'no' };
  if (binding.kind === 'invalid')
    yield { question, answer: `yes, but no policy can have that name: ${binding.message}` };
  if (binding.kind !== 'policy') return;
  const { policyName } = binding;
  const named = exec.policies.find(({ metadata }) => metadata.name === policyName);
  const role = selection.applied.find(({ policy }) => policy === named)?.role;
  if (named !== undefined && role !== 'named' && !isFree) {
    yield {
      question,
      answer: `yes: ${policyName}, which ${role ? 'applies anyway' : `has no rules for ${container}`}`,
    };
    return;
  }
  yield { question, answer: `yes: ${policyName}` };
  const missing = 'no: new containers do not start; running ones are not checked by it until it exists';
  yield {
    question: `Does WorkloadPolicy ${policyName} exist?`,
    answer: named ? `yes, in mode ${named.spec.mode}` : missing,
  };
  if (named !== undefined && isFree) yield* ruleSteps(exec, named);
}

const ROLE_QUESTIONS = {
  default: 'Does the namespace have a default policy?',
  namespace: 'Does a policy apply to all pods of the namespace?',
  cluster: 'Does a cluster policy select the namespace?',
};

function* policySteps(
  { nodeName, agent }: ExplainedExec,
  { role, policy }: AppliedPolicy,
  index: number,
): Generator<ExplainedStep> {
  if (role !== 'named') {
    const manager = role === 'cluster' ? `${managerOf(policy) ?? ''}, as WorkloadPolicy ` : '';
    yield {
      question: ROLE_QUESTIONS[role],
      answer: `yes: ${manager}${policy.metadata.name}, in mode ${policy.spec.mode}`,
    };
  }
  if (nodeName === undefined) return;
  if (index === 0) yield { question: `Does an agent run on node ${nodeName}?`, answer: AGENT_ANSWERS[agent] };
  if (policy.status === undefined) return;
  const issue = issueOnNode(policy, nodeName);
  const unnamed = omitsNodes(policy) ? 'not known: too many nodes have an issue' : 'no issue is reported';
  const answer = issue === undefined ? unnamed : `${issue.code}: ${issue.message ?? 'no message'}`;
  yield { question: `Has node ${nodeName} loaded it?`, answer };
}

function* ruleSteps({ container }: ExplainedExec, { spec }: WorkloadPolicy): Generator<ExplainedStep> {
  const question = `Does the policy name container ${container}?`;
  const rules = rulesOf(spec, container)?.executables;
  if (rules === undefined) {
    const effect =
      spec.unlistedContainers === 'allow' ? 'nothing is checked in it' : 'nothing may start in it';
    yield { question, answer: `no, and unlistedContainers is ${spec.unlistedContainers}: ${effect}` };
    return;
  }
  const entry = spec.rulesByContainer.get(container);
  const named = entry?.extendsDefault === true ? 'yes, in addition to its defaultRules' : 'yes';
  yield {
    question,
    answer: `${entry ? named : 'no, so its defaultRules apply'}, with ${rules.allowed.length} allowed paths`,
  };
}

function* callerSteps(
  exec: ExplainedExec,
  rules: ExecutableRules,
  file: RecordedExec,
  record: ViolationRecord | undefined,
): Generator<ExplainedStep> {
  if (!hasConditions(rules) || (file.loadedAs ?? 'Program') !== 'Program') return;
  const { caller } = toCallFacts(file);
  const source = isCallGiven(exec) || record === undefined ? '' : `, as violation ${record.id} shows`;
  const answer =
    caller === undefined
      ? 'assumed to be a program that is not in allowedInScripts; --caller names another'
      : describeCaller(caller) + source;
  yield { question: 'Who starts it?', answer };
}

function* settingSteps(
  rules: ExecutableRules,
  taken: readonly MatcherStep[],
  file: RecordedExec,
  record: ViolationRecord | undefined,
): Generator<ExplainedStep> {
  const { fileState, loadedAs = 'Program', executablePath } = file;
  if (loadedAs !== 'Program')
    yield { question: 'How was it loaded?', answer: `as ${loadedAs.toLowerCase()}` };
  if (SWITCH_NAMES.some((name) => comparesWithImage(name) && isEnabled(rules, name))) {
    const source = record?.fileState === undefined ? '' : `, as violation ${record.id} shows`;
    const volume = `no: it is on a ${file.readOnlyVolume === true ? 'read-only ' : ''}volume`;
    const known = isChanged(fileState)
      ? `no: its state is ${fileState ?? ''}`
      : fileState === 'Volume'
        ? volume
        : 'yes';
    const answer = fileState === undefined ? 'assumed to be; --changed shows the other case' : known + source;
    yield { question: 'Is it an unchanged file of the image?', answer };
  }
  for (const { setting, holds, pattern, isOfCaller } of taken) {
    // An absent setting is worth a step only where the file is a special case.
    const isRoutine = setting === 'imageFiles' || !('on' in SETTINGS[setting]);
    if (rules[setting] === undefined && isRoutine && setting !== 'allowedCommands') continue;
    const isUnknown = setting === 'allowedCommands' && file.arguments === undefined;
    const no = isUnknown ? 'assumed not to be; give the command after --' : 'no';
    const answer = pattern === undefined ? (holds ? 'yes' : no) : `yes: ${pattern}`;
    const subject = isOfCaller
      ? `the caller${file.callerChanged === true ? ' unchanged and' : ''}`
      : executablePath;
    yield { question: SETTINGS[setting].question.replace('PATH', () => subject), answer };
  }
}

function* modeSteps(
  { spec }: WorkloadPolicy,
  { container, labels, nowMs }: ExplainedExec,
): Generator<ExplainedStep> {
  const ownMode = rulesOf(spec, container)?.mode;
  if (ownMode !== undefined)
    yield { question: 'Does the container have its own mode?', answer: `yes: ${ownMode}` };
  if (!isCanary(labels)) return;
  const question = "Does the pod's label for monitor mode apply?";
  const until = monitorWindowOf(spec);
  if (until === undefined) yield { question, answer: 'no: the policy does not set allowPodMonitorUntil' };
  else
    yield {
      question,
      answer: nowMs < Date.parse(until) ? `yes, until ${until}` : `no: it ended at ${until}`,
    };
}

/** The issue that a policy's status reports for a node, if any. */
export function issueOnNode(policy: WorkloadPolicy, nodeName: string | undefined): NodeIssue | undefined {
  if (nodeName === undefined) return undefined;
  return (
    policy.status?.nodesWithIssues.get(nodeName) ??
    policy.status?.nodesTransitioning.find((node) => node.nodeName === nodeName)
  );
}

/** Whether more nodes have an issue than the status can name. Then a node that it omits may have one too. */
export function omitsNodes({ status }: WorkloadPolicy): boolean {
  return Math.max(status?.failedNodes ?? 0, status?.transitioningNodes ?? 0) >= MAX_STATUS_NODES;
}
