import { randomUUID } from 'node:crypto';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  createObserverServer,
  type ObserverServer,
  type ObserverSources,
} from '@runtime-enforcer/agent/server/observer-server';
import { type PolicyState, PolicyStateMap } from '@runtime-enforcer/agent/policies/policy-state';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import { type CertifiedKey, issueCertificate } from '@runtime-enforcer/certs/authority';
import { type KeyPair, parseKeyPair } from '@runtime-enforcer/certs/key-pair';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import type { NodeState, ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { CONTROLLER_NAMESPACE } from './controller-process.ts';

const VALID_FOR_MS = 24 * 3_600_000;
const SILENT = { info: () => undefined, warn: () => undefined, error: () => undefined };

/** The agent's real gRPC server with mutual TLS, serving data that the test provides. */
export interface SimulatedAgent {
  readonly nodeName: string;
  readonly podName: string;
  readonly address: string;
  readonly policies: Map<string, PolicyState>;
  node: NodeState;
  /** The violation log. `replace` starts a new one. */
  readonly violations: KeptLog<ReportedViolation>;
  readonly observations: KeptLog<NodeObservation>;
  /** The connections that it has accepted since its start. */
  connections(): number;
  /** Notifies watches of a changed node state. */
  changed(): void;
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Restarts the agent with an empty violation log. */
  replace(): Promise<void>;
}

/** All agents use the same port, so each gets its own loopback address. */
export function agentAddress(index: number): string {
  return `127.${1 + Math.floor(index / 62_500)}.${Math.floor(index / 250) % 250}.${1 + (index % 250)}`;
}

export interface SimulatedAgentOptions {
  readonly authority: CertifiedKey;
  readonly index: number;
  readonly port: number;
  readonly nodeName?: string;
  /** A certificate that all agents share; by default each gets its own. */
  readonly pair?: KeyPair;
  /** Of a pod that exists already. */
  readonly pod?: { readonly name: string; readonly address: string };
  /** Sources for the container lists; empty by default. */
  readonly sources?: Pick<ObserverSources, 'containers' | 'kernel'>;
}

/** Nothing listens until it is started. */
export async function createSimulatedAgent(options: SimulatedAgentOptions): Promise<SimulatedAgent> {
  const { authority, index, port, nodeName = `node-${index}` } = options;
  const podName = options.pod?.name ?? `agent-${index}`;
  const pair = options.pair ?? (await agentPair(authority, podName));
  const address = options.pod?.address ?? agentAddress(index);
  const policies = new PolicyStateMap();
  const createLog = () => new KeptLog<ReportedViolation>({ incarnation: randomUUID() });
  let violations = createLog();
  const observations = new KeptLog<NodeObservation>({ incarnation: randomUUID() });
  let server: ObserverServer | undefined;
  const agent: SimulatedAgent = {
    nodeName,
    podName,
    address,
    policies,
    get violations() {
      return violations;
    },
    observations,
    node: {
      nodeName,
      agentVersion: '0.1.0',
      startedAt: new Date().toISOString(),
      attachment: 'lsm',
      kernel: '6.12',
      attached: true,
      degraded: '',
      override: 'none',
      runtimeConnected: true,
      policiesLoaded: true,
    },
    connections: () => server?.counters.accepted ?? 0,
    changed: () => server?.nodeChanged(),
    async start() {
      server = createObserverServer({
        sources: {
          node: () => agent.node,
          policies: () => policies,
          ...(options.sources ?? { containers: () => [] }),
          violations,
          observations,
        },
        host: address,
        port,
        certificates: { current: () => pair, onChange: () => () => undefined },
        log: SILENT,
      });
      await server.start();
      server.setServing(true);
    },
    async stop() {
      await server?.stop();
      server = undefined;
    },
    async replace() {
      await agent.stop();
      violations = createLog();
      await agent.start();
    },
  };
  return agent;
}

/** Issues the certificate of an agent's pod. */
export async function agentPair(authority: CertifiedKey, podName: string): Promise<KeyPair> {
  const now = new Date();
  const issued = await issueCertificate(authority, {
    commonName: podName,
    dnsNames: [`${podName}.${CONTROLLER_NAMESPACE}`],
    usages: ['server', 'client'],
    now,
    validForMs: VALID_FOR_MS,
  });
  const files = { 'tls.crt': issued.certificate, 'tls.key': issued.key, 'ca.crt': authority.certificate };
  return parseKeyPair(files, now);
}

/** Creates a pod on a node and marks it as running, as the kubelet would. */
export async function createPodOnNode(
  client: ApiClient,
  pod: {
    readonly namespace: string;
    readonly name: string;
    readonly nodeName: string;
    readonly labels: Readonly<Record<string, string>>;
    readonly address?: string;
  },
): Promise<void> {
  const { namespace, name, nodeName, labels, address } = pod;
  await client.request({
    method: 'POST',
    path: collectionPath(PODS, namespace),
    body: {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, labels },
      spec: { nodeName, containers: [{ name: 'app', image: 'app' }] },
    },
  });
  await client.request({
    method: 'PATCH',
    path: objectPath({ resource: PODS, namespace, name, subresource: 'status' }),
    patchType: 'application/merge-patch+json',
    body: {
      status: {
        phase: 'Running',
        ...(address !== undefined && { podIP: address, podIPs: [{ ip: address }] }),
      },
    },
  });
}

/** The agent's own pod. */
export async function createAgentPod(
  client: ApiClient,
  agent: Pick<SimulatedAgent, 'podName' | 'nodeName' | 'address'>,
): Promise<void> {
  await createPodOnNode(client, {
    namespace: CONTROLLER_NAMESPACE,
    name: agent.podName,
    nodeName: agent.nodeName,
    address: agent.address,
    labels: { 'app.kubernetes.io/component': 'agent' },
  });
}

/** A pod of a policy. */
export async function createBoundPod(
  client: ApiClient,
  pod: {
    readonly namespace: string;
    readonly name: string;
    readonly nodeName: string;
    readonly policy: string;
  },
): Promise<void> {
  await createPodOnNode(client, { ...pod, labels: { [POLICY_LABEL]: pod.policy } });
}
