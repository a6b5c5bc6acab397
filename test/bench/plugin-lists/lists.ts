// Measures what the plugin transfers and uses in a cluster with pods of a realistic size.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { collectionPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { EXIT_FINDING, EXIT_OK } from '../../../kubectl-plugin/src/base/exit-code.ts';
import { connect } from '../../../kubectl-plugin/src/cluster/connection.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { setup } from '../../harness/plugin/package-plugin.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { serveApi } from '../age/served-api.ts';
import { createReport, type Measured, median, type Report } from '../figure.ts';
import { measureChildren } from '../processor-time.ts';
import { CountingLink } from './counting-link.ts';
import { type Copies, copyShops, createAgents, createShop, readObjects, WORKLOADS_OF_SHOP } from './shops.ts';

const SHOPS = 20;
const GROWTH = 10;
const NEIGHBOURS = 2_000;
const RUNS = 5;
const POLL_MS = 10;
const MEGABYTE = 1e6;

const KUBECTL_GET = 'get pods,deployments,statefulsets,daemonsets,replicasets,jobs,cronjobs,wp,wpp -A';
const WORKLOADS = 'runtime-enforcer workloads -A';
const OF_ONE_WORKLOAD = ['deploy/shop-0x-0', 'sts/shop-0x-12', 'ds/shop-0x-13'].flatMap((workload) => [
  `unprotect ${workload} --for 1h --reason test --dry-run`,
  `explain ${workload} /tmp/tool -c app`,
]);
const OF_CLUSTER: Readonly<Record<string, string>> = {
  workloads: 'workloads -A',
  violations: 'violations -A',
  status: 'status -A',
  doctor: 'doctor',
  export: 'export -A',
  policy_list: 'policy list -A',
  policy_exceptions: 'policy exceptions -A',
  protect_cluster: 'protect cluster --mode protect --dry-run=client',
  protect_workloads: 'protect workloads -A --dry-run=client',
  unprotect_workloads: 'unprotect workloads -A --mode monitor --dry-run=client',
};

type Copy = (copies: Copies) => MemoryApi;

export async function benchPluginLists(report: (measured: Measured) => void): Promise<void> {
  const emit = createReport('plugin.lists', report);
  await setup();
  await using stack = new AsyncDisposableStack();
  const plane = stack.adopt(await startControlPlane(), (each) => each.stop());
  const shell = stack.adopt(await createPluginRunner(plane, 'space-0x'), (each) => each.stop());
  const { client } = plane.admin;
  const createHalf = async (first: number) =>
    await Promise.all(Array.from({ length: SHOPS / 2 }, (_, index) => createShop(client, first + index)));
  await installCustomResources(client);
  await createAgents(client);
  await createHalf(0);
  await measureTransfer(shell, Number(new URL(plane.url).port), emit);
  await createHalf(SHOPS / 2);
  await compareWithKubectl(shell, emit);

  const stored = await readObjects(client);
  await plane.stop();
  const copy: Copy = (copies) => copyShops(stored, SHOPS, copies);
  await measureNeighbours(shell, copy, emit);
  await measureGrowth(shell, copy, emit);
}

async function measureTransfer(shell: PluginRunner, port: number, emit: Report): Promise<void> {
  using link = await CountingLink.start(port);
  const server = `https://127.0.0.1:${link.port}`;
  await measure(shell, `${WORKLOADS} --server ${server}`);
  emit('transfer_mb', link.receivedBytes / MEGABYTE, 'MB');

  const flags = { kubeconfig: (await shell.environment())['KUBECONFIG'] ?? '', server };
  const connection = connect({ flags, note: console.error, interactive: false });
  try {
    // The first request opens the connection, whose handshakes do not count.
    await connection.client.request({ path: '/version' });
    link.countsRoundTrips = true;
    const page = await connection.client.request({ path: collectionPath(PODS), query: { limit: 500 } });
    emit('page_round_trips', link.roundTrips, 'round trips');
    emit('pod_kb', JSON.stringify(page).length / 500 / 1_000, 'KB');
  } finally {
    await connection.close();
  }
}

