// `policy protect --workload` and `policy protect --image` only remove one exception. This file builds the error that
// something else still keeps the containers in monitor mode, such as the mode of the whole policy.
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { OTHER_CONTAINERS, writtenRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { resolveRules, type RuleSubject } from '@runtime-enforcer/api/policy/effective-rules';
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { inOrderOfClusterPolicy } from '@runtime-enforcer/api/policy/exceptions/exception-ends';
import {
  describeScope,
  type ExceptionScope,
  exceptionsFor,
} from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isClusterPause } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreApiError } from '@runtime-enforcer/kube/api-error';
import { type Command, plugin } from '../../base/command.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { describeEnd } from '../../base/duration.ts';
import { indentLine, type Message } from '../../base/line.ts';
import { anyPolicyOf } from '../../cluster/objects.ts';
import { joinEqualParagraphs } from '../../output/paragraphs.ts';
import { fetchCheckedContainers, findCovered } from '../../model/exception-coverage.ts';
import { readOrigins } from '../../model/namespace-reader.ts';
import type { Shortfall } from '../plan.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { toProtectCommand } from '../steps/step.ts';
import type { ChangedPolicy } from './exception-notes.ts';
import type { RuleSource } from './rule-source.ts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { monitorCommand } from '../../views/advice/release-steps.ts';
import { policyOperand } from '../../views/advice/violation-remedies.ts';

const WHOLE_POLICY =
  'The whole policy is in monitor mode. To protect only the selected containers, add an exception with "mode: protect" to spec.exceptions. To switch all workloads of the policy to protect mode:';

/** Returns a problem if a container that `scope` selects is still in monitor mode in `after`, and says how to end each cause. */
export async function findRemainingMonitor(
  client: ApiClient,
  source: RuleSource,
  after: ChangedPolicy,
  scope: ExceptionScope,
): Promise<Shortfall | undefined> {
  const causes: Message[] = [];
  const monitored = new Set<string>();
  const { subjects, areGuessed } = await listSubjects(client, source, scope);
  // `--ready-after` can keep a container in monitor mode by its image and by its workload at once, and prints one
  // command for each exception. The command for the image comes first, and must not fail because of the second exception.
  const isLater = (each: PolicyException) =>
    scope.workload === undefined && each.workload !== undefined && isUntilReady(each);
  const { spec } = after.policy;
  const checked = { ...spec, exceptions: (spec.exceptions ?? []).filter((each) => !isLater(each)) };
  for (const subject of subjects) {
    const { isRestricted, mode } = resolveRules(checked, subject, clusterNowMs());
    // The selected pods may have only this container, and then the command has protected them.
    if (areGuessed && isRestricted && mode === 'protect') return undefined;
    if (!isRestricted || mode === 'protect') continue;
    monitored.add(subject.container);
    // The commands for single workloads and images come last, because they fail while a wider cause remains.
    causes.push(...listCauses(source, after, subject).toReversed());
  }
  if (monitored.size === 0) return undefined;
  const which = monitored.has(OTHER_CONTAINERS)
    ? 'the selected containers'
    : [...monitored].map((name) => `container ${name}`).join(' and ');
  const problem = `the policy still only reports the violations of ${which}, and denies no program there:`;
  return { problem, details: joinEqualParagraphs(causes).map(indentLine) };
}

/**
 * Returns the containers that `scope` selects. If no pod is found, returns the containers of the workload's pod
 * template. Without a template, returns the containers for which the policy has rules, and sets `areGuessed`.
 */
async function listSubjects(
  client: ApiClient,
  { policy, holder }: RuleSource,
  scope: ExceptionScope,
): Promise<{ readonly subjects: readonly RuleSubject[]; readonly areGuessed: boolean }> {
  const { namespace } = policy.metadata;
  const containers = await fetchCheckedContainers(client, namespace).catch(ignoreApiError);
  const covered = containers === undefined ? [] : findCovered(containers, holder, scope);
  if (covered.length > 0) return { subjects: covered, areGuessed: false };
  const { workload } = scope;
  const origin =
    workload && (await readOrigins(client, namespace, [workload]).catch(ignoreApiError))?.originOf(workload);
  const all = origin?.containers ?? [...writtenRules(policy.spec).keys()];
  const names = scope.container === undefined ? all : [scope.container];
  const subjects = names.map((container) => ({ container, workload, image: scope.image }));
  return { subjects, areGuessed: origin?.containers === undefined };
}

