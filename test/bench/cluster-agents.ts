import { randomUUID } from 'node:crypto';
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { createConfirmedPolicies } from '@runtime-enforcer/agent/cluster/confirmed-policies';
import { OwnDaemonSet } from '@runtime-enforcer/agent/cluster/daemon-set';
import { PolicyWatch } from '@runtime-enforcer/agent/cluster/policy-watch';
import { createImplicitPolicies } from '@runtime-enforcer/agent/containers/container-policies';
import { createClusterLearner } from '@runtime-enforcer/agent/learning/cluster-learner';
import { PodCache } from '@runtime-enforcer/agent/pods/pod-cache';
import { type PolicyState, PolicyStateMap } from '@runtime-enforcer/agent/policies/policy-state';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { policyDigest, rolesOf } from '@runtime-enforcer/api/policy/policy-digest';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { CertifiedKey } from '@runtime-enforcer/certs/authority';
import { toPolicy } from '@runtime-enforcer/controller/status/known-policy';
import { type ApiClient, createApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createPooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { createReflector, type Reflector } from '@runtime-enforcer/kube/reflector';
import { objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { CONTROLLER_NAMESPACE } from '../harness/controller/controller-process.ts';
import { createSimulatedAgent, type SimulatedAgent } from '../harness/controller/simulated-agents.ts';
import {
  type ClusterOrder,
  DAEMON_SETS,
  namespaceOf,
  POLICY,
  TENANTS,
  tenantsOf,
  type Traffic,
} from './cluster-order.ts';
import { createViolator, runStorm } from './violation-storm.ts';

/** Agents with the agent's own watches, requests and gRPC server, and without a kernel. */

const ignore = (): void => undefined;
const fail = (_fields: object, message: string): void => console.error(message);
const log = { debug: ignore, info: ignore, warn: fail, error: fail };

const agents = new Map<number, SimulatedAgent>();
/** By the index of the agent. */
const watches = new Map<number, PolicyWatch>();
const sockets = new Set<Socket>();
const violate = createViolator();
let requests = 0;
let closedBytes = 0;
let firstPods = 0;
let refusedPods = 0;
let kubeconfig = '';
/** Serves all agents until the rollout. */
let sharedWatch: Reflector | undefined;

subscribe('undici:request:create', () => requests++);
subscribe('undici:client:connected', (message) => {
  const { socket } = message as { socket: Socket };
  sockets.add(socket);
  socket.once('close', () => {
    closedBytes += socket.bytesRead;
    sockets.delete(socket);
  });
});

function toState({ spec }: WorkloadPolicy): PolicyState {
  return { state: 'ready', mode: spec.mode, paths: 1, digest: policyDigest(spec) };
}

async function startCurrent(client: ApiClient, agent: SimulatedAgent, index: number): Promise<void> {
  const loaded = new PolicyStateMap();
  const implicit = createImplicitPolicies();
  const set = (key: string, policy?: WorkloadPolicy): Promise<void> => {
    implicit.update(key, policy);
    if (policy === undefined) loaded.delete(key);
    else loaded.set(key, toState(policy));
    return Promise.resolve();
  };
  const confirmed = createConfirmedPolicies({
    loaded,
    implicit,
    applier: {
      apply: (policy) => set(toPolicyKey(policy.metadata), policy),
      reject: (key, message) => Promise.reject(new Error(`${key}: ${message}`)),
      remove: set,
    },
  });
  confirmed.states.onChange((key) => {
    const state = confirmed.states.get(key);
    if (state !== undefined) agent.policies.set(key, state);
  });
  const labels = new Map([[POLICY_LABEL, POLICY]]);
  const pods = tenantsOf(index).map((tenant) => ({ namespace: namespaceOf(tenant), labels }));
  const watch = new PolicyWatch({
    client,
    table: { complete: ignore, state: (key) => loaded.get(key), states: () => loaded },
    applier: confirmed.applier,
    users: () => pods,
    onUnloaded: confirmed.setUnloaded,
    log,
    failures: ignore,
  });
  watch.start();
  await watch.loaded;
  await watch.prepareRunning(pods);
  watch.onPodsKnown();
  await watch.complete;
  watches.set(index, watch);
  const ownPod = { namespace: CONTROLLER_NAMESPACE, name: agent.podName };
  new OwnDaemonSet({ client, ownPod, log, failures: ignore }).start();
}

/** Asks for the policies of a pod, as CreateContainer does, in a namespace of which the node has no policy. */
async function startFirstPod(index: number): Promise<void> {
  const watch = watches.get(index);
  if (watch === undefined) return;
  const namespaces = Array.from({ length: TENANTS }, (_, step) => namespaceOf((index + step) % TENANTS));
  const namespace = namespaces.find((each) => watch.policy(`${each}/${POLICY}`) === undefined) ?? '';
  await watch.prepare({ namespace, labels: new Map([[POLICY_LABEL, POLICY]]) });
  firstPods++;
  if (watch.existence(`${namespace}/${POLICY}`) !== 'exists' || watch.unreadIn(namespace).length > 0)
    refusedPods++;
}

/** The agents of a process parse each version once. */
const parsed = new Map<string, PolicyState>();

function toSharedState(object: KubeObject): PolicyState {
  const version = `${object.metadata.uid} ${String(object.metadata['generation'])}`;
  const known = parsed.get(version);
  if (known !== undefined) return known;
  const policy = toPolicy(object);
  if (policy === undefined) throw new Error(`the policy ${object.metadata.name} is invalid`);
  const roles = rolesOf(policy.metadata.name, summarizePolicies([policy]));
  const state = { ...toState(policy), ...(roles.length > 0 && { roles }) };
  parsed.set(version, state);
  return state;
}

function watchWholePolicies(client: ApiClient, of: readonly SimulatedAgent[]): Reflector {
  return createReflector({
    client,
    resource: WORKLOAD_POLICIES,
    store: createObjectStore({ transform: toSharedState }),
    onChange({ key, value }) {
      for (const { policies } of of) if (policies.get(key) !== value) policies.set(key, value);
    },
  });
}

/** The requests of 0.2.0, which watches whole policies and its whole DaemonSet. */
async function startBaseline(client: ApiClient, agent: SimulatedAgent): Promise<void> {
  const watch = watchWholePolicies(client, [agent]);
  watch.start();
  await watch.synced;
  const namespace = CONTROLLER_NAMESPACE;
  const pod = await client.request({ path: objectPath({ resource: PODS, namespace, name: agent.podName }) });
  const [{ name }] = (pod as KubeObject).metadata['ownerReferences'] as [{ name: string }];
  const daemonSet = createReflector({
    client,
    resource: DAEMON_SETS,
    namespace,
    fieldSelector: `metadata.name=${name}`,
    store: createObjectStore({ transform: () => true }),
    onChange: ignore,
  });
  daemonSet.start();
}

function createClient(): ApiClient {
  return createApiClient(createPooledConfig((config) => config.loadFromFile(kubeconfig)));
}

/** The gRPC server stays, as the controller does not notice a handover. */
async function replace(agent: SimulatedAgent, index: number, version: 'current' | 'baseline'): Promise<void> {
  await sharedWatch?.stop();
  const client = createClient();
  await (version === 'current' ? startCurrent(client, agent, index) : startBaseline(client, agent));
  const learner = createClusterLearner({
    client,
    pods: new PodCache(client),
    nodeName: agent.nodeName,
    selector: [],
    observations: new KeptLog({ incarnation: randomUUID() }),
    log,
    counters: { add: ignore, value: () => 0 },
    isPromoted: () => false,
    containers: () => [],
    readRunning: () => Promise.resolve([]),
  });
  await learner.start();
}

async function create(authority: CertifiedKey, index: number, port: number): Promise<void> {
  const agent = await createSimulatedAgent({ authority, index, port });
  agents.set(index, agent);
  await agent.start();
}

async function obey(order: ClusterOrder): Promise<Traffic> {
  switch (order.kind) {
    case 'create':
      ({ kubeconfig } = order);
      for (const index of order.indexes) await create(order.authority, index, order.port);
      sharedWatch = watchWholePolicies(createClient(), [...agents.values()]);
      sharedWatch.start();
      break;
    case 'replace': {
      const agent = agents.get(order.index);
      // The previous node starts a pod while this agent lists the policies.
      await Promise.all([
        agent && replace(agent, order.index, order.version),
        startFirstPod(order.index - 1),
      ]);
      break;
    }
    case 'firstPod':
      await startFirstPod(order.index);
      break;
    case 'storm':
      await runStorm(order, [...agents], ([index, agent], path) => {
        const namespace = namespaceOf(tenantsOf(index)[0] ?? 0);
        violate(agent, { namespace, policyName: POLICY, podName: `bound-${index}` }, path);
      });
      break;
    case 'count':
  }
  const bytes = sockets.values().reduce((sum, { bytesRead }) => sum + bytesRead, closedBytes);
  return { requests, bytes, firstPods, refusedPods };
}

process.on('message', (order: ClusterOrder) => void obey(order).then((traffic) => process.send?.(traffic)));
process.on('disconnect', () => process.exit(0));
