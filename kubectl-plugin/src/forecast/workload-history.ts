// Collects a workload's history from its object, pods, Jobs and violations: since when it exists, and when its pods
// started. `observeWorkload` uses that to compute how long the workload has been monitored.
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  findEnforcementProblem,
  lacksOnlyUnreachableNodes,
} from '@runtime-enforcer/api/status/nodes/confirmation';
import type { ObservedPod, PodProblem, WorkloadHistory } from '../evidence/observation.ts';
import {
  eventsOfPod,
  findPodProblem,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { type Pod, toMs } from '../base/kube-types.ts';
import type { WorkloadTraces } from './observed-workloads.ts';
import { describeUncheckedStarts } from '../model/pod-protection.ts';
import type { Namespace } from '../model/namespace.ts';

const UNKNOWN_NODE: PodProblem = {
  kind: 'notConfirmed',
  note: 'it is not known on which node its last pod ran, and not every node has confirmed the rules',
};
const UNREACHABLE_NODE: PodProblem = {
  kind: 'notConfirmed',
  note: 'the last Job may have run on a node that is now unreachable',
  isUnreachable: true,
};

interface HistorySources {
  readonly namespace: Namespace;
  /**
   * The policy in the cluster whose violations show what the planned rules will deny. That is either the present
   * version of the planned policy, or its trial.
   */
  readonly witness: WorkloadPolicy | undefined;
}

export function toHistory(traces: WorkloadTraces, sources: HistorySources): WorkloadHistory {
  const { workload, object, owned, allPods, proposal, records } = traces;
  let times = [object?.creationTimestamp];
  // The workload's object may be unavailable, for example because it is a custom resource. Its creation time is then
  // estimated from its pods, Jobs, violations and proposal.
  if (object === undefined) {
    times = [
      ...allPods.map(({ metadata }) => metadata.creationTimestamp),
      ...owned.map(({ creationTimestamp }) => creationTimestamp),
      ...records.map(({ firstObservedTimestamp }) => firstObservedTimestamp),
      proposal?.metadata.creationTimestamp,
    ];
  }
  const status = sources.witness?.status;
  let problem: PodProblem | undefined;
  if (status?.phase !== 'Ready')
    problem = lacksOnlyUnreachableNodes(status) ? UNREACHABLE_NODE : UNKNOWN_NODE;
  return {
    workload,
    knownAtMs: times.filter((time) => time !== undefined).map(toMs),
    pods: allPods.map((pod) => toObservedPod(pod, findProblem(pod, traces, sources))),
    runs: [object, ...owned].flatMap((each) => each?.succeededRun ?? []).map((run) => ({ ...run, problem })),
  };
}

/** Returns the name, image and workload of each container. These three values decide which exceptions apply to it. */
export function subjectsOf({ workload, containers }: WorkloadTraces) {
  return containers.map(([container, image]) => ({ container, image, workload }));
}

function toObservedPod(pod: Pod, problem: PodProblem | undefined): ObservedPod {
  const createdMs = toMs(pod.metadata.creationTimestamp);
  return { createdMs, startedMs: findStartMs(pod), phase: pod.status?.phase, problem };
}

/** Returns when a pod finished starting, or undefined if it is not ready and has not succeeded. */
export function findStartMs({ metadata, status }: Pod): number | undefined {
  // A pod counts as started when its condition Ready became true. For a pod that has succeeded, the last change of that
  // condition is the pod's end, and that time is used instead.
  const ready = status?.conditions?.find(({ type }) => type === 'Ready');
  const hasStarted = ready?.status === 'True' || status?.phase === 'Succeeded';
  return hasStarted ? Math.max(toMs(metadata.creationTimestamp), toMs(ready?.lastTransitionTime)) : undefined;
}

function findProblem(
  pod: Pod,
  traces: WorkloadTraces,
  { namespace, witness }: HistorySources,
): PodProblem | undefined {
  const { containerEvents } = namespace;
  const { agentNodes, outage } = namespace.agents;
  const name = pod.spec?.nodeName;
  if (!name || witness === undefined) return undefined;
  const events = containerEvents && eventsOfPod(pod.metadata, name, containerEvents);
  const note = findPodProblem(toPodContainers(pod), events);
  if (note !== undefined) return { kind: 'unsupported', note };
  const node = { name, hasReadyAgent: agentNodes?.has(name) };
  const problem = findEnforcementProblem({ node, outage, subjects: subjectsOf(traces) }, [witness]);
  if (problem !== undefined) return { ...problem, note: `node ${name}: ${problem.note}` };
  const [unchecked] = describeUncheckedStarts([pod], events);
  return unchecked === undefined ? undefined : { kind: 'startedUnchecked', note: unchecked.text };
}
