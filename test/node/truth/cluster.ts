import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { issueCertificate } from '@runtime-enforcer/certs/authority';
import { parseKeyPair } from '@runtime-enforcer/certs/key-pair';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createAgentClient } from '@runtime-enforcer/rpc/agent-client';
import { agentGrants } from '../../harness/chart/agent-rules.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { joinNode } from '../../harness/control-plane/fake-kubelets.ts';
import { startFaultProxy } from '../../harness/control-plane/fault-proxy.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { requestToken } from '../../harness/control-plane/service-account.ts';
import { createControllerFixture } from '../../harness/controller/controller-process.ts';
import { agentAddress } from '../../harness/controller/simulated-agents.ts';
import { adminConfig } from '../../harness/plugin/plugin-runner.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import type { PayloadItem } from '../../harness/vm/guest-initramfs.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import {
  AGENT_CERTIFICATES,
  AGENT_KUBECONFIG,
  AGENT_NAMESPACE,
  NODE_NAME,
} from '../cluster-agent/guest-files.ts';
import { type GuestNode, startGuestNode } from './guest-node.ts';
import type { AgentSlot } from './node-protocol.ts';
import { type Plugin, startPlugin } from './plugin.ts';

const PRODUCT_PODS = `/api/v1/namespaces/${AGENT_NAMESPACE}/pods`;
const AGENT_NAME = 'agent';
const VALID_MS = 24 * 3_600_000;
const START_BUDGET_MS = 300_000;

/** The real parts. It also does the kubelet's work for the pods of the agent and the controller. */
export interface Cluster {
  readonly client: ApiClient;
  readonly node: GuestNode;
  readonly plugin: Plugin;
  /** Starts the agent in its pod, and waits until it is ready. */
  startAgent(): Promise<void>;
  signalAgent(signal: 'SIGTERM' | 'SIGKILL' | 'SIGSTOP'): Promise<void>;
  /** Starts an agent in a new pod, as a rolling update does. Returns a function that removes the previous pod. */
  startNextAgent(): Promise<() => Promise<void>>;
  /** Waits for this result of the agent's readiness probe, and writes it to its pod. */
  awaitAgent(state: 'ready' | 'not ready'): Promise<void>;
  /** The policies that the agent holds, as `namespace/name`. */
  loadedPolicies(): Promise<readonly string[]>;
  /** While `stalled`, the agent's connections to the API server stay open and carry nothing. */
  setWatch(state: 'stalled' | 'open'): void;
  startController(): Promise<void>;
  stopController(): Promise<void>;
  controllerMetrics(): Promise<string>;
  /** Saves a snapshot of etcd. Returns a function that restores it. */
  snapshot(): Promise<() => Promise<void>>;
}

