import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runHostCommand } from '../../tools/host/host-command.ts';
import { startBenchCluster, type BenchCluster } from '../harness/host-agent/bench-cluster.ts';
import { startClusterHostAgent, type ClusterHostAgent } from './cluster-host-agent.ts';
import { type Report } from './figure.ts';
import { bundleHostAgent, inTemporaryDirectory } from '../harness/host-agent/host-agent.ts';
import { createHostContainers, type HostContainer } from '../harness/host-agent/host-containers.ts';
import { createMemoryCgroup } from './memory-cgroup.ts';

const BYTES_PER_MIB = 1024 * 1024;

export interface Bench {
  readonly cluster: BenchCluster;
  /** Node's arguments. */
  readonly bundle: readonly string[];
  /** The location for a private copy of Node.js. */
  readonly node: string;
  readonly report: Report;
}

/** Provides an API server and the bundled agent. */
export async function withBench(report: Report, action: (bench: Bench) => Promise<void>): Promise<void> {
  await inTemporaryDirectory(async (directory) => {
    const cluster = await startBenchCluster();
    try {
      const bundle = await bundleHostAgent(join(directory, 'bundle'));
      await action({ cluster, bundle, node: join(directory, 'node'), report });
    } finally {
      await cluster.stop();
    }
  });
}

/** Runs an agent in its own cgroup, with an uncached copy of Node.js: page cache is charged to the first reader. */
export async function withCharged(
  { cluster, bundle, node, report }: Bench,
  options: Omit<Parameters<typeof startClusterHostAgent>[0], 'directory' | 'command' | 'access'> & {
    readonly way: 'counted' | 'direct';
  },
  action: (agent: ClusterHostAgent, reportMemory: (name: string) => Promise<void>) => Promise<void>,
): Promise<void> {
  await copyUnread(process.execPath, node);
  await inTemporaryDirectory(async (directory) => {
    const cgroup = await createMemoryCgroup();
    try {
      const agent = await startClusterHostAgent({
        ...options,
        directory,
        command: [...cgroup.enter, node, ...bundle],
        access: await cluster.access(directory, options.way),
      });
      try {
        await action(agent, async (name) => {
          const memory = {
            rss: await agent.residentBytes(),
            cgroup: await cgroup.chargedBytes(),
            peak: await cgroup.peakBytes(),
            ...(await cgroup.userBytes()),
          };
          for (const [kind, bytes] of Object.entries(memory))
            if (bytes !== undefined) report(`${kind}_${name}_mib`, bytes / BYTES_PER_MIB, 'MiB');
        });
      } finally {
        await agent.stop();
      }
    } finally {
      await cgroup.remove();
    }
  });
}

/** Copies a file and drops the copy from the page cache. */
async function copyUnread(from: string, to: string): Promise<void> {
  await rm(to, { force: true });
  await runHostCommand(['install', '--mode=755', from, to]);
  await runHostCommand(['dd', `of=${to}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0']);
}

export async function withContainers(
  policies: readonly (string | undefined)[],
  action: (containers: readonly HostContainer[]) => Promise<void>,
): Promise<void> {
  const made = await createHostContainers(policies);
  try {
    await action(made.containers);
  } finally {
    await made.remove();
  }
}
