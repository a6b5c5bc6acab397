// The steps that `explain -o wide` prints below its answer. They are questions and answers that show which policies
// apply to an exec, and which of their rules decide it.
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { describeCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { INIT_FILE_WORDS, isChanged } from '@runtime-enforcer/api/resources/file-state';
import {
  comparesWithImage,
  hasConditions,
  isEnabled,
  SETTINGS,
  SWITCH_NAMES,
} from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  managerOf,
  type AppliedPolicy,
  type PolicySelection,
} from '@runtime-enforcer/api/policy/applied-policies';
import { isCanary, monitorWindowOf, readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import type { ExecQuery, KnownFile } from './known-file.ts';
import type { MatcherStep } from '@runtime-enforcer/api/policy/matcher';
import {
  decideRecorded,
  isHiddenByRedaction,
  toCallFacts,
  type RecordedExec,
} from '@runtime-enforcer/api/policy/recorded-exec';
import { describeShellMismatch } from './shell-mismatch.ts';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { resolveRules, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';

/**
 * One question and its answer in the output of `explain`. The strings can contain text that a tenant chose, such as
 * names, paths and shell commands.
 */
export interface ExplainedStep {
  readonly question: string;
  readonly answer: string;
}

/**
 * Yields the questions and answers with which `explain` shows how the policies decide on an exec. If the exec violates
 * some policies, only their rules are explained. For the other policies, the steps say only why the policy applies,
 * which of its exceptions apply, and that it allows the exec.
 */
export function* explainSteps(
  exec: ExecQuery,
  selection: PolicySelection,
  known: KnownFile,
): Generator<ExplainedStep> {
  const decided = selection.applied.map((applied) => {
    const taken: MatcherStep[] = [];
    const decision = decideRecorded(applied.rules, known.file, taken);
    return { applied, taken, reason: decision.outcome === 'violation' ? decision.reason : undefined };
  });
  const objecting = decided.filter(({ reason }) => reason !== undefined);
  const deciding = objecting.length > 0 ? objecting : decided;
  yield* bindingSteps(exec, selection);
  yield* imageSteps(exec, selection);
  for (const each of decided) {
    const { applied, taken } = each;
    const { policy, rules } = applied;
    yield* policySteps(applied);
    yield* rules.exceptions.map(toExceptionStep);
    if (!deciding.includes(each)) {
      yield { question: `Does policy ${policy.metadata.name} allow it?`, answer: 'yes' };
      continue;
    }
    const { executables } = rules;
    yield* ruleSteps(policy, rules);
    if (executables !== undefined) {
      yield* callerSteps(executables, known);
      yield* fileSteps(executables, known);
      yield* settingSteps(executables, taken, known.file);
    }
    yield* modeSteps(applied, exec);
  }
}

function* imageSteps(
  { image, otherImage }: ExecQuery,
  { applied }: PolicySelection,
): Generator<ExplainedStep> {
  if (image === undefined || otherImage === undefined) return;
  const exceptions = applied.flatMap(({ policy }) => policy.spec.exceptions ?? []);
  if (exceptions.every((each) => each.image === undefined)) return;
  yield {
    question: 'Which name of the image counts for exceptions?',
    answer: `${image}, as in the pod's spec; the name in its status, ${otherImage}, differs`,
  };
}

function toExceptionStep(exception: PolicyException): ExplainedStep {
  return { question: 'Does an exception apply?', answer: `yes: ${describeException(exception)}` };
}

function describeSource(record: ViolationRecord | undefined): string {
  return record === undefined ? '' : `, as violation ${record.id} shows`;
}

function* bindingSteps(exec: ExecQuery, selection: PolicySelection): Generator<ExplainedStep> {
  const { podName, container } = exec;
  if (selection.isExempt) {
    yield {
      question: `Is pod ${podName} part of Runtime Enforcer?`,
      answer: 'yes, so no policy applies to it',
    };
    return;
  }
  const question = `Does pod ${podName} name a policy in its label?`;
  const binding = readPolicyBinding(exec.labels);
  const hasNoPolicy = selection.applied.length === 0;
  if (binding.kind === 'unlabelled')
    yield { question, answer: hasNoPolicy ? 'no: nothing is checked in this container' : 'no' };
  if (binding.kind === 'empty')
    yield { question, answer: hasNoPolicy ? 'the label is empty: nothing is checked' : 'no' };
  if (binding.kind === 'invalid')
    yield { question, answer: `yes, but no policy can have that name: ${binding.message}` };
  if (binding.kind !== 'policy') return;
  const { policyName } = binding;
  const named = exec.policies.find(({ metadata }) => metadata.name === policyName);
  if (named === undefined) {
    yield { question, answer: `yes: ${policyName}` };
    yield {
      question: `Does WorkloadPolicy ${policyName} exist?`,
      answer:
        'no: until the policy exists, new containers do not start, and the policy does not check running containers',
    };
    return;
  }
  const role = selection.applied.find(({ policy }) => policy === named)?.role;
  if (role !== 'named' && !hasNoPolicy) {
    const effect = role === undefined ? `has no rules for ${container}` : 'applies anyway';
    yield { question, answer: `yes: ${policyName}, which ${effect}` };
    return;
  }
  yield { question, answer: `yes: ${policyName}, in mode ${named.spec.mode}` };
  if (hasNoPolicy) yield* ruleSteps(named, resolveRules(named.spec, exec, exec.nowMs));
}

const ROLE_QUESTIONS = {
  default: 'Does the namespace have a default policy?',
  namespace: 'Does a policy apply to all pods of the namespace?',
  cluster: 'Does a cluster policy select the namespace?',
  trial: 'Does the cluster policy have rules on trial?',
};

function* policySteps({ role, policy }: AppliedPolicy): Generator<ExplainedStep> {
  if (role === 'named') return;
  const { name } = policy.metadata;
  const which =
    role === 'cluster' || role === 'trial' ? `${managerOf(policy) ?? ''}, through its copy ${name}` : name;
  yield { question: ROLE_QUESTIONS[role], answer: `yes: ${which}, in mode ${policy.spec.mode}` };
}

function* ruleSteps(
  { spec }: WorkloadPolicy,
  { container, executables: rules }: EffectiveRules,
): Generator<ExplainedStep> {
  const question = `Does the policy name container ${container}?`;
  if (rules === undefined) {
    const effect =
      spec.unlistedContainers === 'allow' ? 'nothing is checked in it' : 'nothing may start in it';
    yield { question, answer: `no, and unlistedContainers is ${spec.unlistedContainers}: ${effect}` };
    return;
  }
  const entry = spec.rulesByContainer.get(container);
  let source = 'yes';
  if (entry === undefined) source = 'no, so its defaultRules apply';
  else if (entry.extendsDefault === true) source = 'yes, in addition to its defaultRules';
  const paths = rules.allowed.length === 1 ? 'path' : 'paths';
  yield { question, answer: `${source}, with ${rules.allowed.length} allowed ${paths}` };
}

function* callerSteps(rules: ExecutableRules, { file, callRecord }: KnownFile): Generator<ExplainedStep> {
  if (!hasConditions(rules) || (file.loadedAs ?? 'Program') !== 'Program') return;
  const question = 'Who starts it?';
  const { caller } = toCallFacts(file);
  if (caller !== undefined) {
    yield { question, answer: describeCaller(caller) + describeSource(callRecord) };
    return;
  }
  const assumed = isEnabled(rules, 'shells')
    ? 'the application'
    : 'a program that is not in allowedInScripts';
  yield { question, answer: `assumed to be ${assumed}; use --caller to ask about another caller` };
}

function* fileSteps(rules: ExecutableRules, known: KnownFile): Generator<ExplainedStep> {
  const { loadedAs = 'Program' } = known.file;
  if (loadedAs !== 'Program')
    yield { question: 'How was it loaded?', answer: `as ${loadedAs.toLowerCase()}` };
  if (SWITCH_NAMES.some((name) => comparesWithImage(name) && isEnabled(rules, name)))
    yield { question: 'Is it an unchanged file of the image?', answer: describeFileState(known) };
}

function describeFileState({ file, stateRecord }: KnownFile): string {
  const { fileState, readOnlyVolume, initFile } = file;
  if (fileState === undefined) return 'assumed to be; add --changed to ask about a changed file';
  const source = describeSource(stateRecord);
  if (isChanged(fileState)) return `no: its state is ${fileState}${source}`;
  if (fileState !== 'Volume') return `yes${source}`;
  const place = `no: it is on a ${readOnlyVolume === true ? 'read-only ' : ''}volume`;
  if (initFile === undefined) return place + source;
  return `${place}, ${INIT_FILE_WORDS[initFile]}${source || ', as is assumed'}`;
}

function* settingSteps(
  rules: ExecutableRules,
  taken: readonly MatcherStep[],
  file: RecordedExec,
): Generator<ExplainedStep> {
  const caller = file.callerChanged === true ? 'the caller unchanged and' : 'the caller';
  const steps = taken.filter((step) => isWorthAStep(step, rules));
  for (const step of steps) {
    const { setting, isOfCaller } = step;
    const subject = isOfCaller ? caller : file.executablePath;
    const question = SETTINGS[setting].question.replace('PATH', () => subject);
    yield { question, answer: answerOf(step, rules, file) };
  }
}

function answerOf(
  { setting, holds, pattern }: MatcherStep,
  rules: ExecutableRules,
  file: RecordedExec,
): string {
  if (pattern !== undefined) return `yes: ${pattern}`;
  if (holds) return 'yes';
  const isCommandUnknown = file.arguments === undefined || isHiddenByRedaction(rules, file);
  if (setting === 'allowedShellCommands') {
    if (isCommandUnknown) return 'assumed not to; give the command after --';
    return `no: ${describeShellMismatch(rules, file) ?? 'the entries are too large for the kernel'}`;
  }
  const isUnknown = setting === 'allowedCommands' && isCommandUnknown;
  return isUnknown ? 'assumed not to be; give the command after --' : 'no';
}

/**
 * Whether `explain` prints a line about a field of the policy that was consulted for an exec. A field that the policy
 * sets is always shown. An on/off field is shown even if the policy omits it, because such a field is consulted only
 * when it matters for the exec. That is not true of `imageFiles`, which is consulted for every ordinary program, so an
 * omitted `imageFiles` is not shown.
 */
function isWorthAStep({ setting, isOfCaller }: MatcherStep, rules: ExecutableRules): boolean {
  if (rules[setting] !== undefined || setting === 'allowedCommands' || isOfCaller === true) return true;
  return setting !== 'imageFiles' && 'on' in SETTINGS[setting];
}

function* modeSteps(
  { policy: { spec }, rules }: AppliedPolicy,
  { labels, nowMs }: ExecQuery,
): Generator<ExplainedStep> {
  const { ownMode, exceptions } = rules;
  // Show the container's own mode only if no exception sets a mode. An exception's mode overrules the container's mode,
  // and `explain` already shows it on the line about that exception.
  if (ownMode !== undefined && exceptions.every(({ mode }) => mode === undefined))
    yield { question: 'Does the container have its own mode?', answer: `yes: ${ownMode}` };
  if (!isCanary(labels)) return;
  const question = "Does the pod's label for monitor mode apply?";
  const until = monitorWindowOf(spec);
  if (spec.binding.allPods === true)
    yield { question, answer: 'no: no label of a pod can weaken a policy for all pods' };
  else if (until === undefined)
    yield { question, answer: 'no: the policy does not set allowPodMonitorUntil' };
  else
    yield {
      question,
      answer: nowMs < Date.parse(until) ? `yes, until ${until}` : `no: it ended at ${until}`,
    };
}
