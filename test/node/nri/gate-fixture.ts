import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import type { GatedPolicy } from '@runtime-enforcer/agent/gate/gate-list';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { REFUSAL_PHRASE } from '@runtime-enforcer/api/resources/container-event';
import { expect, onTestFinished } from 'vitest';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { buildGate } from '../../../tools/release/images/gate-build.ts';
import { GateNode, HOST_FILE } from '../../harness/gate/gate-node.ts';
import { nriRuntimeBinary, type NriVersion } from '../../harness/nri-runtime/nri-runtime-binary.ts';
import {
  type CustomContainer,
  type NriRuntime,
  type NriRuntimeOptions,
  startNriRuntime,
} from '../../harness/nri-runtime/nri-runtime.ts';

export const GATE_PROGRAM = await buildGate(hostArchitecture());
export const NRI_SOCKET = '/var/run/nri/nri.sock';
export const WEB: GatedPolicy = {
  namespace: 'shop',
  name: 'web',
  mode: 'protect',
  roles: [],
  spec: undefined,
};

export interface PodFacts {
  readonly namespace?: string;
  readonly name?: string;
  readonly container?: string;
  /** By default, the pod's label names the policy `web`. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly isStatic?: boolean;
  readonly hostNetwork?: boolean;
  readonly pid?: number;
}

export function containerOf(facts: PodFacts = {}): CustomContainer {
  const { namespace = 'shop', name = 'web-1', labels = { [POLICY_LABEL]: 'web' }, pid = 0 } = facts;
  const id = randomBytes(32).toString('hex');
  const namespaces = [{ type: 'ipc' }, ...(facts.hostNetwork === true ? [] : [{ type: 'network' }])];
  return {
    pod: {
      id,
      name,
      uid: 'uid',
      namespace,
      labels,
      annotations: {
        'kubernetes.io/config.source': facts.isStatic === true ? 'file' : 'api',
        ...facts.annotations,
      },
      runtime_handler: '',
      linux: { cgroup_parent: '/kubepods', namespaces },
    },
    container: {
      id,
      pod_sandbox_id: id,
      name: facts.container ?? 'app',
      state: 1,
      args: [],
      linux: { cgroups_path: `/kubepods/${id}` },
      pid,
    },
  };
}

/** Creates a node whose list protects the policy `shop/web`, and whose agent has died. */
export async function createNode(): Promise<GateNode> {
  const root = await mkdtemp(join(shortTmpdir(), 'gate-'));
  const node = new GateNode(GATE_PROGRAM, root);
  onTestFinished(async () => {
    await node.stop();
    await rm(root, { recursive: true, maxRetries: 5 });
  });
  await node.prepare();
  await node.writeList([WEB]);
  await node.setOwner('dead');
  return node;
}

export interface GatedRuntime extends NriRuntime {
  /** Creates and starts a container, and returns the step that the gate refused. */
  run(facts?: PodFacts): Promise<'creation refused' | 'start refused' | 'started'>;
}

/** Starts a runtime on the node. With `launches`, it launches the file on the host. */
export async function startRuntime(
  node: GateNode,
  options: Partial<NriRuntimeOptions> & { version?: NriVersion; launches?: true } = {},
): Promise<GatedRuntime> {
  const runtime = await startNriRuntime({
    program: await nriRuntimeBinary(options.version ?? '0.12.5'),
    socketPath: node.path(NRI_SOCKET),
    requestTimeoutMs: 60_000,
    ...(options.launches && { pluginDirectory: node.path(dirname(HOST_FILE)) }),
    ...options,
  });
  onTestFinished(() => runtime.stop());
  return {
    ...runtime,
    async run(facts) {
      const given = containerOf(facts);
      for (const step of ['create', 'start'] as const) {
        const { error } = await runtime.send(step, given);
        if (error === undefined) continue;
        expect(error).toContain(REFUSAL_PHRASE);
        return step === 'create' ? 'creation refused' : 'start refused';
      }
      return 'started';
    },
  };
}

/** Waits until the runtime has accepted this many plugins on its socket. */
export async function untilRegistered(runtime: NriRuntime, count = 1): Promise<void> {
  await expect.poll(() => countRegistrations(runtime)).toBe(count);
}

export function countRegistrations(runtime: NriRuntime): number {
  return runtime.log().split('connected and synchronized').length - 1;
}

/** Starts a node with a runtime and the gate of a pod. */
export async function startGatedNode(options: Parameters<typeof startRuntime>[1] = {}) {
  const node = await createNode();
  const runtime = await startRuntime(node, options);
  const gate = node.startPodGate('first');
  await untilRegistered(runtime);
  return { node, runtime, gate };
}
