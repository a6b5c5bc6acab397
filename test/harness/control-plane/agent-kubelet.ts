// Plays the part of a kubelet that matters for a rollout of the agents: it runs an agent process for each pod of its
// node, restarts the process when it exits, and reports the readiness probe to the API server. The agents are real,
// except that their kernel is in memory and their container runtime has no containers.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startFakeRuntime } from '@runtime-enforcer/agent/testing/fake-runtime';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { fakeNodeAgent } from '../host-agent/fake-node-agent.ts';
import { freePorts } from './port.ts';

const PROBE_MS = 200;
const ACCEPT_MS = 1_000;

/** The agent of a pod with this annotation takes the node, and then never finishes loading its eBPF program. */
export const HANGS_ANNOTATION = 'test.example/hangs';

export interface AgentPod {
  readonly name: string;
  /** The latest answer of the readiness probe, such as `200 ok`. */
  readonly readiness: string;
  metrics(): Promise<string>;
  kill(): void;
}

export interface AgentKubelet {
  /** The pods of the node, the oldest first. */
  pods(): readonly AgentPod[];
  stop(): Promise<void>;
}

interface RunningPod extends AgentPod {
  readiness: string;
  process: ChildProcess | undefined;
  readonly ports: readonly number[];
}

/** Deleted pods are removed from the API server by `startFakeKubelets`, which must not start any pod itself. */
export async function startAgentKubelet(parts: {
  readonly client: ApiClient;
  readonly nodeName: string;
  readonly namespace: string;
  readonly kubeconfig: string;
}): Promise<AgentKubelet> {
  const { client, nodeName, namespace, kubeconfig } = parts;
  const program = await fakeNodeAgent();
  const directory = await mkdtemp(join(shortTmpdir(), 'agent-node-'));
  const runtime = await startFakeRuntime({
    socketPath: join(directory, 'nri.sock'),
    requestTimeoutMs: 60_000,
  });
  const pods = new Map<string, RunningPod>();
  const exits: Promise<unknown>[] = [];
  const ended = new AbortController();

  async function admit({ metadata: { name, annotations } }: KubeObject): Promise<RunningPod> {
    if (annotations?.[HANGS_ANNOTATION] === 'true') await writeFile(join(directory, `hang-${name}`), '');
    const ports = await freePorts(2);
    const pod: RunningPod = {
      name,
      ports,
      readiness: '',
      process: undefined,
      metrics: () => get(ports[1], '/metrics'),
      kill: () => void pod.process?.kill('SIGKILL'),
    };
    pods.set(name, pod);
    return pod;
  }

  function start(pod: RunningPod): ChildProcess {
    const args = [
      `--kubeconfig=${kubeconfig}`,
      '--grpc-mtls-enabled=false',
      `--nri-socket-path=${runtime.socketPath}`,
      `--state-dir=${join(directory, 'state')}`,
      `--health-probe-bind-address=127.0.0.1:${pod.ports[0]}`,
      `--metrics-bind-address=127.0.0.1:${pod.ports[1]}`,
    ];
    const env = { FAKE_NODE: directory, NODE_NAME: nodeName, POD_NAME: pod.name, POD_NAMESPACE: namespace };
    const child = spawn(process.execPath, [program, ...args], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    exits.push(once(child, 'exit').then(() => (pod.process = undefined)));
    return child;
  }

  async function probe(pod: RunningPod): Promise<void> {
    const readiness = await get(pod.ports[0], '/readyz');
    const ready = { type: 'Ready', status: readiness.startsWith('200') ? 'True' : 'False' };
    if (readiness.slice(0, 3) !== pod.readiness.slice(0, 3))
      await client.request({
        method: 'PATCH',
        path: objectPath({ resource: PODS, namespace, name: pod.name, subresource: 'status' }),
        patchType: 'application/merge-patch+json',
        body: {
          status: {
            phase: 'Running',
            conditions: [{ ...ready, lastTransitionTime: new Date().toISOString() }],
          },
        },
      });
    pod.readiness = readiness;
  }

  async function syncPods(): Promise<void> {
    const query = { fieldSelector: `spec.nodeName=${nodeName}` };
    const { objects } = await listAllPages(client, { path: collectionPath(PODS, namespace), query });
    const wanted = objects.filter(({ metadata }) => metadata['deletionTimestamp'] === undefined);
    for (const [name, pod] of pods) {
      if (wanted.some(({ metadata }) => metadata.name === name)) continue;
      pod.kill();
      pods.delete(name);
    }
    for (const object of wanted) {
      const pod = pods.get(object.metadata.name) ?? (await admit(object));
      pod.process ??= start(pod);
      await probe(pod).catch(ignoreOutdated);
    }
  }

  async function servePlugin(): Promise<void> {
    // An agent can be killed while it connects, and usually none is connecting.
    const plugin = await runtime.accept(ACCEPT_MS).catch(() => undefined);
    await plugin
      ?.configure()
      .then(() => plugin.synchronize([], []))
      .catch(() => undefined);
  }

  async function repeat(step: () => Promise<void>): Promise<void> {
    while (!ended.signal.aborted) await Promise.all([step(), sleep(PROBE_MS)]);
  }

  const running = Promise.all([repeat(syncPods), repeat(servePlugin)]);
  return {
    pods: () => [...pods.values()],
    async stop() {
      ended.abort();
      await running;
      for (const pod of pods.values()) pod.kill();
      await Promise.all([...exits, runtime.close()]);
      await rm(directory, { recursive: true });
    },
  };
}

async function get(port: number | undefined, path: string): Promise<string> {
  try {
    const answer = await fetch(`http://127.0.0.1:${port}${path}`);
    return `${answer.status} ${(await answer.text()).trim()}`;
  } catch {
    return 'no answer';
  }
}
