import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ContainerRefusedError, type NriHandlers } from '@runtime-enforcer/agent/nri/handlers';
import { HandoverConnection } from '@runtime-enforcer/agent/cluster/handover-connection';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import type { NriContainer, NriPodSandbox } from '@runtime-enforcer/agent/nri/messages';
import { createNriPlugin, type NriPlugin } from '@runtime-enforcer/agent/nri/plugin';
import { readRuntimeIdentity } from '@runtime-enforcer/agent/nri/runtime-identity';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import {
  type NriRuntime,
  type NriRuntimeOptions,
  startNriRuntime,
  type NriResult,
} from '../../harness/nri-runtime/nri-runtime.ts';
import {
  NRI_MODULES,
  nriRuntimeBinary,
  type NriVersion,
} from '../../harness/nri-runtime/nri-runtime-binary.ts';

/** NRI splits a message that is larger than this. */
const MESSAGE_MAX_BYTES = 4 * 1_048_576;
const BUILD_BUDGET_MS = 300_000;
const SHORT_TIMEOUT_MS = 2_000;
/** Invalid in Kubernetes names, but a runtime can send it. */
const SUFFIX = '\n"\u202e';

const CALLS: Record<NriVersion, { readonly start: string; readonly remove: string }> = {
  '0.11.0': { start: 'StateChange', remove: 'StateChange' },
  '0.12.5': { start: 'StartContainer', remove: 'RemoveContainer' },
};

const HAS_FAILURE_POLICY: Record<NriVersion, boolean> = { '0.11.0': false, '0.12.5': true };

