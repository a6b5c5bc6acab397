// Builds the advice on what to do if a violation is an attack. None of the suggested commands changes a policy or a
// violation, or starts a program in the attacked container.
import type { Message } from '../../base/line.ts';
import { kubectl, plugin } from '../../base/command.ts';
import { distinct } from '../../base/prose.ts';
import type { Advice } from '../../advice/adviser.ts';
import { EVIDENCE_CONTAINER, findCopyObstacle } from '../../explain/debug-container.ts';
import { subjectOf } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isFinished, labelsOf, type Pod } from '../../base/kube-types.ts';

/** The pods of a namespace by name, or undefined if the user may not list them. */
export type NamespacePods = ReadonlyMap<string, Pod> | undefined;

/**
 * Matches the recorded paths by which a file cannot be copied: those of a memory file and a deleted file, an empty
 * path, and a path with escaped characters, which a shell would not decode.
 */
const WITHOUT_PATH = /^\/memfd:| \(deleted\)$|\\|^$/;
const COPY_PAGE =
  'To copy the file in another way, see the manual: docs/guides/respond-to-a-denial.md#copying-the-file';
const COPY_STARTED = `{.status.ephemeralContainerStatuses[?(@.name=="${EVIDENCE_CONTAINER}")].state.running}`;

/**
 * Returns the steps for responding to an attack: save the evidence, copy the file, and delete the pods.
 * @param records the violations of one program in one container of a workload, the latest first
 */
export function adviseOnAttack(
  step: Advice,
  records: readonly ViolationRecord[],
  pods: NamespacePods,
): Message[] {
  const { suspicion, policy } = step;
  const { namespace } = policy.metadata;
  const sign =
    suspicion === undefined ? [] : [{ text: `${records[0]?.executablePath ?? ''}: ${suspicion.why}.` }];
  const save = plugin`violations -n ${namespace} -o json > violations.json`;
  const existing = records.filter(({ podName }) => pods?.has(podName) ?? true);
  if (existing.length === 0) {
    const text =
      'Do not allow the program. The pods in which it was started have ended. Rotate the secrets that those pods could read, and save the violations as evidence:';
    return [...sign, { text, commands: [save] }];
  }
  const logs = existing.flatMap(({ podName, containerName }) => {
    const saveLog = (extension: string, ...options: string[]) =>
      kubectl`logs ${podName} -c ${containerName} --timestamps ${options} -n ${namespace} > ${podName}.${containerName}.${extension}`;
    // After a restart, the attack may be in the previous log. Without a restart, `--previous` would fail.
    return hasRestarted(pods?.get(podName), containerName)
      ? [saveLog('log'), saveLog('previous.log', '--previous')]
      : [saveLog('log')];
  });
  const copies = existing.filter(mayBeDropped).values();
  return [
    ...sign,
    {
      text: 'Do not allow the program. The process that started it may still be running. Save the violations and the logs while the pods exist:',
      commands: [save, ...distinct(logs)],
    },
    ...copies.flatMap((record) => adviseOnCopy(step, record, pods?.get(record.podName))).take(1),
    {
      text: 'Then delete the pods, which also deletes their files and logs, and rotate the secrets that the pods could read:',
      commands: [kubectl`delete pod ${distinct(existing.map(({ podName }) => podName))} -n ${namespace}`],
    },
  ];
}

/**
 * Returns the commands that copy a suspicious file out of a pod, or says why that is not possible. A debug container
 * reads the file through `/proc/1/root`, so no program has to start in the attacked container. The result is empty if
 * the pod is unknown or has finished.
 */
function adviseOnCopy({ policy, policies, nowMs }: Advice, record: ViolationRecord, pod?: Pod): Message[] {
  const { podName, containerName, executablePath } = record;
  if (pod === undefined || isFinished(pod)) return [];
  const {
    hostPID,
    shareProcessNamespace,
    securityContext,
    containers = [],
    initContainers = [],
  } = pod.spec ?? {};
  if (hostPID || shareProcessNamespace || WITHOUT_PATH.test(executablePath))
    return [{ text: `A debug container cannot read this file by its path. ${COPY_PAGE}` }];
  const obstacle = findCopyObstacle({ ...subjectOf(record, nowMs), labels: labelsOf(pod) }, policies);
  if (obstacle !== undefined)
    return [
      {
        text: `Policy ${obstacle.metadata.name} denies the debug container that would copy the file. ${COPY_PAGE}`,
      },
    ];

  // The debug container runs as the user in the pod's `securityContext`. If that user is not root, and the attacked
  // container runs as the same user, reading the file needs no capability. The profile `restricted` is then enough,
  // which every level of Pod Security admits. The copy can still fail if the two containers have different group IDs.
  const container = [...containers, ...initContainers].find(({ name }) => name === containerName);
  const ownUser = container?.securityContext?.runAsUser;
  const podUser = securityContext?.runAsUser;
  const profile = podUser && podUser === (ownUser ?? podUser) ? 'restricted' : 'general';
  const { namespace } = policy.metadata;
  const place = [podName, '-c', EVIDENCE_CONTAINER];
  const commands = [
    kubectl`debug ${place} --image=docker.io/library/busybox:stable --target=${containerName} --profile=${profile} -n ${namespace} -- sleep 3600`,
    kubectl`wait pod/${podName} --for=jsonpath=${COPY_STARTED} --timeout=3m -n ${namespace}`,
    kubectl`exec ${place} -n ${namespace} -- cat /proc/1/root${executablePath} > ${podName}.${containerName}.file`,
  ];
  return [
    {
      text: 'To keep the suspicious executable as evidence, copy the file through a debug container, and do not run it:',
      commands,
    },
  ];
}

function hasRestarted(pod: Pod | undefined, container: string): boolean {
  const { initContainerStatuses = [], containerStatuses = [] } = pod?.status ?? {};
  return [...initContainerStatuses, ...containerStatuses].some(
    ({ name, restartCount }) => name === container && restartCount > 0,
  );
}
