// Fetches the facts from which `explain` decides an exec.
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import { readLatestInitStart } from '@runtime-enforcer/api/policy/init-runs';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parseUncheckedStart } from '@runtime-enforcer/api/resources/container-event';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import {
  type ContainerEvent,
  imagesOf,
  otherImageName,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { labelsOf, type Pod } from '../base/kube-types.ts';
import { findAgents } from '../cluster/agent-standings.ts';
import type { CommandContext } from '../cluster/command-context.ts';
import { nodeOf } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import type { ExecQuery, PodVolume } from '../explain/known-file.ts';
import { findContainerEvents } from './container-events.ts';
import { type ExplainedPod, readPolicies } from './explained-pod.ts';
import { PODS_AND_OBJECTS, readNamespace } from './namespace-reader.ts';
import { findSelectedExclusion, uncheckedReason } from './pod-protection.ts';
import { findInitFilling, mountOf } from './pod-volumes.ts';

/** The exec that the user asks `explain` about. */
interface Question extends ExplainedPod {
  readonly container: string;
  readonly path: string;
  readonly caller: string | undefined;
  readonly command: readonly string[];
}

/** Fetches what is needed to decide the exec: the policies, and the state of the container and of its node. */
export async function readExec(
  { terminal, now }: CommandContext,
  connection: Connection,
  { pod, podWorkload, workload, container, path, caller, command }: Question,
): Promise<{ exec: Writable<ExecQuery>; events: readonly ContainerEvent[] | undefined }> {
  const { reader, namespace } = connection;
  const labels = labelsOf(pod);
  const nodeName = nodeOf(pod);
  const listed = workload && (await readNamespace(reader, namespace, PODS_AND_OBJECTS)).workload(workload);
  const [policies, { agentNodes, productNamespaces, outage }, events] = await Promise.all([
    readPolicies(connection, labels.get(POLICY_LABEL), terminal.note),
    findAgents(reader),
    findContainerEvents(reader, namespace, [pod, ...(listed?.allPods ?? [])]),
  ]);
  const running = pod.status?.containerStatuses?.find(
    ({ name, state }) => name === container && state?.running,
  );
  const exec = {
    labels,
    isProductPod: isProductPod({ namespace, labels }, productNamespaces),
    nowMs: now().getTime(),
    image: new Map(imagesOf(pod)).get(container),
    otherImage: otherImageName(pod, container),
    podName: pod.metadata.name,
    podWorkload,
    workload,
    isOfWorkload: listed && ((record: ViolationRecord) => listed.hasViolation(record)),
    node: nodeName === '' ? undefined : { name: nodeName, hasReadyAgent: agentNodes?.has(nodeName) },
    selectedExclusion: findSelectedExclusion(pod),
    outage,
    container,
    containerId: workload ? undefined : running?.containerID,
    unchecked: uncheckedReason(pod, container, events),
    areEventsHidden: events === undefined,
    path,
    caller,
    command: command.length === 0 ? undefined : command,
    volume: volumeOf(pod, container, path),
    policies,
  };
  return { exec, events };
}

/** Returns the pod, or all pods of the workload that the user has named if any container has started unchecked. */
export async function listAskedPods(
  { reader, namespace }: Connection,
  { workload }: ExecQuery,
  pod: Pod,
  events: readonly ContainerEvent[] = [],
): Promise<readonly Pod[]> {
  if (workload === undefined || events.every((event) => parseUncheckedStart(event) === undefined))
    return [pod];
  const listed = await readNamespace(reader, namespace, PODS_AND_OBJECTS);
  return listed.pods === undefined ? [pod] : listed.workload(workload).allPods;
}

function volumeOf({ spec, status }: Pod, container: string, path: string): PodVolume | undefined {
  const mount = mountOf(spec, container, path);
  if (mount === undefined) return undefined;
  const filling = findInitFilling(spec, mount)?.kind;
  return {
    isReadOnly: mount.isReadOnly,
    initMedium: filling && (filling === 'inMemory' ? 'memory' : 'disk'),
    initStartedMs: readLatestInitStart(spec ?? {}, status ?? {}),
  };
}
