// Works out the state, such as `protected` or `monitored`, of each workload that has unfinished pods on nodes. The
// metrics and the OpenReports reports use it. The counts of a namespace are cached until something in it changes.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { countEach } from '@runtime-enforcer/api/base/counts';
import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { monitorWindowOf } from '@runtime-enforcer/api/policy/binding';
import { AGENT_COMPONENT, containerFieldPath } from '@runtime-enforcer/api/resources/container-event';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { type ExclusionReason, losesProtection } from '@runtime-enforcer/api/status/nodes/agent-placement';
import {
  type AgentEvent,
  eventsOfPod,
  findPodProblem,
  isContainerEvent,
  type PodContainers,
  toContainerEvents,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { addPodProtection, type Protection } from './workload-protection.ts';
import type { RunningWorkload } from './workload-reports.ts';
import {
  stateOfPod,
  leastClosed,
  leastProtected,
  type StateOfPod,
} from '@runtime-enforcer/api/status/workloads/workload-state';
import { isGone } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import { nextEnd } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { IndexedPod } from './pod-index.ts';
import type { PolicyReconciler } from '../writing/policy-reconciler.ts';
import type { StatusContext } from '../writing/status-writer.ts';
import type { WorkloadProtection } from '../metrics/protection-history.ts';
import type { StateCounts } from '../metrics/status-metrics.ts';

/**
 * The number of pods that are checked before the event loop may answer webhooks again. They take a few milliseconds.
 */
const PODS_PER_TURN = 200;
const EVENT_WATCH_SECONDS = 60;

interface CountedWorkload extends RunningWorkload, Pick<StateOfPod, 'shell'> {
  /**
   * One item for each pod that should be in protect mode, but runs on a node that cannot have an agent. The item says
   * why the node cannot have one, for example because it runs Windows. The list is empty for a DaemonSet.
   */
  readonly excludedPods: ExclusionReason[];
  readonly protection: Protection | undefined;
  readonly oldestPod: IndexedPod;
}

export interface WorkloadIndex {
  /** Drops the cached counts of a namespace. Call it when one of its pods or policies, or their state, has changed. */
  invalidate(namespace: string): void;
  /** Works out the current state of each workload in a namespace, without using the cached counts. */
  readonly workloadsIn: (namespace: string) => Promise<RunningWorkload[]>;
  /** Returns the numbers of workloads in each state, by namespace. */
  readonly counts: () => Promise<ReadonlyMap<string, StateCounts>>;
}

/** @param onEvent called when an agent's Event about a container in the namespace has changed */
export function createWorkloadIndex(
  { watches, pods, fleet, exclusions }: StatusContext,
  reconciler: Pick<PolicyReconciler, 'cache' | 'verdictOn'>,
  onEvent: (namespace: string) => void,
): WorkloadIndex {
  /**
   * The cached numbers of workloads in each state, by namespace. An entry expires at `untilMs`, because a workload's
   * state can change then, when temporary monitor mode or an exception ends.
   */
  const cache = new Map<string, { readonly counts: Promise<StateCounts>; readonly untilMs: number }>();

  const events = watches.view<AgentEvent, 'pod'>({
    resource: EVENTS,
    fieldSelector: `source=${AGENT_COMPONENT}`,
    transform: toAgentEvent,
    indexes: { pod: ({ involvedObject: { namespace, name } }) => [`${namespace}/${name}`] },
    // The API server sends no bookmarks on a watch of Events, so a quiet watch would be mistaken for a stalled one. A
    // short timeout makes the API server end the watch before that happens. The resource version of a quiet watch can
    // expire, so `410 Gone` is normal here and is logged only at debug level.
    timings: { watchSeconds: EVENT_WATCH_SECONDS },
    isExpected: isGone,
  });
  events.onChange(({ value }) => onEvent(value.involvedObject.namespace ?? ''));
  void events.synced.then(() => {
    for (const namespace of pods.namespaces()) onEvent(namespace);
  });

  /** Returns a function that works out the state of a pod. With `only`, it ignores the pod's other containers. */
  function createJudge(namespace: string): (pod: IndexedPod, only?: PodContainers) => StateOfPod {
    const policies = reconciler.cache.policiesIn(namespace);
    const byKey = new Map<string, WorkloadPolicy>(policies.map((each) => [toPolicyKey(each.metadata), each]));
    const implicit = summarizePolicies(policies);
    const former = reconciler.cache.formerIn(namespace);
    const nowMs = Date.now();
    return (pod, only) => {
      const { name, nodeName, traits } = pod;
      // An Event about the whole pod has an empty `fieldPath`.
      const fieldPaths = only && ['', ...only.active.map(containerFieldPath)];
      const ownEvents = eventsOfPod(
        pod,
        nodeName,
        toContainerEvents(events.byIndex('pod', `${namespace}/${name}`)),
      ).filter(({ fieldPath }) => fieldPaths?.includes(fieldPath) ?? true);
      const node = {
        name: nodeName,
        hasReadyAgent: fleet.nodes().byName.get(nodeName)?.isReady() === true,
        isAgentDown: fleet.nodes().byName.get(nodeName)?.isReady() === false,
        exclusion: exclusions.reasonOf(nodeName),
        verdictOf: ({ metadata }: WorkloadPolicy) => reconciler.verdictOn(toPolicyKey(metadata), nodeName),
      };
      const { labels, isProductPod } = traits;
      const containers = only ?? traits.containers;
      const workload = pods.workloadOf(pod);
      const problem = findPodProblem(containers, events.isSynced() ? ownEvents : undefined);
      const facts = { labels, isProductPod, containers: containers.active, node, former, problem, nowMs };
      return stateOfPod({ ...facts, workload, images: pod.images }, byKey.get(pod.policy), implicit);
    };
  }

  async function workloadsIn(namespace: string): Promise<CountedWorkload[]> {
    const judge = createJudge(namespace);
    const workloads = new Map<string, CountedWorkload>();
    for (const [index, pod] of pods.podsIn(namespace).entries()) {
      if (index % PODS_PER_TURN === 0) await nextTurn();
      const { kind, name } = pods.workloadOf(pod);
      const key = `${kind}/${name}`;
      const known = workloads.get(key);
      const oldestPod = known && known.oldestPod.createdAt <= pod.createdAt ? known.oldestPod : pod;
      const verdict = judge(pod);
      const { state, note } = (known && leastProtected([known, verdict])) ?? verdict;
      const names = verdict.policies.map(({ policy }) => policy.metadata.name);
      const policies = new Set([...(known?.policies ?? []), ...names]);
      const shell = leastClosed([verdict.shell, known?.shell ?? verdict.shell]);
      const excludedPods = known?.excludedPods ?? [];
      const exclusion = exclusions.reasonOf(pod.nodeName);
      if (exclusion !== undefined && losesProtection(kind, verdict.mode)) excludedPods.push(exclusion);
      // A debug container that no policy covers makes the pod's state `withoutPolicy`. But the workload's own containers
      // are as protected as before, so that must not raise the alert on lost protection.
      const { declared, withoutDebug } = pod.traits;
      const ownVerdict = withoutDebug === undefined ? verdict : judge(pod, withoutDebug);
      const protection = addPodProtection(known?.protection, ownVerdict, declared);
      const shown = { kind, name, state, note, policies, podUid: oldestPod.uid };
      workloads.set(key, { ...shown, shell, excludedPods, protection, oldestPod });
    }
    return [...workloads.values()];
  }

  function countsIn(namespace: string): Promise<StateCounts> {
    const nowMs = Date.now();
    const cached = cache.get(namespace);
    if (cached !== undefined && cached.untilMs > nowMs) return cached.counts;
    const windowEnds = reconciler.cache
      .policiesIn(namespace)
      .flatMap(({ spec }) => [Date.parse(monitorWindowOf(spec) ?? ''), nextEnd(spec.exceptions, nowMs)]);
    const counts = workloadsIn(namespace).then((workloads) => ({
      state: countEach(workloads.map(({ state }) => state)),
      shell: countEach(workloads.map(({ shell }) => shell)),
      excludedPods: countEach(workloads.flatMap(({ excludedPods }) => excludedPods)),
      protections: workloads.map(toWorkloadProtection),
    }));
    cache.set(namespace, { counts, untilMs: Math.min(...windowEnds.filter((endMs) => endMs > nowMs)) });
    return counts;
  }

  return {
    invalidate: (namespace) => void cache.delete(namespace),
    workloadsIn,
    async counts() {
      const byNamespace = new Map<string, StateCounts>();
      for (const namespace of pods.namespaces()) byNamespace.set(namespace, await countsIn(namespace));
      return byNamespace;
    },
  };
}

function toWorkloadProtection({ kind, name, protection, oldestPod }: CountedWorkload): WorkloadProtection {
  const { traits, images, createdAt } = oldestPod;
  const repositories = images
    .filter(([container]) => traits.declared.main.includes(container))
    .map(([, image]) => repositoryOf(image));
  return { kind, name, protection, repositories: [...new Set(repositories)], createdAtMs: createdAt };
}

/**
 * Extracts the cached fields from an agent's Event. Returns undefined unless it is about the binding of a container.
 */
function toAgentEvent(object: KubeObject): AgentEvent | undefined {
  const {
    reason = '',
    message = '',
    lastTimestamp = '',
    source = {},
    involvedObject,
  } = object as KubeObject & AgentEvent;
  const event = { reason, message, lastTimestamp, source, involvedObject };
  return isContainerEvent(event) ? event : undefined;
}
