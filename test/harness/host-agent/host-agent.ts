import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { AGENT } from '../../../tools/release/bundle/agent-program.ts';
import { bundleProgram } from '../../../tools/release/bundle/program-bundle.ts';
import {
  startFakeRuntime,
  type FakeRuntime,
  type FakeRuntimePlugin,
} from '@runtime-enforcer/agent/testing/fake-runtime';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import type { NriContainer, NriPodSandbox } from '@runtime-enforcer/agent/nri/messages';
import { sampleOf, startHostProcess } from './host-process.ts';

const READY_TIMEOUT_MS = 120_000;

/** A running agent and the runtime that it is connected to. */
export interface HostAgent {
  /** The runtime's view of it. */
  readonly plugin: FakeRuntimePlugin;
  /** Resident memory in bytes, now. */
  residentBytes(): Promise<number>;
  /** The samples of its Prometheus metrics whose name and labels are this text. */
  metric(sample: string): Promise<number>;
  stop(): Promise<void>;
}

/**
 * Bundles the agent with host-kernel-side.ts in place of the BPF loader, starts it with a runtime, and waits until it
 * is ready.
 * @param directory the working directory; policies are loaded from its `policies`
 * @throws Error with the end of the log if the agent does not become ready
 */
export async function startHostAgent(options: {
  readonly directory: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly pods?: readonly NriPodSandbox[];
  readonly containers?: readonly NriContainer[];
}): Promise<HostAgent> {
  const { directory } = options;
  const bundle = await bundleHostAgent(join(directory, 'bundle'));
  await mkdir(join(directory, 'policies'), { recursive: true });
  const socketPath = join(directory, 'nri.sock');
  const runtime = await startFakeRuntime({ socketPath });
  const served = serveAgent(runtime, options.pods ?? [], options.containers ?? []);
  // The rejection is handled below.
  served.catch(() => undefined);
  const agent = startHostProcess({
    command: [
      process.execPath,
      ...bundle,
      '--policy-dir',
      join(directory, 'policies'),
      '--learn-dir',
      join(directory, 'learned'),
      '--violations-file',
      join(directory, 'violations.jsonl'),
      '--state-dir',
      join(directory, 'state'),
      '--nri-socket-path',
      socketPath,
      '--metrics-bind-address',
      '127.0.0.1:0',
      ...(options.args ?? []),
    ],
    env: options.env ?? {},
    logsTo: 'stderr',
  });
  const stop = async (): Promise<void> => {
    await agent.stop();
    await runtime.close();
  };
  try {
    const [plugin] = await Promise.all([served, agent.ready()]);
    const { port = 0 } = await agent.line('metrics are served');
    return {
      plugin,
      stop,
      residentBytes: () => agent.residentBytes(),
      metric: async (sample) =>
        sampleOf(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text(), sample),
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Accepts the agent's connection. Rejects if it does not connect. */
export async function serveAgent(
  runtime: FakeRuntime,
  pods: readonly NriPodSandbox[],
  containers: readonly NriContainer[],
): Promise<FakeRuntimePlugin> {
  const plugin = await runtime.accept(READY_TIMEOUT_MS);
  await plugin.configure();
  await plugin.synchronize(pods, containers);
  return plugin;
}

/** Provides a temporary directory for one run. */
export async function inTemporaryDirectory<T>(action: (directory: string) => Promise<T>): Promise<T> {
  const directory = await mkdtemp(join(shortTmpdir(), 'runtime-enforcer-bench-'));
  try {
    return await action(directory);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** @returns Node's arguments: the flags of the image, and the bundle */
export async function bundleHostAgent(output: string): Promise<readonly string[]> {
  const standIn = join(import.meta.dirname, 'host-kernel-side.ts');
  await bundleProgram(AGENT, output, {
    plugins: [
      {
        name: 'host-kernel-side',
        setup: (build) => build.onResolve({ filter: /\/kernel-side\.ts$/ }, () => ({ path: standIn })),
      },
    ],
  });
  return [...(AGENT.nodeFlags ?? []), join(output, 'agent.mjs')];
}
