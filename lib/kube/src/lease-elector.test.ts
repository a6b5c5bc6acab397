import * as fc from 'fast-check';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { ApiError, ConnectionError } from './api-error.ts';
import type { ApiClient } from './api-client.ts';
import type { KubeObject } from './kube-object.ts';
import { type LeaseElector, createLeaseElector, type LeaseElectorOptions } from './lease-elector.ts';
import { claim, isHeldByOther, leaseRecordOf, microTime, observe } from './lease-record.ts';
import { waitFor } from './testing/wait-for.ts';

/** The lease outlasts every test, so a change of leader is never the result of its expiry. */
const TIMINGS = { leaseMs: 600_000, renewDeadlineMs: 300_000, retryMs: 40 };
const SHORT_DEADLINE = { ...TIMINGS, renewDeadlineMs: 1_000 };

/** Keeps one object as an API server does, with its optimistic lock. */
function leaseServer() {
  let stored: KubeObject | undefined;
  let version = 0;
  const state = { failing: false, delayMs: 0 };
  const client: ApiClient = {
    async request({ method = 'GET', path, body, signal }) {
      if (state.delayMs > 0) await sleep(state.delayMs, undefined, signal === undefined ? {} : { signal });
      signal?.throwIfAborted();
      if (state.failing) throw new ConnectionError(path, new Error('down'));
      if (method === 'GET') {
        if (stored === undefined) throw new ApiError(path, 404, { reason: 'NotFound' });
        return structuredClone(stored);
      }
      const object = structuredClone(body) as KubeObject;
      if (method === 'POST' ? stored !== undefined : object.metadata.resourceVersion !== String(version)) {
        throw new ApiError(path, 409, { reason: method === 'POST' ? 'AlreadyExists' : 'Conflict' });
      }
      stored = { ...object, metadata: { ...object.metadata, resourceVersion: String(++version) } };
      return structuredClone(stored);
    },
    stream: () => Promise.reject(new Error('not served')),
  };
  return {
    client,
    state,
    writes: () => version,
    record: () => stored && leaseRecordOf(stored),
    force: (spec: unknown) => {
      stored = { metadata: { name: 'x', resourceVersion: String(++version) }, spec };
    },
  };
}

let electors: LeaseElector[] = [];
afterEach(async () => {
  await Promise.all(electors.map(async (elector) => await elector.stop()));
  electors = [];
});

function candidate(client: ApiClient, identity: string, options: Partial<LeaseElectorOptions> = {}) {
  const log: string[] = [];
  const elector = createLeaseElector({
    client,
    namespace: 'ns',
    name: 'x',
    identity,
    timings: TIMINGS,
    onStarted: () => log.push('started'),
    onStopped: (reason) => log.push(reason),
    ...options,
  });
  electors.push(elector);
  elector.start();
  return { elector, log };
}

