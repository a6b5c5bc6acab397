// Suggests the steps for a new version of a workload whose shell commands are denied: switch the workload to monitor
// mode for a limited time, record its shell commands, allow them, and return to protect mode.
import type { Message } from '../../base/line.ts';
import { type Command, plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { type Advice, RECORDING_COST } from '../../advice/adviser.ts';
import { findLeftStarts, type AllowedScope } from '../../advice/unprepared-release.ts';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import type { Workload } from '../../model/workload.ts';
import { restartOf } from '../../model/restart.ts';
import { bulkAllowCommand, settingsCommand, policyOperand } from './violation-remedies.ts';
import type { DeniedRelease } from '../../model/release-history.ts';

/**
 * How long a workload should stay in monitor mode while its shell commands are recorded. That leaves enough time to
 * review the commands, and to sync the new exception from git.
 */
const OPENING_TIME = '2h';

/**
 * Returns the command that switches a workload to monitor mode in one policy for `time`, or ends that if `time` is `0`.
 * Unlike `unprotect`, the command also accepts a workload that does not exist.
 * @param policy the policy's name as commands take it, such as `cwp/only-images`
 */
export function monitorCommand(
  policy: string,
  namespace: string,
  workload: WorkloadReference,
  time: string,
): Command {
  return plugin`policy monitor ${policy} --workload ${workloadOperand(workload)} -n ${namespace} --for ${time}`;
}

/** Returns the command that records the arguments of violations in all containers of a workload, for `time`. */
export function recordingCommand(policy: WorkloadPolicy, workload: WorkloadReference, time: string): Command {
  const command = settingsCommand(policy, OTHER_CONTAINERS, { violationArguments: 'Record' }, { workload });
  return command.with('--for', time, '--wait');
}

/**
 * Removes the suggestion to record arguments from the suggestions for a violation. The caller uses this if the user
 * should switch to monitor mode before recording. A shell command that is recorded in protect mode is stored as denied,
 * and `policy allow --from-violations` would not allow it when it acts on a whole namespace or cluster.
 */
export function withoutRecording<Step extends Advice>(step: Step): Step {
  return { ...step, options: step.options.filter(({ kind }) => kind !== 'record') };
}

/**
 * Returns instructions in four steps for a workload whose new version has its shell commands denied. They switch to
 * monitor mode before they start recording, because the command of step 3 does not allow a shell command that was
 * recorded while it was denied.
 */
export function adviseOnRelease({ policy, workload: released }: DeniedRelease): Message[] {
  const workload = released.ref;
  const { namespace } = policy.metadata;
  const operand = workloadOperand(workload);
  const monitorFor = (time: string) => monitorCommand(policyOperand(policy), namespace, workload, time);
  return [
    {
      text: `The denials of ${operand} began right after a release. An attack can look the same, so first confirm with its team that the new version starts a shell. If the team cannot confirm that, treat the denials as an attack (see the manual: docs/guides/respond-to-a-denial.md). Otherwise take these steps in order.`,
    },
    {
      text: `1. Switch the workload to monitor mode for ${OPENING_TIME}, and then record its shell commands (${RECORDING_COST}). In that time, this policy denies nothing in the workload:`,
      commands: [
        monitorFor(OPENING_TIME).with('--reason', 'new release', '--wait'),
        recordingCommand(policy, workload, OPENING_TIME),
      ],
    },
    adviseOnRestart(released),
    {
      // The command below deliberately has no `--wait`. If the policy is kept in git, a sync may remove the new
      // exception before the user has committed it (step 4), and `--wait` would then fail.
      text: '3. Review the recorded shell commands, and allow them:',
      commands: [bulkAllowCommand(policy, 'namespace')],
    },
    {
      text: '4. If the policy is kept in git, commit the new exception and wait for the sync. Then return to protect mode:',
      commands: [monitorFor('0').with('--wait')],
    },
  ];
}

function adviseOnRestart(workload: Workload): Message {
  if (workload.ref.kind === 'CronJob')
    return {
      text: `2. Let the CronJob run once. If its next run is more than ${OPENING_TIME} away, start a Job from it now, or choose a longer time in step 1.`,
    };
  const restart = restartOf(workload);
  const warning =
    restart?.outage === undefined
      ? ''
      : ` If you restart the workload, ${restart.outage}. Restart it when you can accept that outage:`;
  return {
    text: `2. Restart the workload, and let it run each of its tasks.${warning}`,
    commands: restart && [restart.command],
  };
}

/**
 * Names the violations of shells that were denied before the recording of arguments began. These violations have no shell
 * command, so allowing the recorded commands does not resolve them, and their alerts keep firing. Nothing shows that the
 * shells ran the allowed commands, so the acknowledgement is only quoted, and the user must supply its reason.
 */
export function adviseOnLeftAlerts(granted: readonly AllowedScope[]): Message[] {
  const messages: Message[] = [];
  for (const [policy, places] of Map.groupBy(granted, (place) => place.policy)) {
    const ids = [...new Set(places.flatMap(findLeftStarts).map(({ id }) => id))];
    if (ids.length === 0) continue;
    const command = plugin`policy ack ${policyOperand(policy)} ${ids} -n ${policy.metadata.namespace}`;
    messages.push({
      text: prose`Some shells were denied before arguments were recorded, so the new exception does not end their alert. Their commands are unknown, and may have been attacks. If the logs of the application explain those shells, acknowledge the violations with "${command.short()}"`,
    });
  }
  return messages;
}