/** @param cleanUp receives what the caller must stop, in reverse order, also if this function fails */
export async function startCluster(cpus: number, cleanUp: AsyncDisposableStack): Promise<Cluster> {
  const own = <Part extends { stop(): Promise<void> }>(part: Part): Part =>
    cleanUp.adopt(part, async () => await part.stop());
  const plane = own(await startControlPlane());
  const { client } = plane.admin;
  await installCustomResources(client);
  await plane.serviceAccount(AGENT_NAMESPACE, AGENT_NAME, await agentGrants());
  await joinNode(client, NODE_NAME);
  const proxy = own(await startFaultProxy(plane));
  const [grpcPort = 0] = await freePorts(1);
  const apiPort = Number(new URL(proxy.url).port);
  const payload = await agentFiles(plane, proxy.url);
  const node = own(await startGuestNode({ apiPort, grpcPort, payload, cpus }));
  let agent = { slot: 0 as AgentSlot, number: 0, podName: `${AGENT_NAME}-0` };
  await node.call('startAgent', agent.slot, agent.podName);

  const controllers = own(await createControllerFixture(plane));
  const kubeconfig = join(await createRunDirectory(), 'kubeconfig');
  await writeFile(kubeconfig, JSON.stringify(adminConfig(plane, 'default')));
  const plugin = own(await startPlugin(kubeconfig));
  const observer = parseKeyPair(await certificateFiles(plane, 'controller'), new Date());
  let metricsPort = 0;

  const cluster: Cluster = {
    client,
    node,
    plugin,
    async startAgent() {
      await node.call('startAgent', agent.slot, agent.podName);
      await cluster.awaitAgent('ready');
    },
    async signalAgent(signal) {
      await node.call('signalAgent', agent.slot, signal);
      await setReadiness(client, agent.podName, 'not ready');
    },
    async startNextAgent() {
      const previous = agent;
      const number = previous.number + 1;
      agent = { slot: previous.slot === 0 ? 1 : 0, number, podName: `${AGENT_NAME}-${number}` };
      await createProductPod(client, agent.podName, 'agent', agentAddress(agent.slot));
      await cluster.startAgent();
      return async () => {
        await node.call('signalAgent', previous.slot, 'SIGTERM');
        await deletePod(client, `${PRODUCT_PODS}/${previous.podName}`);
      };
    },
    async awaitAgent(state) {
      const isReached = async () =>
        (await node.isAgentReady(agent.slot)) === (state === 'ready') || undefined;
      await eventually(`the agent is ${state}`, isReached, START_BUDGET_MS);
      await setReadiness(client, agent.podName, state);
    },
    async loadedPolicies() {
      const reader = createAgentClient({
        address: agentAddress(agent.slot),
        port: grpcPort,
        podName: agent.podName,
        namespace: AGENT_NAMESPACE,
        serverName: AGENT_NAME,
        certificates: { current: () => observer },
      });
      try {
        return [...(await reader.listPoliciesStatus()).keys()];
      } finally {
        reader.close();
      }
    },
    setWatch(state) {
      proxy.setFault(state === 'stalled' ? () => 'stall' : undefined);
      if (state === 'stalled') proxy.stallAll();
      else proxy.cutAll();
    },
    async startController() {
      const controller = await controllers.start({
        args: [
          `--wp-status-reconciler-agent-grpc-port=${grpcPort}`,
          `--wp-status-reconciler-agent-grpc-server-name=${AGENT_NAME}`,
          '--wp-status-reconciler-update-interval=200ms',
          '--metrics-secure=false',
        ],
      });
      ({ metricsPort } = controller);
      await controller.ready();
      await setReadiness(client, 'controller', 'ready');
    },
    async stopController() {
      await controllers.stopAll();
      await setReadiness(client, 'controller', 'not ready');
    },
    snapshot: async () => await plane.snapshot(),
    controllerMetrics: async () => await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text(),
  };
  await createProductPod(client, agent.podName, 'agent', agentAddress(agent.slot));
  await createProductPod(client, 'controller', 'controller', '127.0.0.1');
  await cluster.awaitAgent('ready');
  await cluster.startController();
  return cluster;
}

export async function mergePatch(client: ApiClient, path: string, body: object): Promise<KubeObject> {
  const patchType = 'application/merge-patch+json';
  return (await client.request({ method: 'PATCH', path, patchType, body })) as KubeObject;
}

export async function deletePod(client: ApiClient, path: string): Promise<void> {
  await client.request({ method: 'DELETE', path, body: { gracePeriodSeconds: 0 } });
}

async function createProductPod(
  client: ApiClient,
  name: string,
  component: string,
  ip: string,
): Promise<void> {
  const labels = {
    'app.kubernetes.io/part-of': 'runtime-enforcer',
    'app.kubernetes.io/component': component,
  };
  const spec = { nodeName: NODE_NAME, containers: [{ name: component, image: component }] };
  await client.request({ method: 'POST', path: PRODUCT_PODS, body: { metadata: { name, labels }, spec } });
  await mergePatch(client, `${PRODUCT_PODS}/${name}/status`, {
    status: { phase: 'Running', podIP: ip, podIPs: [{ ip }] },
  });
}

async function setReadiness(client: ApiClient, name: string, state: 'ready' | 'not ready'): Promise<void> {
  const status = state === 'ready' ? 'True' : 'False';
  await mergePatch(client, `${PRODUCT_PODS}/${name}/status`, {
    status: { conditions: [{ type: 'Ready', status, lastTransitionTime: new Date().toISOString() }] },
  });
}

async function certificateFiles({ credentials: { authority } }: ControlPlane, name: string) {
  const { certificate, key } = await issueCertificate(authority, {
    commonName: name,
    dnsNames: [name],
    usages: ['server', 'client'],
    now: new Date(),
    validForMs: VALID_MS,
  });
  return { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.certificate };
}

async function agentFiles(plane: ControlPlane, server: string): Promise<readonly PayloadItem[]> {
  const token = await requestToken(plane.admin.client, AGENT_NAMESPACE, AGENT_NAME);
  const kubeconfig = {
    ...adminConfig({ ...plane, url: server }, AGENT_NAMESPACE),
    users: [{ name: 'admin', user: { token } }],
  };
  return [
    { path: AGENT_KUBECONFIG, source: Buffer.from(JSON.stringify(kubeconfig)) },
    ...Object.entries(await certificateFiles(plane, AGENT_NAME)).map(([name, text]) => ({
      path: `${AGENT_CERTIFICATES}/${name}`,
      source: Buffer.from(text),
    })),
  ];
}
