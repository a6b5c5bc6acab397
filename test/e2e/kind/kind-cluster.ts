import { homedir } from 'node:os';
import { dirname } from 'node:path';
import { parse } from 'yaml';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { cacheDirectory } from '../../../tools/host/cache.ts';
import { type CommandResult, KindDemo } from '../../../tools/kind-demo/kind-demo.ts';
import { createPluginRunnerWith, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { connectNode, HOST_ADDRESS, NODE_ADDRESS } from '../../harness/whole-cluster/cluster-network.ts';
import { type GuestNode, startSupervisedGuest } from '../../harness/whole-cluster/guest-node.ts';
import { writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { DISK_VARIABLE, given } from '../../harness/whole-cluster/whole-cluster.ts';
import {
  ARCHIVES_VARIABLE,
  CONTROL_PLANE,
  ETCD_TAG,
  NODE_IMAGE,
  PATCHES,
  podNetworkOf,
  WORKER,
} from './names.ts';

const MEMORY_MIB = 8_192;
const COMMAND_BUDGET_MS = 1_200_000;
const ARCHIVES = '/run/payload/images';
const CONFIG = '/run/payload/kind.json';

const CONTROLLERS = [
  'bootstrapsigner',
  'clusterrole-aggregation',
  'csrapproving',
  'csrsigning',
  'daemonset',
  'deployment',
  'endpointslice',
  'garbagecollector',
  'job',
  'namespace',
  'nodelifecycle',
  'replicaset',
  'root-ca-cert-publisher',
  'serviceaccount',
];
/** The nodes have no images of kube-proxy and CoreDNS. The other settings let the control plane work on an emulated machine. */
const KUBEADM_PATCHES = [
  { kind: 'InitConfiguration', skipPhases: ['preflight', 'addon'], patches: { directory: PATCHES } },
  {
    kind: 'ClusterConfiguration',
    featureGates: { PublicKeysECDSA: true },
    etcd: { local: { imageTag: ETCD_TAG, extraArgs: { 'unsafe-no-fsync': 'true' } } },
    apiServer: {
      timeoutForControlPlane: '10m',
      extraArgs: {
        'enable-aggregator-routing': 'true',
        'enable-priority-and-fairness': 'false',
        'request-timeout': '5m',
      },
    },
    controllerManager: {
      extraArgs: {
        'leader-elect': 'false',
        'node-monitor-grace-period': '10m',
        controllers: CONTROLLERS.join(),
      },
    },
    scheduler: { extraArgs: { 'leader-elect': 'false' } },
  },
  { kind: 'KubeletConfiguration', clusterDNS: [HOST_ADDRESS] },
];
const CLUSTER = {
  apiVersion: 'kind.x-k8s.io/v1alpha4',
  kind: 'Cluster',
  nodes: [{ role: 'control-plane' }, { role: 'worker' }],
  networking: { disableDefaultCNI: true, kubeProxyMode: 'none' },
  kubeadmConfigPatches: KUBEADM_PATCHES.map((patch) => JSON.stringify(patch)),
};

/** A cluster of kind in a guest. kubectl and the plugin run on the host. */
export interface KindCluster {
  /** The guest. */
  readonly node: GuestNode;
  readonly user: PluginRunner;
  /** Runs a line in the guest's shell, and returns what it prints. @throws Error with that if it fails */
  shell(line: string): Promise<string>;
}

/** Creates the cluster in the network namespace of this process. `cleanUp` stops it. */
export async function createKindCluster(cleanUp: AsyncDisposableStack): Promise<KindCluster> {
  connectNode();
  const archives = given(ARCHIVES_VARIABLE);
  const payload = [
    { path: ARCHIVES, source: archives },
    { path: CONFIG, source: Buffer.from(JSON.stringify(CLUSTER)) },
  ];
  const node = await startSupervisedGuest({ disk: given(DISK_VARIABLE), payload, memoryMib: MEMORY_MIB });
  cleanUp.defer(() => node.stop());
  await eventually('the guest responds', () => node.read('mkdir', '-p', dirname(archives)));
  await node.read('ln', '-s', ARCHIVES, archives);
  const shell = (line: string): Promise<string> => runLine(node, line);
  await createDemo({ shell }).createOrReuseCluster();

  for (const name of [CONTROL_PLANE, WORKER]) await addRoutes(node, await addressOf(node, name));
  const kubeconfig = (await node.read('kind', 'get', 'kubeconfig', '--internal')).replace(
    `//${CONTROL_PLANE}:`,
    `//${await addressOf(node, CONTROL_PLANE)}:`,
  );
  const user = await createPluginRunnerWith(parse(kubeconfig) as Record<string, unknown>);
  cleanUp.defer(() => user.stop());
  return { node, user, shell };
}

/**
 * The steps of `npm run demo:kind`, with kind in the guest, and the other tools on the host. Two commands get further
 * options: the cluster has the tests' node image, and the chart has the limits that an emulated machine needs.
 */
export function createDemo(
  cluster: Pick<KindCluster, 'shell'> & Partial<KindCluster>,
  print: (line: string) => void = () => undefined,
): KindDemo {
  const { user } = cluster;
  const run = async (line: string): Promise<CommandResult> => {
    if (line.startsWith('kind ')) {
      const options = line.startsWith('kind create ')
        ? ` --image ${NODE_IMAGE} --config ${CONFIG} --retain`
        : '';
      return { code: 0, stdout: await cluster.shell(line + options), stderr: '' };
    }
    if (user === undefined) throw new Error(`the cluster does not exist yet: ${line}`);
    const values = line.startsWith('helm ') ? ` --values ${await writeTestValues({ user })}` : '';
    const env = line.startsWith('npm ')
      ? { PATH: process.env['PATH'] ?? '', HOME: homedir(), XDG_CACHE_HOME: dirname(cacheDirectory()) }
      : {};
    const result = await user.command(line + values, { env, limitMs: COMMAND_BUDGET_MS });
    await note(`$ ${line}\n${result.stdout}${result.stderr}`);
    return result;
  };
  return new KindDemo({ run, print }, { clusterName: 'kind', imageDirectory: given(ARCHIVES_VARIABLE) });
}

export async function addressOf(guest: GuestNode, nodeName: string): Promise<string> {
  const format = '{{.NetworkSettings.Networks.kind.IPAddress}}';
  return (await guest.read('podman', 'inspect', '--format', format, nodeName)).trim();
}

/** The line runs in the background, because it can take longer than the guest's limit for a command. */
async function runLine(guest: GuestNode, line: string): Promise<string> {
  const start = performance.now();
  const script =
    'mkfifo /run/ended; (sh -ec "$0" > /run/printed 2>&1; echo $? > /run/ended) > /dev/null 2>&1 &';
  await guest.read('sh', '-c', script, line);
  const code = await eventually(`${line} ends`, () => guest.read('cat', '/run/ended'), COMMAND_BUDGET_MS);
  const printed = await guest.read('sh', '-c', 'rm /run/ended; cat /run/printed');
  await note(`$ ${line} (${Math.round((performance.now() - start) / 1_000)} s)\n${printed}`);
  if (code !== '0\n') throw new Error(`${line} ended with code ${code}${printed}`);
  return printed;
}

/** Routes a node's address and its pods through the guest. */
async function addRoutes(guest: GuestNode, address: string): Promise<void> {
  const pods = podNetworkOf(address.slice(address.lastIndexOf('.') + 1));
  await guest.read('ip', 'route', 'add', pods, 'via', address);
  for (const target of [address, pods])
    await runHostCommand(['ip', 'route', 'add', target, 'via', NODE_ADDRESS]);
}