/** Describes everything that keeps one container in monitor mode, beginning with the cause that takes precedence. */
function listCauses(source: RuleSource, after: ChangedPolicy, subject: RuleSubject): Message[] {
  const { policy, exceptions } = after;
  const isOfCluster = source.holder.kind === 'ClusterWorkloadPolicy';
  const applied = exceptionsFor({ ...policy.spec, exceptions }, { ...subject, nowMs: clusterNowMs() });
  const ordered = isOfCluster ? inOrderOfClusterPolicy(applied) : applied;
  const causes: Message[] = [];
  for (const exception of ordered.toReversed()) {
    if (exception.mode === 'protect') return causes;
    if (exception.mode === 'monitor') causes.push(describeException(source, exception));
  }
  const { container } = subject;
  if (isOfCluster) return [...causes, ...describeClusterMode(source, container)];
  const ownMode = rulesOf(policy.spec, container)?.mode;
  if (ownMode === undefined && policy.spec.mode === 'monitor')
    causes.push({ text: WHOLE_POLICY, commands: [toProtectCommand(policy, {})] });
  if (ownMode === 'monitor' && policy.spec.rulesByContainer.has(container))
    causes.push({
      text: `The rules of container ${container} set monitor mode. To switch that container to protect mode in all workloads of the policy:`,
      commands: [toProtectCommand(policy, { container })],
    });
  else if (ownMode === 'monitor')
    causes.push({
      text: `The default rules set monitor mode. To end that, set spec.defaultRules.mode to protect in ${source.handle.title}.`,
    });
  return causes;
}

function describeClusterMode({ object, holder, policy }: RuleSource, container: string): Message[] {
  // The user may read only the copy, which does not show whether a mode comes from an exception of the cluster policy.
  if (object.metadata.namespace !== undefined) {
    const mode = rulesOf(policy.spec, container)?.mode ?? policy.spec.mode;
    const text = 'The cluster policy sets monitor mode there. Ask an administrator to change that.';
    return mode === 'monitor' ? [{ text }] : [];
  }
  if (anyPolicyOf(object).spec.mode === 'protect') return [];
  const command = plugin`protect ${clusterWords(holder.policy)} --mode protect`;
  return [{ text: WHOLE_POLICY, commands: [command] }];
}

function describeException({ policy, handle }: RuleSource, exception: PolicyException): Message {
  const { until } = exception;
  const end = until === undefined ? '' : `, until ${describeEnd(until, clusterNowMs())}`;
  const text = `An exception keeps ${describeScope(exception)} in monitor mode${end}. To end that`;
  const command = findEndingCommand(policy, exception);
  if (command === undefined) return { text: `${text}, remove its field mode in ${handle.title}.` };
  return { text: `${text}:`, commands: [command] };
}

/** Returns the command that ends the monitor mode of an exception, or undefined if the user has to edit the policy. */
function findEndingCommand(policy: WorkloadPolicy, exception: PolicyException): Command | undefined {
  const { namespace, workload, image, until } = exception;
  if (isClusterPause(exception)) return findMonitorEnd(policy, exception);
  if (namespace === undefined) return undefined;
  if (until !== undefined)
    return isTemporaryMonitor(exception) ? findMonitorEnd(policy, exception) : undefined;
  return (workload ?? image) === undefined ? undefined : toProtectCommand(policy, exception);
}

/** Returns the command that ends a temporary monitor mode. There is none for a single container or image. */
export function findMonitorEnd(
  policy: WorkloadPolicy,
  { namespace, workload, container, image }: PolicyException,
): Command | undefined {
  if ((container ?? image) !== undefined) return undefined;
  if (namespace === undefined) return plugin`unprotect ${clusterWords(managerOf(policy) ?? '')} --for 0`;
  if (workload === undefined) return plugin`unprotect namespace ${namespace} --for 0`;
  return monitorCommand(policyOperand(policy), namespace, workload, '0');
}
