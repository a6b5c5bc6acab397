// What the tests of the switch in rounds share.
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { anyPolicyOf } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { ClusterCache } from '../../../kubectl-plugin/src/ui/server/cluster-cache.ts';
import { parseRoute } from '../../../kubectl-plugin/src/ui/server/route.ts';
import { toFrame } from '../../../kubectl-plugin/src/ui/server/views.ts';
import {
  type ClusterOptions,
  type MemoryCluster,
  startCluster,
} from '../../harness/memory-cluster/cluster.ts';
import type { Exec } from '../../harness/memory-cluster/memory-workload.ts';

export type Start = readonly [path: string, facts: Exec];

export const MINER: Start = ['/tmp/miner', { fileState: 'Created' }];
export const RECORD = "policy set only-images '*' violationArguments=Record -A --wait";
export const ALLOW = 'policy allow only-images --from-violations -A --yes --wait';

export function shell(command: string, facts: Exec = {}): Start {
  return ['/usr/bin/dash', { command: ['sh', '-c', command], ...facts }];
}

/** A pod counts as started under the rules only from the next second on. */
export async function monitor(cluster: MemoryCluster, scope = 'cluster'): Promise<void> {
  await cluster.run(`protect ${scope} --restrict`);
  await cluster.advance('1s');
}

export async function startRecording(options: ClusterOptions = {}): Promise<MemoryCluster> {
  const cluster = await startCluster(options);
  await monitor(cluster);
  await cluster.run(RECORD);
  return cluster;
}

/** Lets the programs reconnect afterwards. */
export async function pass(cluster: MemoryCluster, duration: string): Promise<void> {
  await cluster.untilQuiet();
  await cluster.skip(duration);
  await cluster.advance('90s');
}

/** Of the cluster policy, or else of the policy of `shop`. */
export function exceptionsIn(cluster: MemoryCluster): readonly PolicyException[] {
  const stored = cluster.clusterPolicy('only-images') ?? cluster.policy('only-images');
  return stored === undefined ? [] : (anyPolicyOf(stored).spec.exceptions ?? []);
}

/** The workload or the image of each exception by which somebody waits. */
export function listWaiting(cluster: MemoryCluster): string[] {
  return exceptionsIn(cluster)
    .filter(isUntilReady)
    .map(({ workload, image = '' }) => workload?.name ?? image)
    .sort();
}

/** What the server of the page sends. */
export async function viewOf(cluster: MemoryCluster, query: string) {
  const cache = new ClusterCache(cluster.api.client, undefined);
  cache.start();
  await cluster.advance('1s');
  const { view } = toFrame(cache.snapshot(), parseRoute(query), { context: '', scope: '' });
  await cluster.finish(cache.stop());
  return view;
}

/** The printed commands that begin with these words. */
export function findCommands(output: string, words: string): string[] {
  const commands = Array.from(output.matchAll(/^ +kubectl runtime-enforcer (.*)/gm), ([, line = '']) => line);
  return commands.filter((line) => line.startsWith(words));
}
