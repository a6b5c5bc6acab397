import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { createConnection, createServer, type Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { quoteWord } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { type AgentProcess, runAgentCommand, spawnAgent } from '../../harness/runtime/agent-process.ts';
import { openCri } from '../../harness/runtime/cri.ts';
import { linkContainerLog } from '../../harness/runtime/kubelet-link.ts';
import {
  awaitExit,
  containerOf,
  containerPid,
  type Pod,
  type PodSpec,
  removePod,
  restartContainer,
  runPod,
} from '../../harness/runtime/pod.ts';
import {
  AGENT_CERTIFICATES,
  AGENT_KUBECONFIG,
  AGENT_NAMESPACE,
  NODE_NAME,
} from '../cluster-agent/guest-files.ts';
import { forwardHostPorts } from '../cluster-agent/host-network.ts';
import {
  AGENT_PORTS,
  APPLICATION,
  type AgentSlot,
  type Attempt,
  CONTAINER,
  CONTROL_PORT,
  INIT_CONTAINER,
  LISTENING,
  LOADER,
  MIRRORED_IMAGE,
  type NodeCalls,
  type Outcome,
  PROGRAMS_IN_GUEST,
  SHELL,
  VOLUMES,
} from './node-protocol.ts';

// The node of the truth suite. It does a kubelet's work and makes attempts when the host asks for it.

const RUNTIME_SOCKET = '/run/nri/nri.sock';
const RELAY_SOCKET = '/run/nri/relay.sock';
const PROGRAM = `${PROGRAMS_IN_GUEST}/tiny`;
const READ_COMMANDS = 'exec 3<>/data/commands; while read -r line <&3; do eval "$line"; done';
const SHOWN_WARNINGS = 12;
const START_ATTEMPTS = 3;

interface RunningPod {
  readonly pod: Pod;
  /** The container's root directory, as the node sees it. */
  readonly root: string;
  readonly written: Set<string>;
  readonly unlinkLog: () => Promise<void>;
}

const cri = openCri();
const agents = new Map<AgentSlot, AgentProcess>();
const allAgents: AgentProcess[] = [];
const pods = new Map<string, RunningPod>();
const relayed = new Set<Socket>();
let isRuntimeCut = false;

const calls: NodeCalls = {
  startAgent(slot, podName) {
    const agent = spawnAgent(
      [
        `--kubeconfig=${AGENT_KUBECONFIG}`,
        `--grpc-mtls-cert-dir=${AGENT_CERTIFICATES}`,
        `--grpc-port=${AGENT_PORTS[slot].grpc}`,
        `--health-probe-bind-address=:${AGENT_PORTS[slot].probes}`,
        `--nri-socket-path=${RELAY_SOCKET}`,
      ],
      { NODE_NAME, POD_NAME: podName, POD_NAMESPACE: AGENT_NAMESPACE, NODE_COMPILE_CACHE: '/tmp/compiled' },
    );
    agents.set(slot, agent);
    allAgents.push(agent);
    return Promise.resolve();
  },
  signalAgent: async (slot, signal) => await agents.get(slot)?.signal(signal),
  agentWarnings() {
    const lines = allAgents.flatMap(({ log, messages }) => [
      ...log.filter(({ level }) => level === 'warn' || level === 'error').map((each) => JSON.stringify(each)),
      ...messages,
    ]);
    return Promise.resolve(lines.slice(-SHOWN_WARNINGS));
  },
  async override(mode) {
    const { exitCode, stderr } = await runAgentCommand(['override', '--mode', mode]);
    if (exitCode !== 0) throw new Error(`agent override failed: ${stderr}`);
  },
  setRuntimeConnection(state) {
    isRuntimeCut = state === 'cut';
    if (isRuntimeCut) for (const socket of relayed) socket.destroy();
    return Promise.resolve();
  },
  async startPod({ image, env, ...spec }) {
    const directory = emptyDirsOf(spec.uid);
    for (const { name } of VOLUMES) {
      await mkdir(`${directory}/${name}`, { recursive: true });
      await copyFile(PROGRAM, `${directory}/${name}/tool`);
    }
    await copyFile(`${PROGRAMS_IN_GUEST}/fileuse`, directory + LOADER);
    await copyFile(`${PROGRAMS_IN_GUEST}/relay`, directory + APPLICATION);
    execFileSync('mkfifo', [`${directory}/data/commands`]);
    const mounts = VOLUMES.map(({ name, mountPath, readOnly }) => ({
      hostPath: `${directory}/${name}`,
      containerPath: mountPath,
      readonly: readOnly,
    }));
    const container = { name: CONTAINER, image, command: [SHELL, '-c', READ_COMMANDS], env, mounts };
    const init = {
      name: INIT_CONTAINER,
      image,
      command: [SHELL, '-c', 'echo >>/shared/tool'],
      mounts,
      init: true,
    };
    const pod = await runLikeKubelet({ ...spec, containers: [init, container] });
    const status = await awaitExit(cri, containerOf(pod, INIT_CONTAINER).id);
    const [startedAt, finishedAt] = [status.startedAt, status.finishedAt].map((ns) => new Date(ns / 1e6));
    return {
      containerId: await prepare(pod),
      initState: { terminated: { exitCode: 0, startedAt, finishedAt } },
    };
  },
  async restartContainer(uid) {
    const { pod, unlinkLog } = podOf(uid);
    await unlinkLog();
    await restartContainer(cri, pod, CONTAINER);
    return await prepare(pod);
  },
  async removePod(uid) {
    const { pod, unlinkLog } = podOf(uid);
    await removePod(cri, pod);
    await unlinkLog();
    pods.delete(uid);
  },
  async attempt(uid, attempts) {
    const { root, written } = podOf(uid);
    for (const { path, file } of attempts) {
      if (file !== 'written' || written.has(path)) continue;
      await copyFile(PROGRAM, root + path);
      written.add(path);
    }
    const data = `${emptyDirsOf(uid)}/data`;
    const script = attempts.map((each) => `${commandOf(each)} 2>&1 >/dev/null; echo "exit $?";`).join(' ');
    await rm(`${data}/results`, { force: true });
    await writeFile(`${data}/commands`, `{ ${script} } >/data/results\n`);
    const results = await eventually('the container has made its attempts', async () => {
      const found = (await readFile(`${data}/results`, 'utf8')).match(/[^]*?exit \d+\n/g);
      return found?.length === attempts.length ? found : undefined;
    });
    return results.map(toOutcome);
  },
};

/**
 * Runs a pod, and tries again if the agent refuses it because the policy has not arrived in time. That happens on a
 * busy machine, because the agent waits for less than a second and relies on the kubelet's next attempt.
 */
async function runLikeKubelet(spec: PodSpec): Promise<Pod> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await runPod(cri, spec);
    } catch (error) {
      const isLate = String(error).includes('the API server has not returned it');
      if (!isLate || attempt === START_ATTEMPTS) throw error;
    }
  }
}