/** Runs the two commands in turns, so that a busy machine slows both alike. */
async function compareWithKubectl(shell: PluginRunner, emit: Report): Promise<void> {
  // This run fills kubectl's cache of the API's resources.
  await measure(shell, KUBECTL_GET);
  const [ofKubectl, ofPlugin]: [Usage[], Usage[]] = [[], []];
  for (let run = 0; run < RUNS; run++) {
    ofKubectl.push(await measure(shell, KUBECTL_GET));
    ofPlugin.push(await measure(shell, WORKLOADS));
  }
  for (const [field, name, unit] of [
    ['seconds', 'cpu', 's'],
    ['mebibytes', 'memory', 'MiB'],
  ] as const) {
    const baseline = median(ofKubectl.map((each) => each[field]));
    emit(`kubectl_${name}_${unit.toLowerCase()}`, baseline, unit);
    emit(`${name}_ratio`, median(ofPlugin.map((each) => each[field])) / baseline, 'times');
  }
}

/** Reports how much more a command about one workload reads beside 2,000 others. The bytes are not compressed. */
async function measureNeighbours(shell: PluginRunner, copy: Copy, emit: Report): Promise<void> {
  async function countBytes(shops: number): Promise<number[]> {
    return await withServer(shell, copy({ shops, isTogether: true }), async (kubeconfig) => {
      const [, port] = /127\.0\.0\.1:(\d+)/.exec(readFileSync(kubeconfig, 'utf8')) ?? [];
      const counts: number[] = [];
      for (const line of OF_ONE_WORKLOAD) {
        using link = await CountingLink.start(Number(port));
        await measure(
          shell,
          `runtime-enforcer ${line} -n space-0x --server http://127.0.0.1:${link.port}`,
          kubeconfig,
        );
        counts.push(link.receivedBytes);
      }
      return counts;
    });
  }
  const few = await countBytes(1);
  const many = await countBytes(1 + NEIGHBOURS / WORKLOADS_OF_SHOP);
  emit(
    'neighbours_mb',
    Math.max(...many.map((bytes, index) => bytes - (few[index] ?? NaN))) / MEGABYTE,
    'MB',
  );
}

async function measureGrowth(shell: PluginRunner, copy: Copy, emit: Report): Promise<void> {
  async function measureAll(shops: number): Promise<Usage[]> {
    return await withServer(shell, copy({ shops, isTogether: false }), async (kubeconfig) => {
      const usages: Usage[] = [];
      for (const line of Object.values(OF_CLUSTER))
        usages.push(await measure(shell, `runtime-enforcer ${line}`, kubeconfig));
      return usages;
    });
  }
  const usual = await measureAll(SHOPS);
  const large = await measureAll(SHOPS * GROWTH);
  const factors = Object.keys(OF_CLUSTER).map((name, index) => {
    const [seconds = NaN, largeSeconds = NaN] = [usual[index]?.seconds, large[index]?.seconds];
    emit(`${name}_cpu_s`, seconds, 's');
    emit(`${name}_large_cpu_s`, largeSeconds, 's');
    return largeSeconds / seconds;
  });
  emit('worst_growth', Math.max(...factors), 'times');
}

async function withServer<T>(
  shell: PluginRunner,
  api: MemoryApi,
  work: (kubeconfig: string) => Promise<T>,
): Promise<T> {
  const kubeconfig = join(shell.directory, 'memory');
  const stopServer = await serveApi(api, kubeconfig);
  try {
    return await work(kubeconfig);
  } finally {
    stopServer();
  }
}

interface Usage {
  /** The processor time, in user mode and in the kernel. */
  readonly seconds: number;
  /** The peak of the resident memory. */
  readonly mebibytes: number;
}

/** Runs kubectl, which replaces itself with the plugin, so that one process has all costs. */
async function measure(shell: PluginRunner, line: string, kubeconfig?: string): Promise<Usage> {
  const env = { ...(await shell.environment()), ...(kubeconfig !== undefined && { KUBECONFIG: kubeconfig }) };
  let peakKib = 0;
  const seconds = await measureChildren(async () => {
    const child = spawn('kubectl', line.split(' '), { env, stdio: ['ignore', 'ignore', 'pipe'] });
    const poll = setInterval(() => {
      const status = readFileSync(`/proc/${child.pid}/status`, 'utf8');
      peakKib = Math.max(peakKib, Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0));
    }, POLL_MS);
    child.on('exit', () => clearInterval(poll));
    const [stderr] = await Promise.all([text(child.stderr), once(child, 'close')]);
    if (child.exitCode !== EXIT_OK && child.exitCode !== EXIT_FINDING)
      throw new Error(`kubectl ${line} exited with ${child.exitCode}: ${stderr}`);
  });
  return { seconds, mebibytes: peakKib / 1_024 };
}
