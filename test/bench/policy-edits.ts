import { setTimeout as delay } from 'node:timers/promises';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { BenchCluster } from '../harness/host-agent/bench-cluster.ts';
import type { LogLine } from '../harness/host-agent/host-process.ts';
import { WORKLOAD_CONTAINER, WORKLOAD_NAMESPACE, workloadLists } from '../harness/host-agent/workload.ts';

const EDITS = 300;
/** Coprime with the policy counts, so that edits are spread out. */
const STRIDE = 61;
const PAUSE_MS = 30;
const ENFORCED_TIMEOUT_MS = 30_000;

/** Tracks the policy versions that the agent logs as loaded. */
export interface LoadedVersions {
  readonly onLine: (line: LogLine) => void;
  /** The time of the log line, from `performance.now()`. Rejects after 30 s. */
  at(policy: string, generation: number): Promise<number>;
}

export function followLoadedVersions(): LoadedVersions {
  const reported = new Map<string, PromiseWithResolvers<number>>();
  const version = (policy: string, generation: number): PromiseWithResolvers<number> => {
    const key = `${policy} ${generation}`;
    const known = reported.get(key) ?? Promise.withResolvers<number>();
    reported.set(key, known);
    return known;
  };
  return {
    onLine({ msg, policy, generation }) {
      if (msg !== 'policy loaded' || policy === undefined || generation === undefined) return;
      version(policy, generation).resolve(performance.now());
    },
    async at(policy, generation) {
      const late = delay(ENFORCED_TIMEOUT_MS, undefined, { ref: false }).then(() => {
        throw new Error(`the agent has not loaded generation ${generation} of ${policy}`);
      });
      return await Promise.race([version(policy, generation).promise, late]);
    },
  };
}

/** Edits policies one at a time. Resolves with the milliseconds from each API response until the policy is loaded. */
export async function measureEdits(
  { plane }: BenchCluster,
  loaded: LoadedVersions,
  policies: number,
): Promise<number[]> {
  const lists = [...workloadLists(policies)];
  const times: number[] = [];
  for (let edit = 0; edit < EDITS; edit++) {
    const number = (edit * STRIDE) % policies;
    const name = `policy-${number}`;
    const allowed = [`/opt/edited/tool${edit}`, ...(lists[number] ?? []).slice(1)];
    const answer = await plane.admin.client.request({
      method: 'PATCH',
      path: objectPath({ resource: WORKLOAD_POLICIES, namespace: WORKLOAD_NAMESPACE, name }),
      patchType: 'application/merge-patch+json',
      body: { spec: { rulesByContainer: { [WORKLOAD_CONTAINER]: { executables: { allowed } } } } },
    });
    const acceptedMs = performance.now();
    const { generation } = (answer as { readonly metadata: { readonly generation: number } }).metadata;
    const enforcedMs = await loaded.at(`${WORKLOAD_NAMESPACE}/${name}`, generation);
    // The watch may be faster than the answer.
    times.push(Math.max(0, enforcedMs - acceptedMs));
    await delay(PAUSE_MS);
  }
  return times;
}