function emptyDirsOf(uid: string): string {
  return `/var/lib/kubelet/pods/${uid}/volumes/kubernetes.io~empty-dir`;
}

function podOf(uid: string): RunningPod {
  const running = pods.get(uid);
  if (running === undefined) throw new Error(`no pod has the UID ${uid}`);
  return running;
}

/** Gives a new container its links, and returns its ID. */
async function prepare(pod: Pod): Promise<string> {
  const { id } = containerOf(pod, CONTAINER);
  const root = `/proc/${await containerPid(cri, pod, CONTAINER)}/root`;
  await symlink('usr/sbin', `${root}/sbin`);
  pods.set(pod.uid, { pod, root, written: new Set(), unlinkLog: await linkContainerLog(pod, CONTAINER, id) });
  return id;
}

function commandOf({ path, use, shellCommand }: Attempt): string {
  if (shellCommand !== undefined) return `${APPLICATION} ${path} -c ${quoteWord(shellCommand)}`;
  return use === 'Library' ? `${LOADER} exec ${path} 1` : `${path} --help`;
}

/** The loader exits with 66 after EPERM. Busybox exits with 1 after some of its help texts. */
function toOutcome(result: string): Outcome {
  if (/exit [01]\n$/.test(result)) return 'ran';
  if (/Operation not permitted\nexit 126\n$|^exit 66\n$/.test(result) && !result.includes(LOADER))
    return 'denied';
  throw new Error(`an attempt neither ran nor was denied: ${result}`);
}

function relayToRuntime(socket: Socket): void {
  if (isRuntimeCut) {
    socket.destroy();
    return;
  }
  const runtime = createConnection(RUNTIME_SOCKET);
  socket.pipe(runtime).pipe(socket);
  for (const each of [socket, runtime]) {
    relayed.add(each);
    each.on('error', () => undefined);
    each.on('close', () => {
      relayed.delete(each);
      socket.destroy();
      runtime.destroy();
    });
  }
}

execFileSync('ctr', ['--namespace', 'k8s.io', 'images', 'tag', TOOLBOX_IMAGE, MIRRORED_IMAGE]);
await forwardHostPorts([Number(process.argv[2])]);
await mkdir('/var/log/containers', { recursive: true });
await once(createServer(relayToRuntime).listen(RELAY_SOCKET), 'listening');
const server = createHttpServer((request, response) => {
  const call = Reflect.get(calls, request.url?.slice(1) ?? '') as (...args: unknown[]) => Promise<unknown>;
  json(request)
    .then(async (args) => ({ result: await call(...(args as unknown[])) }))
    .catch((error: unknown) => ({ error: String(error) }))
    .then((answer) => response.end(JSON.stringify(answer)))
    .catch(() => response.destroy());
});
await once(server.listen(CONTROL_PORT), 'listening');
console.log(LISTENING);
