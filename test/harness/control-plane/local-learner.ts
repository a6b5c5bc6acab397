import { type ClusterLearner, createClusterLearner } from '@runtime-enforcer/agent/learning/cluster-learner';
import { PodCache } from '@runtime-enforcer/agent/pods/pod-cache';
import { parseLearningSelector } from '@runtime-enforcer/agent/options/learning-selector';
import type { WriterTimings } from '@runtime-enforcer/agent/learning/proposal-writer';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import type { BoundContainer } from '@runtime-enforcer/agent/base/bound-container';
import type { RecordKey } from '@runtime-enforcer/agent/kernel/enforcer';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { syntheticContainer, syntheticExec, type SyntheticPod } from './synthetic-exec.ts';

/** Fast enough for a test to wait for. */
export const FAST: Partial<WriterTimings> = {
  debounceMs: 100,
  intervalMs: 300,
  writesPerSecond: 20,
  promotedMs: 300,
  invalidRetryMs: 300,
  backOff: { baseMs: 100, maxMs: 1_000, jitter: 1 },
};

/** A learner in this process, fed with synthetic execs. */
export interface LocalLearner {
  readonly learner: ClusterLearner;
  readonly pods: PodCache;
  readonly counts: ReadonlyMap<string, number>;
  /** Lines of its log. */
  readonly lines: readonly string[];
  /** The containers of its node, in each of which `/bin/runs` runs. */
  readonly containers: BoundContainer[];
  readonly exec: (pod: SyntheticPod, path: string, more?: Partial<BoundContainer>) => void;
  /** The same exec again, as the kernel counts it. */
  readonly repeat: (pod: SyntheticPod, path: string) => void;
}

/** Not started yet. */
export function localLearner(
  client: ApiClient,
  selector: string,
  customWorkloads: readonly WorkloadType[] = [],
): LocalLearner {
  const counts = new Map<string, number>();
  const lines: string[] = [];
  const note = (fields: object, message: string) => void lines.push(`${message} ${JSON.stringify(fields)}`);
  const containers: BoundContainer[] = [];
  const pods = new PodCache(client, customWorkloads);
  const learner = createClusterLearner({
    client,
    pods,
    nodeName: 'here',
    isPromoted: () => false,
    selector: parseLearningSelector(selector) ?? [],
    observations: new KeptLog<NodeObservation>({ incarnation: 'here' }),
    containers: () => containers,
    readRunning: () =>
      Promise.resolve([{ pid: 1, path: Buffer.from('/bin/runs'), kind: 'file', otherMountNamespace: false }]),
    log: { debug: note, info: note, warn: note, error: note },
    counters: {
      add: (name, by = 1) => void counts.set(name, (counts.get(name) ?? 0) + by),
      value: (name) => counts.get(name) ?? 0,
    },
    timings: { writer: FAST },
  });
  let repeats = 1n;
  return {
    learner: { ...learner, stop: () => pods.stop().then(() => learner.stop()) },
    pods,
    counts,
    lines,
    containers,
    exec: (pod, path, more) => learner.events([syntheticExec(syntheticContainer(pod, more), path)]),
    repeat(pod, path) {
      const container = syntheticContainer(pod);
      const key = `${container.containerId} ${path}` as RecordKey;
      const nowMs = Date.now();
      learner.counts([
        {
          key,
          slot: 1,
          generation: 1,
          container,
          pathHash: 1n,
          mode: undefined,
          reason: undefined,
          count: ++repeats,
          firstMs: nowMs,
          lastMs: nowMs,
        },
      ]);
    },
  };
}

/** The paths of the container `main` in a proposal. */
export function allowedIn(proposal: KubeObject | undefined): readonly string[] {
  const spec = proposal?.['spec'] as
    | { rulesByContainer?: Record<string, { executables: { allowed: string[] } }> }
    | undefined;
  return spec?.rulesByContainer?.['main']?.executables.allowed ?? [];
}
