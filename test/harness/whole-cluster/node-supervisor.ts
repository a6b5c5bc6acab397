import { execFile, execFileSync, spawn } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { link, mkdir, readdir, readFile, realpath, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import {
  createBridgeNetwork,
  HOST_ADDRESS,
  NETWORK_PREFIX_LENGTH,
  NODE_ADDRESS,
  POD_NETWORK,
} from './cluster-network.ts';
import {
  AGENT_LOGS,
  CONTAINERD_DIRECTORY,
  CONTROL_PORT,
  KUBECONFIG,
  KUBELET,
  KUBELET_CONFIG,
  NODE_NAME,
  STATIC_PODS,
} from './node-files.ts';

const RESTART_MS = 1_000;
const CONTAINER_LOGS = '/var/log/containers';
const LOG_LINK_MS = 2_000;
const DEBIAN_CONTAINERD = '/usr/bin/containerd';
/** The same in every guest. */
const COMMON_CONTAINERD_CONFIG = '/run/guest/containerd.toml';
const CONTAINERD_CONFIG = '/run/containerd.toml';
/** The timeouts that docs/reference/compatibility.md recommends raising on slow nodes. */
const NRI_TIMEOUTS = `
[plugins.'io.containerd.nri.v1.nri']
  plugin_request_timeout = '10s'
`;
/**
 * Sets Debian's CNI directory and enables the NRI validator. Also slows the collection of container statistics, which
 * by default runs every second and uses a third of an emulated node's CPU.
 */
const NEWER_CONTAINERD_CONFIG = `
[plugins.'io.containerd.cri.v1.runtime']
  stats_collect_period = '60s'

[plugins.'io.containerd.cri.v1.runtime'.cni]
  bin_dirs = ['/usr/lib/cni']

[plugins.'io.containerd.nri.v1.nri'.default_validator]
  enable = true
`;
const CGROUPS = '/sys/fs/cgroup';
/** About the CPU weight that kubelet gives to all pods together on a node with one CPU. */
const SYSTEM_CPU_WEIGHT = '40';
/** Go's garbage collection is expensive on an emulated node, and the node has memory to spare. */
const GO_ENVIRONMENT = { GOGC: '400' };
const COMMAND_LIMIT_MS = 120_000;
const OUTPUT_LIMIT_BYTES = 16 * 1024 * 1024;
const MODULES = [
  'virtio_net',
  'bridge',
  'br_netfilter',
  'veth',
  'nf_conntrack',
  'nft_compat',
  'nft_chain_nat',
];
const SETTINGS = {
  'net/ipv4/ip_forward': '1',
  'net/bridge/bridge-nf-call-iptables': '1',
  'vm/overcommit_memory': '1',
  'kernel/panic': '10',
  'fs/inotify/max_user_instances': '1024',
};
/** containerd loads this file when it appears. */
const CNI_CONFIG = '/etc/cni/net.d/10-bridge.conflist';

/** The result of a command on the node. */
export interface NodeCommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs in the guest: joins the cluster, then executes the host's commands until it is released. */
async function superviseNode(): Promise<void> {
  for (const name of MODULES) execFileSync('modprobe', [name]);
  for (const [name, value] of Object.entries(SETTINGS)) await writeFile(`/proc/sys/${name}`, value);
  const ip = (...args: readonly string[]): void => void execFileSync('ip', args);
  ip('addr', 'add', `${NODE_ADDRESS}/${NETWORK_PREFIX_LENGTH}`, 'dev', 'eth0');
  ip('link', 'set', 'eth0', 'up');
  ip('route', 'add', 'default', 'via', HOST_ADDRESS);
  await writeFile('/etc/resolv.conf', `nameserver ${HOST_ADDRESS}\n`);
  if (existsSync(KUBELET)) await joinCluster();
  const released = serveHost();
  console.log('the node is up');
  await released;
}

async function joinCluster(): Promise<void> {
  await mkdir('/etc/cni/net.d', { recursive: true });
  await writeFile(CNI_CONFIG, JSON.stringify(createBridgeNetwork(POD_NETWORK)));
  await mkdir(STATIC_PODS, { recursive: true });
  await joinSystemCgroup();
  await keepContainerd();
  keepKubelet();
  await mkdir(AGENT_LOGS, { recursive: true });
  setInterval(() => void linkAgentLogs(), LOG_LINK_MS);
}

/**
 * Moves this process into a cgroup that kubelet and containerd then inherit, as systemd would arrange it. In the root
 * cgroup, each of their threads would outweigh all pods together. On a slow host, their polling then starves the
 * controller until its liveness probe fails.
 */
async function joinSystemCgroup(): Promise<void> {
  await writeFile(`${CGROUPS}/cgroup.subtree_control`, '+cpu');
  await mkdir(`${CGROUPS}/system`, { recursive: true });
  await writeFile(`${CGROUPS}/system/cpu.weight`, SYSTEM_CPU_WEIGHT);
  await writeFile(`${CGROUPS}/system/cgroup.procs`, String(process.pid));
}

/** kubelet deletes the log with the pod, and so what an agent wrote at its exit. */
async function linkAgentLogs(): Promise<void> {
  const names = await readdir(CONTAINER_LOGS).catch(() => []);
  for (const name of names.filter((each) => each.includes('_agent-'))) {
    const kept = `${AGENT_LOGS}/${name}`;
    if (existsSync(kept)) continue;
    // The pod can be deleted meanwhile.
    await realpath(`${CONTAINER_LOGS}/${name}`)
      .then(async (log) => await link(log, kept))
      .catch(() => undefined);
  }
}

/** Uses the containerd from the host, which has the NRI validator, or else Debian's. */
async function keepContainerd(): Promise<void> {
  const isNewer = existsSync(CONTAINERD_DIRECTORY);
  const config = await readFile(COMMON_CONTAINERD_CONFIG, 'utf8');
  await writeFile(CONTAINERD_CONFIG, config + NRI_TIMEOUTS + (isNewer ? NEWER_CONTAINERD_CONFIG : ''));
  // containerd looks up its shim in PATH.
  if (isNewer) process.env['PATH'] = `${CONTAINERD_DIRECTORY}:${process.env['PATH'] ?? ''}`;
  keep('containerd', isNewer ? 'containerd' : DEBIAN_CONTAINERD, ['--config', CONTAINERD_CONFIG]);
}

function keepKubelet(): void {
  keep('kubelet', KUBELET, [
    `--config=${KUBELET_CONFIG}`,
    `--kubeconfig=${KUBECONFIG}`,
    `--hostname-override=${NODE_NAME}`,
    `--node-ip=${NODE_ADDRESS}`,
    // Collecting container statistics is expensive on an emulated node.
    '--housekeeping-interval=60s',
  ]);
}

/** Starts a program with its own log file, and restarts it whenever it exits. */
function keep(name: string, program: string, args: readonly string[]): void {
  const log = openSync(`/var/log/${name}.log`, 'a');
  const child = spawn(program, args, {
    stdio: ['ignore', log, log],
    env: { ...process.env, ...GO_ENVIRONMENT },
  });
  console.log(`${name} is process ${child.pid ?? 0}`);
  child.once('exit', (code, signal) => {
    console.log(`${name} ended with ${signal ?? `code ${code ?? 0}`}`);
    closeSync(log);
    setTimeout(() => keep(name, program, args), RESTART_MS);
  });
}

/** Runs commands received as JSON arrays and responds with their results. Resolves on `/release`. */
async function serveHost(): Promise<void> {
  const released = Promise.withResolvers<undefined>();
  const server = createServer((request, response) => {
    if (request.url === '/release') {
      response.end('{}');
      released.resolve(undefined);
      return;
    }
    void bodyOf(request).then(
      async (text) => response.end(JSON.stringify(await runCommand(JSON.parse(text) as string[]))),
      () => response.destroy(),
    );
  });
  server.listen(CONTROL_PORT, NODE_ADDRESS);
  await released.promise;
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks = (await request.toArray()) as Buffer[];
  return Buffer.concat(chunks).toString();
}

async function runCommand([program = 'true', ...args]: readonly string[]): Promise<NodeCommandResult> {
  const options = { timeout: COMMAND_LIMIT_MS, maxBuffer: OUTPUT_LIMIT_BYTES };
  return await new Promise((resolve) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
      resolve({ code, stdout, stderr: error === null || stderr !== '' ? stderr : error.message });
    });
  });
}

await superviseNode();
process.exit(0);
