import {
  readPolicyBinding,
  containerMode,
  isCanary,
  isBoundByDefault,
  monitorWindowOf,
  rulesOf,
} from './binding.ts';
import type { ExecutableRules } from '../resources/container-rules.ts';
import { comparesWithImage, SETTINGS, SWITCH_NAMES, isEnabled } from '../resources/rule-settings.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { isChanged, toFileFacts, type FileState } from '../resources/file-state.ts';
import { decide, toAttempt, type MatcherStep } from './matcher.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import type { NodeIssue } from '../resources/workload-policy-status.ts';

/** An exec to explain, and its context. */
export interface ExplainedExec {
  readonly podName: string;
  readonly labels: ReadonlyMap<string, string>;
  /** Undefined while the pod has no node. */
  readonly nodeName: string | undefined;
  /** Whether an agent is ready on that node; `unknown` without permission to check. */
  readonly agent: 'ready' | 'none' | 'unknown';
  readonly container: string;
  readonly path: ExecutablePath;
  /** The policy that the pod's label names; ignored if it names none. */
  readonly policy: WorkloadPolicy | 'missing';
  readonly namespaceDefault?: WorkloadPolicy | undefined;
  /** Absent: `Image`. */
  readonly fileState?: FileState;
  readonly nowMs: number;
}

/**
 * `unrestricted`: not checked. `denied`, `reported`: not on the allow-list. `unenforced`: the same, but no agent is ready.
 * `unbound`: the policy does not exist, so a new container does not start and a running one is not checked.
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
  readonly steps: readonly ExplainedStep[];
  /** Allowed paths with the same file name; the kernel may resolve the file to one of them. */
  readonly sameName: readonly ExecutablePath[];
  /** The name of the namespace's default, if that decides. */
  readonly namespaceDefault?: string;
  /** The node has not (yet) loaded the policy as it is now. */
  readonly nodeIssue?: NodeIssue;
}

/** What happens when a container of a pod starts an executable that the kernel resolves to a path, and why. */
export function explainExec(exec: ExplainedExec): Explanation {
  const { podName, container, policy, namespaceDefault } = exec;
  const steps: ExplainedStep[] = [];
  const binding = readPolicyBinding(exec.labels);
  const asked = `Does pod ${podName} name a policy in its label?`;
  if (
    namespaceDefault &&
    isBoundByDefault(exec, policy === 'missing' ? undefined : policy.spec, namespaceDefault.spec)
  ) {
    const { metadata, spec } = namespaceDefault;
    steps.push(
      {
        question: asked,
        answer:
          binding.kind === 'policy'
            ? `yes: ${binding.policyName}, which has no rules for ${container}`
            : 'no',
      },
      {
        question: 'Does the namespace have a default policy?',
        answer: `yes: ${metadata.name}, in mode ${spec.mode}`,
      },
    );
    return { ...explainPolicy(exec, namespaceDefault, steps), namespaceDefault: metadata.name };
  }
  switch (binding.kind) {
    case 'unlabelled':
      steps.push({ question: asked, answer: 'no: nothing is checked, and what starts is learned' });
      return { outcome: 'unrestricted', steps, sameName: [] };
    case 'empty':
      steps.push({ question: asked, answer: 'the label is empty: nothing is checked' });
      return { outcome: 'unrestricted', steps, sameName: [] };
    case 'invalid':
      steps.push({ question: asked, answer: `yes, but no policy can have that name: ${binding.message}` });
      return { outcome: 'unbound', steps, sameName: [] };
    case 'policy':
      steps.push({ question: asked, answer: `yes: ${binding.policyName}` });
  }
  const exists = `Does WorkloadPolicy ${binding.policyName} exist?`;
  if (policy === 'missing') {
    steps.push({
      question: exists,
      answer: 'no: new containers do not start; running ones are not checked until it exists',
    });
    return { outcome: 'unbound', steps, sameName: [] };
  }
  steps.push({ question: exists, answer: `yes, in mode ${policy.spec.mode}` });
  return explainPolicy(exec, policy, steps);
}

/** Continues `steps` with the policy that decides. */
function explainPolicy(exec: ExplainedExec, policy: WorkloadPolicy, steps: ExplainedStep[]): Explanation {
  const { nodeName, agent, container, path } = exec;
  const nodeIssue = issueOnNode(policy, nodeName);
  if (nodeName !== undefined) {
    steps.push({ question: `Does an agent run on node ${nodeName}?`, answer: AGENT_ANSWERS[agent] });
  }
  if (nodeName !== undefined && policy.status !== undefined) {
    const question = `Has node ${nodeName} loaded it?`;
    if (nodeIssue === undefined) steps.push({ question, answer: 'no issue is reported' });
    else steps.push({ question, answer: `${nodeIssue.code}: ${nodeIssue.message ?? 'no message'}` });
  }

  const rules = rulesOf(policy.spec, container)?.executables;
  const named = `Does the policy name container ${container}?`;
  const { unlistedContainers } = policy.spec;
  if (rules === undefined) {
    const answer =
      unlistedContainers === 'allow'
        ? 'no, and unlistedContainers is allow: nothing is checked in it'
        : 'no, and unlistedContainers is deny: nothing may start in it';
    steps.push({ question: named, answer });
  } else {
    const source = policy.spec.rulesByContainer.has(container) ? 'yes' : 'no, so its defaultRules apply';
    steps.push({ question: named, answer: `${source}, with ${rules.allowed.length} allowed paths` });
  }
  const taken: MatcherStep[] = [];
  const decision = decide(policy.spec, toAttempt(container, path, toFileFacts(exec)), undefined, taken);
  if (rules !== undefined) steps.push(...settingSteps(rules, taken, exec));
  steps.push(...modeSteps(policy, exec));
  const common = { steps, ...(nodeIssue && { nodeIssue }) };
  if (decision.outcome !== 'violation') {
    const outcome = decision.outcome === 'allowed' ? 'allowed' : 'unrestricted';
    return { outcome, sameName: [], ...common };
  }
  const name = path.slice(path.lastIndexOf('/'));
  const isUnenforced = nodeName !== undefined && agent === 'none';
  return {
    outcome: isUnenforced
      ? 'unenforced'
      : containerMode(policy.spec, container, exec) === 'protect'
        ? 'denied'
        : 'reported',
    sameName: rules?.allowed.filter((listed) => listed !== path && listed.endsWith(name)) ?? [],
    ...common,
  };
}

function* settingSteps(
  rules: ExecutableRules,
  taken: readonly MatcherStep[],
  { fileState, path }: ExplainedExec,
): Generator<ExplainedStep> {
  if (SWITCH_NAMES.some((name) => comparesWithImage(name) && isEnabled(rules, name))) {
    const changed = isChanged(fileState) ? 'no' : 'assumed to be; --changed shows the other case';
    const answer = fileState === 'Volume' ? 'no: it is on a volume' : changed;
    yield { question: 'Is it an unchanged file of the image?', answer };
  }
  for (const { setting, holds, pattern } of taken) {
    if (rules[setting] === undefined && !holds) continue;
    const answer = pattern === undefined ? (holds ? 'yes' : 'no') : `yes: ${pattern}`;
    yield { question: SETTINGS[setting].question.replace('PATH', () => path), answer };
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