describe.each(Object.keys(NRI_MODULES) as NriVersion[])(
  'the plugin and the runtime side of NRI %s',
  (version) => {
    /** Registers a test only for versions with, or without, failure policies. */
    const testWhere = (hasFailurePolicy: boolean, name: string, test: () => Promise<void>): void => {
      if (HAS_FAILURE_POLICY[version] === hasFailurePolicy) it(name, test);
    };
    let program = '';
    beforeAll(async () => {
      program = await nriRuntimeBinary(version);
    }, BUILD_BUDGET_MS);

    let directory = '';
    let stops: (() => Promise<void>)[] = [];
    beforeEach(async () => {
      directory = await mkdtemp(join(shortTmpdir(), 'nri-'));
      stops = [];
    });
    afterEach(async () => {
      for (const stop of stops.reverse()) await stop();
      await rm(directory, { recursive: true });
    });

    const socketPath = (): string => join(directory, 'nri.sock');

    async function startRuntime(options: Partial<NriRuntimeOptions> = {}): Promise<NriRuntime> {
      const runtime = await startNriRuntime({
        program,
        socketPath: socketPath(),
        requestTimeoutMs: 60_000,
        ...options,
      });
      stops.push(async () => await runtime.stop());
      return runtime;
    }

    function createPlugin(handlers: Partial<NriHandlers>, failOpen = false) {
      const counts: Record<string, number> = {};
      const logged: string[] = [];
      const note = (_fields: object, message: string): void => void logged.push(message);
      const plugin: NriPlugin = createNriPlugin({
        socketPath: socketPath(),
        pluginName: 'runtime-enforcer-agent',
        pluginIndex: '00',
        failOpen,
        handlers: {
          synchronize: async () => await Promise.resolve(),
          createContainer: () => undefined,
          startContainer: async () => await Promise.resolve(),
          stopContainer: () => undefined,
          removeContainer: async () => await Promise.resolve(),
          ...handlers,
        },
        log: { debug: note, info: note, warn: note, error: note },
        counters: {
          increment(counter, method) {
            const key = method === undefined ? counter : `${counter} ${method}`;
            counts[key] = (counts[key] ?? 0) + 1;
          },
        },
      });
      stops.push(async () => await plugin.stop());
      return { plugin, counts, logged };
    }

    async function connectPlugin(
      handlers: Partial<NriHandlers> = {},
      options: Partial<NriRuntimeOptions> = {},
      failOpen = false,
    ) {
      const runtime = await startRuntime(options);
      const observed = createPlugin(handlers, failOpen);
      const [synchronized] = await Promise.all([runtime.synchronized(), observed.plugin.start()]);
      expect(synchronized).not.toHaveProperty('error');
      await waitUntilActive(runtime);
      return { runtime, ...observed };
    }

    async function startOneByOne(runtime: NriRuntime, over: AbortSignal): Promise<readonly NriResult[]> {
      const answers: NriResult[] = [];
      while (!over.aborted) answers.push(await runtime.startContainer(0));
      return answers;
    }

    /** The runtime activates a plugin shortly after Synchronize. Until then containers start without it. */
    const waitUntilActive = async (runtime: NriRuntime, times = 1): Promise<true> =>
      await eventually('the plugin is active', () =>
        runtime.log().split('connected and synchronized').length > times ? true : undefined,
      );

    it('exchange identity, events and every field in use', async () => {
      const seen: unknown[] = [];
      const record = (pod: NriPodSandbox, container: NriContainer): Promise<void> =>
        Promise.resolve(void seen.push([pod, container]));
      const { runtime, counts } = await connectPlugin(
        {
          synchronize: (pods, containers, by) => Promise.resolve(void seen.push([pods, containers, by])),
          createContainer: (pod, container) => void seen.push([pod, container]),
          startContainer: record,
          stopContainer: (container) => void seen.push(['stopped', container]),
          removeContainer: record,
        },
        { pods: 2, containers: 3, padding: 5, requestTimeoutMs: 3_000, suffix: SUFFIX },
      );
      expect(await runtime.createContainer(2)).not.toHaveProperty('error');
      expect(await runtime.startContainer(2)).not.toHaveProperty('error');
      expect(await runtime.stopContainer(2)).not.toHaveProperty('error');
      expect(await runtime.removeContainer(2)).not.toHaveProperty('error');
      const pods = [0, 1].map((index) => samplePod(index));
      const containers = [0, 1, 2].map((index) => sampleContainer(index, index % 2));
      const by = { name: 'nri-runtime', version: 'v1', requestTimeoutMs: 3_000, survivesBrokenPlugin: true };
      const event = [pods[0], containers[2]];
      expect(seen).toEqual([[pods, containers, by], event, event, ['stopped', containers[2]], event]);
      expect(counts).toMatchObject({ connects: 1, 'requests Configure': 1, 'requests Synchronize': 1 });
      const { start, remove } = CALLS[version];
      const expected = start === remove ? 2 : 1;
      expect([counts[`requests ${start}`], counts[`requests ${remove}`]]).toEqual([expected, expected]);
      expect(counts).not.toHaveProperty('malformed_frames');
    });

    it('exchange name and version without a Synchronize', async () => {
      const runtime = await startRuntime();
      expect(await readRuntimeIdentity(socketPath())).toEqual({ name: 'nri-runtime', version: '1' });
      await eventually('the runtime drops the connection', () =>
        runtime.log().includes('only asked for the name and version') ? true : undefined,
      );
      expect(await runtime.startContainer(0)).not.toHaveProperty('error');
      expect(runtime.log()).not.toContain('synchronizing plugin');
    });

    it('transfer a state in many messages, each container once and in order', async () => {
      const many = { pods: 3_000, containers: 10_000, padding: 2_000 };
      expect(many.containers * many.padding).toBeGreaterThan(4 * MESSAGE_MAX_BYTES);
      let pods: readonly NriPodSandbox[] = [];
      let containers: readonly NriContainer[] = [];
      const { counts } = await connectPlugin(
        {
          synchronize: (allPods, allContainers) => {
            pods = allPods;
            containers = allContainers;
            return Promise.resolve();
          },
        },
        many,
      );
      expect(counts['requests Synchronize']).toBeGreaterThan(4);
      expect(pods.map(({ id }) => id)).toEqual(
        Array.from({ length: many.pods }, (_, index) => `pod-${index}`),
      );
      expect(containers.map(({ id }) => id)).toEqual(
        Array.from({ length: many.containers }, (_, index) => `container-${index}`),
      );
      expect(containers.every(({ annotations }) => annotations.get('padding')?.length === many.padding)).toBe(
        true,
      );
    });

    it('fail StartContainer with the message of the plugin, and continue', async () => {
      const refusal = 'shop/pod-0: no policy "web" — see https://example.org';
      const { runtime, counts, plugin } = await connectPlugin(
        {
          startContainer: (_, { id }) =>
            id === 'container-1' ? Promise.reject(new Error(refusal)) : Promise.resolve(),
        },
        { containers: 2 },
      );
      expect((await runtime.startContainer(1)).error).toContain(refusal);
      expect(await runtime.startContainer(0)).not.toHaveProperty('error');
      expect(counts[`errors ${CALLS[version].start}`]).toBe(1);
      expect(plugin.connected).toBe(true);
    });

    it('fail CreateContainer with the message of the plugin, and continue', async () => {
      const refusal = 'shop/pod-0: no policy "web" — see https://example.org';
      const { runtime, plugin } = await connectPlugin(
        {
          createContainer: (_, { id }) => {
            if (id === 'container-1') throw new ContainerRefusedError(refusal);
          },
        },
        { containers: 2 },
      );
      expect((await runtime.createContainer(1)).error).toContain(refusal);
      expect(await runtime.createContainer(0)).not.toHaveProperty('error');
      expect(plugin.connected).toBe(true);
    });

    it('stop and remove a container despite handler errors', async () => {
      const { runtime, plugin, logged } = await connectPlugin({
        stopContainer: () => {
          throw new Error('stop failed');
        },
        removeContainer: () => Promise.reject(new Error('removal failed')),
      });
      expect(await runtime.stopContainer(0)).not.toHaveProperty('error');
      expect(await runtime.removeContainer(0)).not.toHaveProperty('error');
      expect(plugin.connected).toBe(true);
      const failures = logged.filter((message) => message === 'failed to handle an NRI stop or remove event');
      expect(failures).toHaveLength(2);
    });

    it('refuse a container with a slow handler before the runtime times out', async () => {
      const { runtime, plugin, counts } = await connectPlugin(
        { startContainer: async () => await new Promise<never>(() => undefined) },
        { requestTimeoutMs: SHORT_TIMEOUT_MS },
      );
      const answer = await runtime.startContainer(0);
      // Three quarters of the call's remaining time.
      expect(answer.error).toMatch(/no decision within (1[0-4][0-9]{2}|1500) ms/);
      expect(answer.durationMs).toBeLessThan(SHORT_TIMEOUT_MS);
      expect(plugin.connected).toBe(true);
      expect(counts[`deadline_exceeded ${CALLS[version].start}`]).toBe(1);
    });

    /** Refuses every start, and exceeds the request timeout on the first. */
    const stuckOnce = (): Partial<NriHandlers> => {
      let isStuck = true;
      return {
        startContainer: () => {
          // Blocks the event loop, including the deadline timer.
          const end = performance.now() + 1.25 * SHORT_TIMEOUT_MS;
          while (isStuck && performance.now() < end);
          isStuck = false;
          return Promise.reject(new Error('refused'));
        },
      };
    };

    testWhere(true, 'refuse a container after a late reply and stay connected', async () => {
      const { runtime, plugin, counts } = await connectPlugin(stuckOnce(), {
        requestTimeoutMs: SHORT_TIMEOUT_MS,
      });
      expect((await runtime.startContainer(0)).error).toContain('failed to handle StartContainer request');
      expect(runtime.log()).not.toContain('closing plugin');
      expect((await runtime.startContainer(0)).error).toContain('refused');
      expect(plugin.connected).toBe(true);
      expect([counts['connects'], counts['disconnects']]).toEqual([1, undefined]);
    });

    testWhere(true, 'start a container after a late reply with failOpen', async () => {
      const { runtime, plugin } = await connectPlugin(
        stuckOnce(),
        { requestTimeoutMs: SHORT_TIMEOUT_MS },
        true,
      );
      expect(await runtime.startContainer(0)).not.toHaveProperty('error');
      expect(runtime.log()).toContain('proceeding without it');
      expect(plugin.connected).toBe(true);
    });

    testWhere(false, 'disconnect after a late reply and reconnect', async () => {
      const { runtime, plugin, counts } = await connectPlugin(stuckOnce(), {
        requestTimeoutMs: SHORT_TIMEOUT_MS,
      });
      // This version treats a timeout as success.
      expect(await runtime.startContainer(0)).not.toHaveProperty('error');
      expect(runtime.log()).toContain('closing plugin');
      expect(await runtime.synchronized()).not.toHaveProperty('error');
      await waitUntilActive(runtime, 2);
      expect(plugin.connected).toBe(true);
      expect([counts['connects'], counts['disconnects']]).toEqual([2, 1]);
      expect((await runtime.startContainer(0)).error).toContain('refused');
    });

    it('let a successor of the same name hold containers while its predecessor disconnects', async () => {
      const previous = await connectPlugin({}, { containers: 2 });
      const { runtime } = previous;
      const ignore = (): void => undefined;
      const requests: string[] = [];
      const successor = new HandoverConnection({
        plugin: {
          socketPath: socketPath(),
          pluginName: 'runtime-enforcer-agent',
          pluginIndex: '00',
          failOpen: false,
          log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
          counters: { increment: (_, method = 'other') => void requests.push(method) },
        },
        policies: {
          prepare: () => Promise.resolve(),
          isProtected: () => true,
          stop: () => Promise.resolve(),
        },
      });
      stops.push(() => successor.close());
      await successor.holdWhenQuiet(new AbortController().signal);
      await waitUntilActive(runtime, 2);
      const created = runtime.createContainer(1);
      await eventually('the creation is held', () => requests.includes('CreateContainer') || undefined);
      await previous.plugin.stop();

      const handled: string[] = [];
      await successor
        .toPlugin({
          synchronize: (_, containers) =>
            Promise.resolve(void handled.push(`${containers.length} containers`)),
          createContainer: (_, { id }) => void handled.push(`create ${id}`),
          startContainer: (_, { id }) => Promise.resolve(void handled.push(`start ${id}`)),
          stopContainer: ignore,
          removeContainer: () => Promise.resolve(),
        })
        .start();
      expect(await created).not.toHaveProperty('error');
      expect(await runtime.startContainer(1)).not.toHaveProperty('error');
      expect(handled).toEqual(['2 containers', 'create container-1', 'start container-1']);
    });

    it('start a container right after a plugin has disconnected', async () => {
      const { runtime, plugin } = await connectPlugin();
      await plugin.stop();
      // A request that overtakes the closing of the socket counts as unanswered, and fails by design.
      await eventually(
        'the runtime has noticed',
        () => /connection to plugin .* closed/.exec(runtime.log()) ?? undefined,
      );
      expect(await runtime.startContainer(0)).not.toHaveProperty('error');
    });

    it('stay connected through a Synchronize that exceeds the request timeout', async () => {
      const { runtime, plugin, counts } = await connectPlugin(
        {
          synchronize: async () =>
            await new Promise((resolve) => setTimeout(resolve, 1.25 * SHORT_TIMEOUT_MS)),
        },
        { requestTimeoutMs: SHORT_TIMEOUT_MS },
      );
      expect(await runtime.startContainer(0)).not.toHaveProperty('error');
      expect(plugin.connected).toBe(true);
      expect([counts['connects'], counts['deadline_exceeded Synchronize']]).toEqual([1, 1]);
    });

    it.each(['orderly', 'SIGKILL'] as const)('reconnect after a runtime restart (%s)', async (how) => {
      const states: number[] = [];
      const events: string[] = [];
      const { runtime, plugin } = await connectPlugin({
        synchronize: (_, containers) => Promise.resolve(void states.push(containers.length)),
        connected: () => events.push('connected'),
        disconnected: () => events.push('disconnected'),
        startContainer: () => Promise.reject(new Error('refused')),
      });
      await runtime.stop(how);
      await eventually('disconnected', () => (plugin.connected ? undefined : true));
      const again = await startRuntime({ containers: 5 });
      expect(await again.synchronized()).not.toHaveProperty('error');
      await waitUntilActive(again);
      expect((await again.startContainer(4)).error).toContain('refused');
      expect(states).toEqual([1, 5]);
      expect(events).toEqual(['connected', 'disconnected', 'connected']);
    });

    it('start no container unchecked during resynchronization', async () => {
      const states: number[] = [];
      const { runtime, plugin } = await connectPlugin(
        {
          synchronize: (_, containers) => Promise.resolve(void states.push(containers.length)),
          startContainer: () => Promise.reject(new Error('refused')),
        },
        { containers: 3 },
      );
      const over = new AbortController();
      const starting = startOneByOne(runtime, over.signal);
      try {
        for (const round of [1, 2]) {
          await plugin.resynchronize();
          expect(await runtime.synchronized()).not.toHaveProperty('error');
          // The replaced connection closes after a delay.
          await eventually('one connection is left', () =>
            runtime.log().split('connection to plugin').length > round ? true : undefined,
          );
        }
      } finally {
        over.abort();
      }
      const answers = await starting;
      expect(answers.length).toBeGreaterThan(100);
      // The failure policy refuses a request that coincides with the closing of a connection.
      expect(answers.filter(({ error }) => error === undefined)).toEqual([]);
      const refusedByRuntime = answers.filter(({ error }) => error?.includes('refused') !== true);
      expect(refusedByRuntime.length).toBeLessThanOrEqual(HAS_FAILURE_POLICY[version] ? 2 : 0);
      expect(states).toEqual([3, 3, 3]);
      expect(plugin.connected).toBe(true);
    });

    it('answer a thousand concurrent starts', async () => {
      let starts = 0;
      const { runtime } = await connectPlugin(
        {
          startContainer: async () => {
            starts++;
            await Promise.resolve();
          },
        },
        { containers: 1_000 },
      );
      const answers = await Promise.all(
        Array.from({ length: 1_000 }, async (_, index) => await runtime.startContainer(index)),
      );
      expect(answers.filter(({ error }) => error !== undefined)).toEqual([]);
      expect(starts).toBe(1_000);
    });
  },
);

function samplePod(index: number): NriPodSandbox {
  return {
    id: `pod-${index}`,
    name: `pod-${index}${SUFFIX}`,
    uid: `uid-pod-${index}`,
    namespace: 'shop',
    labels: new Map([['app', `pod-${index}`]]),
    annotations: new Map(),
    cgroupParent: `/kubepods/pod-${index}`,
    runtimeHandler: '',
    pid: 0,
  };
}

function sampleContainer(index: number, pod: number): NriContainer {
  return {
    id: `container-${index}`,
    podSandboxId: `pod-${pod}`,
    name: `container-${index}${SUFFIX}`,
    state: 'running',
    labels: new Map(),
    annotations: new Map([['padding', 'x'.repeat(5)]]),
    args: ['/bin/server'],
    cgroupsPath: `/kubepods/pod-${pod}/container-${index}`,
    pid: 1_000 + index,
    image: '',
  };
}
