// The branch "if this is an attack". None of its commands changes a policy or a violation, or starts a program in the
// attacked container.
import type { Advice } from '@runtime-enforcer/api/advice/adviser';
import { EVIDENCE_CONTAINER, findCopyObstacle } from '@runtime-enforcer/api/policy/debug-container';
import { subjectOf } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isFinished, labelsOf, type Pod } from '../base/kube-types.ts';
import type { Paragraph } from '../output/paragraphs.ts';
import { shellWord } from '../output/shell-word.ts';
import { kubectlPrefix, pluginPrefix } from '../base/programs.ts';

/** By name. Undefined if the user may not list them. */
export type NamespacePods = ReadonlyMap<string, Pod> | undefined;

/** A memory file and a deleted file have no path, and no shell would decode an escaped one. */
const WITHOUT_PATH = /^\/memfd:| \(deleted\)$|\\|^$/;
const COPY_PAGE =
  'To copy the file in another way, see the manual: docs/guides/respond-to-a-denial.md#copying-the-file';
const COPY_STARTED = `{.status.ephemeralContainerStatuses[?(@.name=="${EVIDENCE_CONTAINER}")].state.running}`;

/** @param records of one program in one container of a workload, the latest first */
export function adviseOnAttack(
  step: Advice,
  records: readonly ViolationRecord[],
  pods: NamespacePods,
): Paragraph[] {
  const { suspicion, policy } = step;
  const kubectl = (...words: string[]) => toCommand(policy.metadata.namespace, words);
  const sign =
    suspicion === undefined ? [] : [{ text: `${records[0]?.executablePath ?? ''}: ${suspicion.why}.` }];
  const save = `${pluginPrefix()} violations -n ${shellWord(policy.metadata.namespace)} -o json > violations.json`;
  const existing = records.filter(({ podName }) => pods?.has(podName) ?? true);
  if (existing.length === 0) {
    const text =
      'Do not allow the program. The pods in which it was started have ended. Rotate the secrets that those pods could read, and save the violations as evidence:';
    return [...sign, { text, commands: [save] }];
  }
  const logs = existing.map(
    ({ podName, containerName }) =>
      `${kubectl('logs', podName, '-c', containerName, '--timestamps')} > ${shellWord(`${podName}.${containerName}.log`)}`,
  );
  const copies = existing.filter(mayBeDropped).values();
  return [
    ...sign,
    {
      text: 'Do not allow the program. The process that started it may still be running. Save the violations and the logs while the pods exist:',
      commands: [save, ...new Set(logs)],
    },
    ...copies.flatMap((record) => adviseOnCopy(step, record, pods?.get(record.podName))).take(1),
    {
      text: 'Then delete the pods, which also deletes their files and logs, and rotate the secrets that the pods could read:',
      commands: [kubectl('delete', 'pod', ...new Set(existing.map(({ podName }) => podName)))],
    },
  ];
}

/** A debug container reads the file through the first process of the attacked container, so it needs no program there. */
function adviseOnCopy({ policy, policies, nowMs }: Advice, record: ViolationRecord, pod?: Pod): Paragraph[] {
  const { podName, containerName, executablePath } = record;
  if (pod === undefined || isFinished(pod)) return [];
  const { hostPID, shareProcessNamespace, securityContext, containers = [] } = pod.spec ?? {};
  if (hostPID || shareProcessNamespace || WITHOUT_PATH.test(executablePath))
    return [{ text: `A debug container cannot read this file by its path. ${COPY_PAGE}` }];
  const obstacle = findCopyObstacle({ ...subjectOf(record, nowMs), labels: labelsOf(pod) }, policies);
  if (obstacle !== undefined)
    return [
      {
        text: `Policy ${obstacle.metadata.name} denies the debug container that would copy the file. ${COPY_PAGE}`,
      },
    ];

  // With the user of the pod, it needs no capability, and Pod Security admits it.
  const ownUser = containers.find(({ name }) => name === containerName)?.securityContext?.runAsUser;
  const podUser = securityContext?.runAsUser;
  const profile = podUser && podUser === (ownUser ?? podUser) ? 'restricted' : 'general';
  const kubectl = (...words: string[]) => toCommand(policy.metadata.namespace, words);
  const place = [podName, '-c', EVIDENCE_CONTAINER];
  const debug = ['--image=busybox:stable', `--target=${containerName}`, `--profile=${profile}`];
  const file = shellWord(`${podName}.${containerName}.file`);
  const commands = [
    `${kubectl('debug', ...place, ...debug)} -- sleep 3600`,
    kubectl('wait', `pod/${podName}`, `--for=jsonpath=${COPY_STARTED}`, '--timeout=3m'),
    `${kubectl('exec', ...place)} -- cat ${shellWord(`/proc/1/root${executablePath}`)} > ${file}`,
  ];
  return [{ text: 'Copy the file through a debug container, and do not run it:', commands }];
}

function toCommand(namespace: string, words: readonly string[]): string {
  return `${kubectlPrefix()} ${[...words, '-n', namespace].map(shellWord).join(' ')}`;
}
