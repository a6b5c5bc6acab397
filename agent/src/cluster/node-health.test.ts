import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { writeReleaseFile } from '../node/release-file.ts';
import { createNodeHealth, type NodeHealth } from './node-health.ts';

it('is alive and not ready while another agent enforces on the node', () => {
  const health = createNodeHealth();
  health.subjects.standby = 'the agent with pid 7 enforces on this node; taking over when it ends';
  expect(health.live()).toEqual([]);
  expect(health.ready()).toEqual([health.subjects.standby]);
});

it('lists all current reasons for not being ready', () => {
  const health = createNodeHealth();
  const node = { synchronized: false, attached: true, notCalled: undefined as string | undefined };
  let waiting: string | undefined = '3 policies are not loaded yet';
  Object.assign(health.subjects, { node, policies: { waitingFor: () => waiting, unfetched: () => [] } });
  expect(health.ready()).toEqual([
    'waiting for NRI synchronization to complete',
    'waiting for WorkloadPolicy synchronization to complete: 3 policies are not loaded yet',
  ]);
  waiting = undefined;
  node.synchronized = true;
  expect(health.ready()).toEqual([]);
  node.synchronized = false;
  expect(health.ready()).toEqual(['waiting for NRI synchronization to complete']);
  node.synchronized = true;
  node.attached = false;
  expect(health.live()).toHaveLength(1);
  expect(health.ready()).toEqual(health.live());
  node.attached = true;
  node.notCalled = 'no exec is checked';
  expect(health.ready()).toEqual(['no exec is checked']);
  expect(health.live()).toEqual([]);
});

it('is not ready until its servers listen, although it answers the runtime', () => {
  const health = createNodeHealth();
  const node = { synchronized: true, attached: true, notCalled: undefined };
  const policies = { waitingFor: () => undefined, unfetched: () => [] };
  Object.assign(health.subjects, { node, policies, isReportingPending: true });
  expect(health.ready()).toEqual(['the servers of the agent are starting']);
  health.subjects.isReportingPending = false;
  expect(health.ready()).toEqual([]);
});

describe('an agent that has handed its node over', () => {
  const STANDBY = 'another agent enforces on this node';
  const NOT_CONNECTED = ['waiting for NRI synchronization to complete'];

  let directory: string;
  let health: NodeHealth;
  let node: { synchronized: boolean; attached: boolean; notCalled: undefined };
  beforeEach(async () => {
    vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'] });
    directory = await mkdtemp(join(tmpdir(), 'node-health-'));
    health = createNodeHealth();
    node = { synchronized: true, attached: true, notCalled: undefined };
    Object.assign(health.subjects, { node, policies: { waitingFor: () => undefined, unfetched: () => [] } });
  });
  afterEach(async () => {
    // A successful take-back ends the watch of the directory.
    takeBack({ isWaiting: false });
    node.synchronized = true;
    health.ready();
    vi.useRealTimers();
    await rm(directory, { recursive: true });
  });

  function handOver(): void {
    health.keepReadiness(directory);
    health.subjects.standby = STANDBY;
    node.synchronized = false;
  }

  function takeBack({ isWaiting }: { isWaiting: boolean }): void {
    Object.assign(health.subjects, { standby: undefined, hasDoneOwnPart: () => isWaiting });
  }

  it('stays ready on standby, and for a minute while it takes the node back', () => {
    handOver();
    vi.advanceTimersByTime(600_000);
    expect(health.ready()).toEqual([]);
    takeBack({ isWaiting: false });
    vi.advanceTimersByTime(59_000);
    expect(health.ready()).toEqual([]);
    vi.advanceTimersByTime(1_000);
    expect(health.ready()).toEqual(NOT_CONNECTED);
  });

  it('stays ready for as long as it only waits for the runtime', () => {
    handOver();
    takeBack({ isWaiting: true });
    vi.advanceTimersByTime(600_000);
    expect(health.ready()).toEqual([]);
  });

  it('reports its problems at once after it has taken the node back, even if no probe saw it work', () => {
    handOver();
    takeBack({ isWaiting: true });
    node.synchronized = true;
    vi.advanceTimersByTime(1_000);
    node.synchronized = false;
    expect(health.ready()).toEqual(NOT_CONNECTED);
  });

  it('is not ready on standby if it was not ready before', () => {
    node.synchronized = false;
    handOver();
    expect(health.ready()).toEqual([STANDBY]);
  });

  it('is not ready on standby once the node is released', async () => {
    handOver();
    expect(health.ready()).toEqual([]);
    await writeReleaseFile(directory);
    await expect.poll(() => health.ready(), { timeout: 60_000 }).toEqual([STANDBY]);
  });
});
