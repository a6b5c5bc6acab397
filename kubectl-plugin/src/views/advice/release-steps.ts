// Suggests the steps for a new version of a workload whose shell commands are denied: switch the workload to monitor
// mode for a limited time, record its shell commands, allow them, and return to protect mode.
import { isDeepStrictEqual } from 'node:util';
import { type Command, kubectl, plugin } from '../../base/command.ts';
import { type Advice, RECORDING_COST } from '../../advice/adviser.ts';
import {
  beganWithRelease,
  findBlockedWorkload,
  findLeftStarts,
  type AllowedScope,
  type WorkloadHistory,
} from '../../advice/unprepared-release.ts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { labelsOf, ownerOf, textsOf } from '../../base/kube-types.ts';
import { ignoreForbidden, listObjects, PODS } from '../../cluster/objects.ts';
import {
  CONTROLLER_REVISIONS,
  findBuiltInWorkload,
  POD_TEMPLATE,
  templateOf,
  WORKLOADS,
} from '../../cluster/workloads.ts';
import type { Paragraph } from '../../output/paragraphs.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { hasRollouts } from '../../model/rollout-progress.ts';
import { settingsCommand, policyOperand } from './violation-remedies.ts';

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
 * Returns repair steps for each workload whose shells began to be denied right after it rolled out a new version. The
 * steps switch the workload to monitor mode, so that its shell commands can be recorded without another failed rollout.
 * @param steps the advice for violations of one namespace
 */
export async function adviseOnReleases(
  client: ApiClient,
  steps: readonly Advice<ViolationRecord>[],
): Promise<Paragraph[]> {
  const advice: Paragraph[] = [];
  const seen = new Set<string>();
  let historyOf: NamespaceHistory | undefined;
  for (const step of steps) {
    const blocked = findBlockedWorkload(step);
    if (blocked === undefined || seen.has(workloadOperand(blocked.workload))) continue;
    seen.add(workloadOperand(blocked.workload));
    historyOf ??= await readHistory(client, step.policy.metadata.namespace);
    if (beganWithRelease(blocked, historyOf(blocked.workload)))
      advice.push(...describeWay(step.policy, blocked.workload));
  }
  return advice;
}

/**
 * Removes the suggestion to record arguments from the suggestions for a violation. The caller uses this if the user
 * should switch to monitor mode before recording. A shell command that is recorded in protect mode is stored as denied,
 * and `policy allow --from-violations` would not allow it when it acts on a whole namespace or cluster.
 */
export function withoutRecording<Step extends Advice>(step: Step): Step {
  return { ...step, options: step.options.filter(({ kind }) => kind !== 'record') };
}

type NamespaceHistory = (workload: WorkloadReference) => WorkloadHistory;

/**
 * Reads when the workloads of a namespace rolled out new versions, and when their pods were created. If the user may
 * not list pods, no versions are returned, because a denial in a pod of an older version could not be recognized.
 */
async function readHistory(client: ApiClient, namespace: string): Promise<NamespaceHistory> {
  const pods = await listObjects(client, PODS, namespace).catch(ignoreForbidden);
  const podsMs = new Map(pods?.map((pod) => [pod.metadata.name, createdMsOf(pod)]));
  const revisions: { readonly key: string; readonly createdMs: number; readonly isBinding: boolean }[] = [];
  for (const resource of pods === undefined ? [] : [...WORKLOADS, CONTROLLER_REVISIONS]) {
    const isRevision = resource.kind === 'ReplicaSet' || resource === CONTROLLER_REVISIONS;
    const objects = (await listObjects(client, resource, namespace).catch(ignoreForbidden)) ?? [];
    const firstRuns = new Set(resource.kind === 'Job' ? findRunsWithNewImage(objects) : []);
    const bindings = new Set(isRevision ? findBindingRevisions(objects) : []);
    for (const object of objects) {
      const owner = isRevision || firstRuns.has(object) ? ownerOf(object) : '';
      revisions.push({
        key: owner || `${resource.kind}/${object.metadata.name}`,
        createdMs: createdMsOf(object),
        isBinding: bindings.has(object),
      });
    }
  }
  return ({ kind, name }) => {
    const own = revisions.filter(({ key }) => key === `${kind}/${name}`);
    return {
      revisionsMs: own.filter(({ isBinding }) => !isBinding).map(({ createdMs }) => createdMs),
      bindingsMs: own.filter(({ isBinding }) => isBinding).map(({ createdMs }) => createdMs),
      podsMs,
    };
  };
}

