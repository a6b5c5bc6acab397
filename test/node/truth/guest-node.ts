import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { freePorts } from '../../harness/control-plane/port.ts';
import { agentAddress } from '../../harness/controller/simulated-agents.ts';
import { buildGuestPrograms } from '../../harness/guest-programs/build.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import { bundleForGuest } from '../../harness/vm/guest-bundle.ts';
import type { PayloadItem } from '../../harness/vm/guest-initramfs.ts';
import { runInGuest } from '../../harness/vm/guest.ts';
import {
  AGENT_PORTS,
  type AgentSlot,
  CONTROL_PORT,
  LISTENING,
  type NodeCalls,
  PROGRAMS_IN_GUEST,
} from './node-protocol.ts';

const PROGRAM_IN_GUEST = '/run/payload/node.mjs';
const GUEST_BUDGET_MS = 6 * 3_600_000;
const PROBE_TIMEOUT_MS = 10_000;

type Results = { readonly [Name in keyof NodeCalls]: Awaited<ReturnType<NodeCalls[Name]>> };

/** A guest with containerd. The agent of a slot has the address `agentAddress(slot)` on the host. */
export interface GuestNode {
  readonly call: <Name extends keyof NodeCalls>(
    name: Name,
    ...args: Parameters<NodeCalls[Name]>
  ) => Promise<Results[Name]>;
  /** The result of the agent's readiness probe. */
  isAgentReady(slot: AgentSlot): Promise<boolean>;
  stop(): Promise<void>;
}

export interface GuestNodeOptions {
  /** The host's port that agents reach as their API server. */
  readonly apiPort: number;
  /** The host's port on which the controller reaches agents. */
  readonly grpcPort: number;
  /** The agent's kubeconfig and certificates. */
  readonly payload: readonly PayloadItem[];
  readonly cpus: number;
}

export async function startGuestNode(options: GuestNodeOptions): Promise<GuestNode> {
  const { apiPort, grpcPort, payload, cpus } = options;
  const [controlPort = 0, probePort = 0] = await freePorts(2);
  const { tiny, fileuse, relay } = await buildGuestPrograms();
  const entry = `import ${JSON.stringify(join(import.meta.dirname, 'node.guest.ts'))};`;
  const listening = Promise.withResolvers<string>();
  const killed = new AbortController();
  const ended = runInGuest({
    kernel: '6.12',
    containerd: true,
    cpus,
    network: {
      forwards: [
        { address: '127.0.0.1', port: controlPort, guestPort: CONTROL_PORT },
        ...AGENT_PORTS.flatMap(({ grpc, probes }, slot) => [
          { address: agentAddress(slot), port: grpcPort, guestPort: grpc },
          { address: agentAddress(slot), port: probePort, guestPort: probes },
        ]),
      ],
    },
    payload: [
      ...payload,
      ...(await agentPayload()),
      { path: `${PROGRAMS_IN_GUEST}/tiny`, source: tiny },
      { path: `${PROGRAMS_IN_GUEST}/fileuse`, source: fileuse },
      { path: `${PROGRAMS_IN_GUEST}/relay`, source: relay },
      { path: PROGRAM_IN_GUEST, source: await bundleForGuest(entry) },
    ],
    command: ['node', PROGRAM_IN_GUEST, String(apiPort)],
    timeoutMs: GUEST_BUDGET_MS,
    signal: killed.signal,
    onLine(line) {
      if (line.includes(LISTENING)) listening.resolve(line);
    },
  }).then(({ output }) => {
    throw new Error(`the node has stopped:\n${output}`);
  });
  await Promise.race([listening.promise, ended]);

  return {
    async call<Name extends keyof NodeCalls>(name: Name, ...args: Parameters<NodeCalls[Name]>) {
      const response = Promise.withResolvers<IncomingMessage>();
      const target = { host: '127.0.0.1', port: controlPort, method: 'POST', path: `/${name}`, agent: false };
      request(target, response.resolve).on('error', response.reject).end(JSON.stringify(args));
      const answer = (await json(await Promise.race([response.promise, ended]))) as {
        readonly result: Results[Name];
        readonly error?: string;
      };
      if (answer.error !== undefined) throw new Error(`${name} failed on the node: ${answer.error}`);
      return answer.result;
    },
    async isAgentReady(slot) {
      const url = `http://${agentAddress(slot)}:${probePort}/readyz`;
      const response = await fetch(url, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }).catch(
        () => undefined,
      );
      await response?.body?.cancel();
      return response?.ok === true;
    },
    async stop() {
      killed.abort();
      await ended.catch(() => undefined);
    },
  };
}
