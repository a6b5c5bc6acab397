// Turns the recording of violations' arguments on or off for a whole cluster policy. It also builds the warning that
// arguments are still being recorded when a policy switches to protect mode.
import { RECORDING_COST } from '@runtime-enforcer/api/advice/adviser';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { describeScope, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { OTHER_CONTAINERS, writtenRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isEnabled, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { describeEnd } from '../../base/duration.ts';
import { indentLine } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  type Change,
  CLUSTER_POLICIES,
  clusterPolicyOf,
  isNamespaced,
  objectAt,
  withSpec,
} from '../../cluster/objects.ts';
import { type Paragraph, formatParagraphs } from '../../output/paragraphs.ts';
import { namespacedExceptions } from '../../rules/policy-exceptions.ts';
import { clusterRecordingCommand, remedyCommand } from '../../views/advice/violation-remedies.ts';
import { type Plan, reporting } from '../plan.ts';
import { awaitClusterPolicy } from '../waits.ts';

/**
 * Returns a plan to set `violationArguments` in the rules of a cluster policy. The change has no end time, because only
 * an exception can expire, and no exception can cover a whole cluster.
 */
export async function planClusterRecording(
  connection: Connection,
  name: string,
  value: 'Record' | 'Omit',
): Promise<Plan> {
  const target = objectAt(connection, CLUSTER_POLICIES, name);
  await target.get();
  const change: Change = (object) => {
    const { violationArguments = 'Omit', ...others } = clusterPolicyOf(object).spec.executables;
    const executables = value === 'Omit' ? others : { ...others, violationArguments: value };
    return violationArguments === value ? undefined : withSpec(object, { executables });
  };
  const write = async () => await target.update(change);
  const report = reporting('Successfully set', 'set', `violationArguments: ${value} in ${target.title}`);
  const warning = `the policy will record the arguments of all violations in all of its namespaces. Note that ${RECORDING_COST}. The recording does not end by itself. After a week, end the recording with:`;
  return {
    notes: value === 'Record' ? [{ warning, command: clusterRecordingCommand(name, 'Omit') }] : [],
    steps: [{ write, ...report }, awaitClusterPolicy(target, change)],
  };
}

/**
 * Warns of each rule or exception that still records the arguments of violations, with the command that stops it. The
 * warning is shown before a switch to protect mode.
 */
export function warnOfRecordings(policies: readonly (WorkloadPolicy | ClusterWorkloadPolicy)[]): Warning[] {
  const ends = policies.flatMap((each) => (isNamespaced(each) ? listEnds(each) : listEndsInCluster(each)));
  const warning = `the arguments of violations are still being recorded (${RECORDING_COST}):`;
  return ends.length === 0 ? [] : [{ warning, details: formatParagraphs(ends).map(indentLine) }];
}

function listEndsInCluster(policy: ClusterWorkloadPolicy): Paragraph[] {
  const { name } = policy.metadata;
  const ends = policy.spec.exceptions.filter(isRecording).map((exception) => {
    const { metadata, spec } = toPolicyCopy(policy, exception.namespace ?? '');
    // Prefix the name with `cwp/` in the printed command, because the namespace may have a policy of the same name.
    return toWithdrawal({ metadata: { ...metadata, name: `cwp/${name}` }, spec }, exception);
  });
  const text = 'To end the recording in the whole cluster:';
  if (isRecording(policy.spec)) ends.unshift({ text, commands: [clusterRecordingCommand(name, 'Omit')] });
  return ends;
}

function listEnds(policy: WorkloadPolicy): Paragraph[] {
  const ends = [...writtenRules(policy.spec)]
    .filter(([, rules]) => isRecording(rules))
    .map(([container]) => ({
      text: `To end the recording in ${container === OTHER_CONTAINERS ? 'the default rules' : `container ${container}`} of policy ${policy.metadata.name}:`,
      commands: [remedyCommand(policy, container, { violationArguments: 'Omit' })],
    }));
  const exceptions = namespacedExceptions(policy).filter(isRecording);
  return [...ends, ...exceptions.map((each) => toWithdrawal(policy, each))];
}

function isRecording(rules: { readonly executables?: Settings; readonly until?: string }): boolean {
  return isEnabled(rules.executables, 'violationArguments') && !hasEnded(rules, clusterNowMs());
}

function toWithdrawal(policy: WorkloadPolicy, exception: PolicyException): Paragraph {
  const { namespace, container = OTHER_CONTAINERS, until } = exception;
  const scope = { ...exception, isEverywhere: namespace === undefined };
  const end = until === undefined ? '' : `, before ${describeEnd(until, clusterNowMs())}`;
  return {
    text: `To end the recording in ${describeScope(exception)}${end}:`,
    commands: [`${remedyCommand(policy, container, { violationArguments: 'Record' }, scope)} --for 0`],
  };
}