/**
 * Returns the ReplicaSets or ControllerRevisions whose pod template differs from that of their owner's previous
 * revision only in the policy label.
 */
function findBindingRevisions(revisions: readonly KubeObject[]): KubeObject[] {
  const found: KubeObject[] = [];
  const previousByOwner = new Map<string, object>();
  for (const revision of revisions.toSorted((one, other) => createdMsOf(one) - createdMsOf(other))) {
    const path = 'data' in revision ? ['data', ...POD_TEMPLATE] : POD_TEMPLATE;
    const template = templateOf(revision, { template: path });
    const labels = new Map(labelsOf(template));
    // Kubernetes gives each ReplicaSet of a Deployment another value of `pod-template-hash`.
    for (const label of [POLICY_LABEL, 'pod-template-hash']) labels.delete(label);
    const version = { labels, annotations: textsOf(template.metadata?.annotations), spec: template.spec };
    if (isDeepStrictEqual(previousByOwner.get(ownerOf(revision)), version)) found.push(revision);
    previousByOwner.set(ownerOf(revision), version);
  }
  return found;
}

/**
 * Returns the Jobs whose images differ from those of their owner's previous Job. A CronJob stores no revisions, so this
 * is how its new versions are recognized.
 */
function findRunsWithNewImage(jobs: readonly KubeObject[]): KubeObject[] {
  const found: KubeObject[] = [];
  const imagesByOwner = new Map<string, string>();
  for (const job of jobs.toSorted((one, other) => createdMsOf(one) - createdMsOf(other))) {
    const images = JSON.stringify(imagesOf(templateOf(job, { template: POD_TEMPLATE })));
    const previous = imagesByOwner.get(ownerOf(job));
    if (previous !== undefined && previous !== images) found.push(job);
    imagesByOwner.set(ownerOf(job), images);
  }
  return found;
}

function createdMsOf({ metadata }: KubeObject): number {
  return Date.parse(String(metadata['creationTimestamp']));
}

/**
 * Returns instructions in four steps for a workload whose new version has its shell commands denied. They switch to
 * monitor mode before they start recording, because the command of step 3 does not allow a shell command that was
 * recorded while it was denied.
 */
function describeWay(policy: WorkloadPolicy, workload: WorkloadReference): Paragraph[] {
  const { namespace } = policy.metadata;
  const operand = workloadOperand(workload);
  const monitorFor = (time: string) => monitorCommand(policyOperand(policy), namespace, workload, time);
  const resource = findBuiltInWorkload(workload.kind);
  const restart = kubectl`rollout restart ${operand} -n ${namespace}`;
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
    {
      text:
        workload.kind === 'CronJob'
          ? `2. Let the CronJob run once. If its next run is more than ${OPENING_TIME} away, start a Job from it now, or choose a longer time in step 1.`
          : '2. Restart the workload, and let it run each of its tasks.',
      commands: resource !== undefined && hasRollouts(resource) ? [restart] : [],
    },
    {
      // The command below deliberately has no `--wait`. If the policy is kept in git, a sync may remove the new
      // exception before the user has committed it (step 4), and `--wait` would then fail.
      text: '3. Review the recorded shell commands, and allow them:',
      commands: [plugin`policy allow ${managerOf(policy) ?? ''} ns/${namespace} --from-violations`],
    },
    {
      text: '4. If the policy is kept in git, commit the new exception and wait for the sync. Then return to protect mode:',
      commands: [monitorFor('0').with('--wait')],
    },
  ];
}

/**
 * Suggests acknowledging the violations of shells that were denied before the recording of arguments began. These
 * violations have no shell command, so allowing the recorded commands does not resolve them, and their alerts would
 * keep firing.
 */
export function adviseOnLeftAlerts(granted: readonly AllowedScope[]): Paragraph[] {
  const commands: Command[] = [];
  for (const [policy, places] of Map.groupBy(granted, (place) => place.policy)) {
    const ids = [...new Set(places.flatMap(findLeftStarts).map(({ id }) => id))];
    if (ids.length === 0) continue;
    const reason = 'started before its shell commands were granted';
    commands.push(
      plugin`policy ack ${policyOperand(policy)} ${ids} -n ${policy.metadata.namespace} --reason ${reason}`,
    );
  }
  const text =
    'Some shells were denied before arguments were recorded, so the new exception does not end the alert about those denials. If the application itself started those shells, acknowledge the violations:';
  return commands.length === 0 ? [] : [{ text, commands }];
}