describe('leaseElector', () => {
  it('elects one leader, and another as soon as it stops', async () => {
    const server = leaseServer();
    const all = ['a', 'b', 'c'].map((identity) => candidate(server.client, identity));
    const leaders = () => all.filter(({ elector }) => elector.isLeader());
    await waitFor(() => expect(leaders()).toHaveLength(1));
    await waitFor(() => expect(server.writes()).toBeGreaterThan(10));
    const [first] = leaders();
    expect(leaders()).toHaveLength(1);
    expect(first?.log).toEqual(['started']);
    await first?.elector.stop();
    await waitFor(() => expect(leaders()).toHaveLength(1));
    expect(first?.log).toEqual(['started', 'stopping']);
    expect(server.record()?.transitions).toBeGreaterThan(0);
  });

  it('steps down when it cannot renew, before another may lead', async () => {
    const server = leaseServer();
    let signal: AbortSignal | undefined;
    const { elector, log } = candidate(server.client, 'a', {
      timings: SHORT_DEADLINE,
      onStarted: (leadership) => (signal = leadership),
    });
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    server.state.failing = true;
    await waitFor(() => expect(signal?.aborted).toBe(true));
    expect(log).toEqual(['the lease was not renewed in time']);
    server.state.failing = false;
    await waitFor(() => expect(elector.isLeader()).toBe(true));
  });

  it('a request that never ends does not keep it leading', async () => {
    const server = leaseServer();
    const { elector } = candidate(server.client, 'a', { timings: SHORT_DEADLINE });
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    server.state.delayMs = 60_000;
    await waitFor(() => expect(elector.isLeader()).toBe(false));
  });

  it('releases a lease that it still holds after it has stepped down', async () => {
    const server = leaseServer();
    let skippedMs = 0;
    const { elector } = candidate(server.client, 'a', { monotonicMs: () => performance.now() + skippedMs });
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    skippedMs = TIMINGS.renewDeadlineMs + 1;
    expect(elector.isLeader()).toBe(false);
    await elector.stop();
    expect(server.record()?.holder).toBe('');
  });

  it('does not release a lease that another candidate acquired between two attempts', async () => {
    const server = leaseServer();
    const onError = (): void => {
      server.force({ holderIdentity: 'b' });
      server.state.failing = false;
    };
    const { elector } = candidate(server.client, 'a', { onError });
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    server.state.failing = true;
    await elector.stop();
    expect(server.record()?.holder).toBe('b');
  });

  it('a resumed process knows immediately that it lost the lease', async () => {
    const server = leaseServer();
    let skippedMs = 0;
    const monotonicMs = () => performance.now() + skippedMs;
    const { elector, log } = candidate(server.client, 'a', { monotonicMs });
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    // No timer and no promise has run since.
    skippedMs = TIMINGS.renewDeadlineMs + 1;
    expect(elector.isLeader()).toBe(false);
    expect(log).toEqual(['started', 'the lease was not renewed in time']);
  });

  it('acquires an abandoned lease only after a full lease duration by its own clock', async () => {
    const server = leaseServer();
    const renewTime = '1999-01-01T00:00:00.000000Z';
    server.force({ holderIdentity: 'dead', leaseDurationSeconds: 1, renewTime, leaseTransitions: 3 });
    const from = performance.now();
    const { elector } = candidate(server.client, 'a');
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    expect(performance.now() - from).toBeGreaterThan(950);
    expect(server.record()).toMatchObject({ holder: 'a', transitions: 4 });
  });

  it('steps down when another candidate holds the lease', async () => {
    const server = leaseServer();
    const { elector, log } = candidate(server.client, 'a');
    await waitFor(() => expect(elector.isLeader()).toBe(true));
    server.force({ holderIdentity: 'b', leaseDurationSeconds: 100, renewTime: microTime(new Date()) });
    await waitFor(() => expect(log).toEqual(['started', 'b holds the lease']));
    expect(elector.isLeader()).toBe(false);
  });

  it.each([[{}], [null], [{ holderIdentity: 5, leaseDurationSeconds: 'x', leaseTransitions: -1 }]])(
    'acquires a lease with the spec %j',
    async (spec) => {
      const server = leaseServer();
      server.force(spec);
      const { elector } = candidate(server.client, 'a');
      await waitFor(() => expect(elector.isLeader()).toBe(true));
    },
  );
});

describe('lease records', () => {
  it('never allow a second leader before the renew deadline of the first', async () => {
    await fc.assert(
      fc.property(fc.nat(100_000), fc.nat(30_000), fc.nat(30_000), (sentAtMs, seenAfterMs, laterMs) => {
        const record = claim(undefined, { identity: 'a', leaseSeconds: 15, now: new Date(0) });
        const observed = observe(undefined, record, sentAtMs + seenAfterMs);
        const nowMs = sentAtMs + seenAfterMs + laterMs;
        const acts = nowMs - sentAtMs < 10_000;
        if (acts) expect(isHeldByOther(observed, 'b', nowMs)).toBe(true);
      }),
    );
  });

  it('have six fractional digits', () => {
    expect(microTime(new Date(0))).toBe('1970-01-01T00:00:00.000000Z');
  });
});
