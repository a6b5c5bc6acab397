// Turns the recording of violations' arguments on or off for a whole cluster policy. It also builds the messages that
// say that arguments are recorded: when recording begins, at a switch to protect mode, and after the user has set `Omit`.
import { RECORDING_COST } from '../../advice/adviser.ts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyCopy, toTrialPolicy, WITHOUT_EXCEPTIONS } from '@runtime-enforcer/api/policy/cluster-policy';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import {
  describeScope,
  type ExceptionScope,
  hasEnded,
} from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { OTHER_CONTAINERS, writtenRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isEnabled, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { describeEnd } from '../../base/duration.ts';
import { indentLine, type Message } from '../../base/line.ts';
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
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import { type Plan, reporting } from '../plan.ts';
import { type ChangedPolicy, mayOverlap } from './exception-notes.ts';
import { awaitClusterPolicy } from '../waits.ts';

export const RECORDING = { violationArguments: 'Record' } as const;
export const RECORDING_WARNING = `the policy will record the arguments of all violations, until you turn that off. Note that ${RECORDING_COST}`;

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
  const current = await target.get();
  const change: Change = (object) => {
    const { violationArguments = 'Omit', ...others } = clusterPolicyOf(object).spec.executables;
    const executables = value === 'Omit' ? others : { ...others, violationArguments: value };
    return violationArguments === value ? undefined : withSpec(object, { executables });
  };
  const write = async () => await target.update(change);
  const report = reporting('Successfully set', 'set', `violationArguments: ${value} in ${target.title}`);
  return {
    notes: value === 'Record' ? [{ warning: RECORDING_WARNING }] : [],
    closingNotes:
      value === 'Omit' ? warnAfterClusterOmit(clusterPolicyOf(change(current) ?? current), [{}]) : [],
    steps: [{ write, ...report }, awaitClusterPolicy(target, change)],
  };
}

/**
 * Returns the note for a switch to protect mode, if one of the policies records the arguments of violations. The note
 * has no command to paste, because whether to stop recording is the user's choice, and not a next step.
 */
export function describeRecordings(policies: readonly (WorkloadPolicy | ClusterWorkloadPolicy)[]): string[] {
  const parts = policies.flatMap((each) => [
    ...(isNamespaced(each) ? writtenRules(each.spec).values() : [each.spec]),
    ...(each.spec.exceptions ?? []),
  ]);
  if (!parts.some(isRecording)) return [];
  return [
    `The arguments of violations are still being recorded, so a denied shell shows its command. Note that ${RECORDING_COST}. To decide whether to keep recording, see the manual: docs/guides/production.md#decide-whether-to-keep-recording`,
  ];
}

/**
 * Warns of what still records arguments after `violationArguments=Omit` was set for `scopes` in all namespaces of a
 * cluster policy: the exceptions that take precedence over that setting, and the trial.
 */
export function warnAfterClusterOmit(
  policy: ClusterWorkloadPolicy,
  scopes: readonly ExceptionScope[],
): Warning[] {
  const ends: Message[] = [];
  for (const exception of policy.spec.exceptions.filter(isRecording)) {
    const copy = toNamedCopy(policy, exception);
    if (recordsIn(copy, exception, scopes)) ends.push(toWithdrawal(copy, exception));
  }
  if (trialRecordsIn(policy, scopes))
    ends.push({
      text: `To end the recording in the trial, remove violationArguments from spec.trial of the cluster policy ${policy.metadata.name}.`,
    });
  return toWarning(ends);
}

/** Whether the trial's own rules or exceptions record arguments in a container that one of `scopes` selects. */
function trialRecordsIn(policy: ClusterWorkloadPolicy, scopes: readonly ExceptionScope[]): boolean {
  const { exceptions = [], ...rules } = policy.spec.trial ?? {};
  const parts: readonly PolicyException[] = [rules, ...exceptions];
  return parts.filter(isRecording).some((part) => {
    const copy = toTrialPolicy(policy, part.namespace ?? WITHOUT_EXCEPTIONS);
    return copy !== undefined && recordsIn(copy, part, scopes);
  });
}

/** Works like {@link warnAfterClusterOmit}, for a change in one namespace. */
export function warnAfterOmit(
  { policy, exceptions }: ChangedPolicy,
  scopes: readonly ExceptionScope[],
): Warning[] {
  // In the copy of a cluster policy, the rules of single containers come from `exceptions`.
  const containers = managerOf(policy) === undefined ? [...policy.spec.rulesByContainer] : [];
  return toWarning([
    ...containers
      .filter(([container, rules]) => isRecording(rules) && recordsIn(policy, { container }, scopes))
      .map(([container]) => toContainerEnd(policy, container)),
    ...exceptions
      .filter((each) => isRecording(each) && recordsIn(policy, each, scopes))
      .map((each) => toWithdrawal(policy, each)),
  ]);
}

/** Whether the policy records arguments in a container that both `recording` and one of `scopes` select. */
function recordsIn(
  { spec }: WorkloadPolicy,
  recording: ExceptionScope,
  scopes: readonly ExceptionScope[],
): boolean {
  for (const scope of scopes.filter((each) => mayOverlap(recording, each))) {
    const { container: named, workload, image } = { ...recording, ...scope };
    for (const container of named === undefined ? writtenRules(spec).keys() : [named]) {
      const subject = { container, image, workload };
      if (isEnabled(resolveRules(spec, subject, clusterNowMs()).executables, 'violationArguments'))
        return true;
    }
  }
  return false;
}

function toWarning(ends: readonly Message[]): Warning[] {
  const warning = `the arguments of violations are still being recorded (${RECORDING_COST}):`;
  return ends.length === 0 ? [] : [{ warning, details: ends.map(indentLine) }];
}

/** Returns the copy of a cluster policy to which an exception applies, under the name for printed commands. */
function toNamedCopy(policy: ClusterWorkloadPolicy, exception: PolicyException): WorkloadPolicy {
  const { metadata, spec } = toPolicyCopy(policy, exception.namespace ?? '');
  // Prefix the name with `cwp/`, because the namespace may have a policy of the same name.
  return { metadata: { ...metadata, name: `cwp/${policy.metadata.name}` }, spec };
}

function toContainerEnd(policy: WorkloadPolicy, container: string): Message {
  return {
    text: `To end the recording in ${container === OTHER_CONTAINERS ? 'the default rules' : `container ${container}`} of policy ${policy.metadata.name}:`,
    commands: [remedyCommand(policy, container, { violationArguments: 'Omit' })],
  };
}

function isRecording(rules: { readonly executables?: Settings; readonly until?: string }): boolean {
  return isEnabled(rules.executables, 'violationArguments') && !hasEnded(rules, clusterNowMs());
}

function toWithdrawal(policy: WorkloadPolicy, exception: PolicyException): Message {
  const { namespace, container = OTHER_CONTAINERS, until } = exception;
  const scope = { ...exception, isEverywhere: namespace === undefined };
  const end = until === undefined ? '' : `, before ${describeEnd(until, clusterNowMs())}`;
  return {
    text: `To end the recording in ${describeScope(exception)}${end}:`,
    commands: [remedyCommand(policy, container, { violationArguments: 'Record' }, scope).with('--for', '0')],
  };
}
