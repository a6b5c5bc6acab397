import { setTimeout as delay } from 'node:timers/promises';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describe, expect, it } from 'vitest';
import type { BoundContainer } from '../base/bound-container.ts';
import type { RunningProgram, RunningPrograms } from '../containers/running-programs.ts';
import type { Occurrence } from '../violations/occurrence.ts';
import { asLate, createFakeKernel, fakeContainer, fakeReporting } from '../testing/fake-kernel.ts';
import { createRunningProcessCheck } from './running-process-check.ts';

const POLICY: WorkloadPolicy = {
  metadata: {
    name: 'web',
    namespace: 'shop',
    labels: new Map(),
    annotations: new Map(),
    ownerReferences: [],
  },
  spec: {
    mode: 'protect',
    unlistedContainers: 'allow',
    binding: { autoBind: false },
    rulesByContainer: new Map([
      [
        'main',
        {
          executables: {
            allowed: ['/bin/server', '/health/..2026_03_01_08_00_00.1/ping'] as ExecutablePath[],
            allowedInScripts: ['/bin/dash'] as ExecutablePath[],
            otherMountNamespaces: 'deny',
          },
        },
      ],
    ]),
  },
};

function program(pid: number, path: string, more: Partial<RunningProgram> = {}): RunningProgram {
  return { pid, path: new TextEncoder().encode(path), kind: 'file', otherMountNamespace: false, ...more };
}

function createFixture(policy = POLICY) {
  const kernel = createFakeKernel();
  const reporting = fakeReporting();
  const found: (readonly Occurrence[])[] = [];
  const learned: [BoundContainer, readonly RunningProgram[]][] = [];
  const failed: string[] = [];
  const late = createRunningProcessCheck({
    binder: kernel.binder,
    ...reporting,
    pathBytesMax: 4095,
    enteringDelaysMs: [1, 1, 1],
    policy: (name) => (name === 'shop/web' ? policy : undefined),
    tracker: { addRunning: (_container, _slot, occurrences) => void found.push(occurrences) },
    learner: { running: (...args) => void learned.push(args) },
    failures: (place) => void failed.push(place),
  });
  return { kernel, late, found, learned, failed, ...reporting };
}

describe('containers bound after their start', () => {
  it('are reported with their unlisted executables', async () => {
    const { kernel, late, found, lines, counters } = createFixture();
    kernel.programs.set('c1', [
      program(1, '/bin/server'),
      program(2, '/usr/bin/sleep'),
      program(3, '/bin/server', { kind: 'deleted' }),
      program(4, '/bin/server', { otherMountNamespace: true }),
      program(5, '/bin/dash'),
    ]);
    late.add(asLate(fakeContainer({ policy: 'shop/web' })));
    await late.settled();
    expect(
      found[0]?.map(({ executablePath, reason, action, origin }) => [executablePath, reason, action, origin]),
    ).toEqual([
      ['/usr/bin/sleep', 'Unlisted', 'monitor', 'snapshot'],
      ['/bin/server (deleted)', 'Unlinked', 'monitor', 'snapshot'],
      ['/bin/server', 'OtherMountNamespace', 'monitor', 'snapshot'],
    ]);
    expect(lines[0]?.message).toBe('container was already running when it was bound');
    expect(lines[0]?.fields).toMatchObject({ podName: 'web-1', unlistedCount: 3 });
    expect(counters.value('running_unlisted')).toBe(3);
  });

  it('are not called running if their first process still waits for its start', async () => {
    const { late, lines } = createFixture();
    const start = { startedMs: 1_000, hasExecuted: false };
    late.add({ ...asLate(fakeContainer({ policy: 'shop/web' })), start });
    await late.settled();
    expect(lines).toEqual([]);
  });

  it.each([
    [{ drift: 'Deny' }, 'Created'],
    [{ imageFiles: 'All' }, 'Created'],
    [{}, undefined],
  ] as const)('under %j are reported with the file state %s', async (settings, fileState) => {
    const executables = { allowed: [], otherMountNamespaces: 'deny', ...settings } as const;
    const spec = { ...POLICY.spec, rulesByContainer: new Map([['main', { executables }]]) };
    const { kernel, late, found } = createFixture({ ...POLICY, spec });
    kernel.programs.set('c1', [program(1, '/tmp/miner', { fileState: 'Created' })]);
    late.add(asLate(fakeContainer({ policy: 'shop/web' })));
    await late.settled();
    expect(found.flat().map((each) => [each.executablePath, each.fileState])).toEqual([
      ['/tmp/miner', fileState],
    ]);
  });

  it('may run volume files under a different date than the allow-list has', async () => {
    const { kernel, late, found } = createFixture();
    kernel.programs.set('c1', [
      program(1, '/health/ping', { shortened: true }),
      program(2, '/health/ping'),
      program(3, '/health/..2026_03_02_08_00_00.2/ping'),
    ]);
    late.add(asLate(fakeContainer({ policy: 'shop/web' })));
    await late.settled();
    expect(found[0]?.map(({ pid }) => pid)).toEqual([2, 3]);
  });

  it('are learned where they have no policy', async () => {
    const { kernel, late, found, learned } = createFixture();
    kernel.programs.set('c1', [program(1, '/bin/server')]);
    late.add(asLate(fakeContainer({ state: 'learning' })));
    await late.settled();
    expect(learned.map(([{ containerId }, programs]) => [containerId, programs.length])).toEqual([['c1', 1]]);
    expect(found).toEqual([]);
  });

  it('are checked even if the check of another one fails', async () => {
    const { kernel, late, learned, failed } = createFixture();
    const found = kernel.binder.running.bind(kernel.binder);
    kernel.binder.running = (container) =>
      container.containerId === 'c1' ? Promise.reject(new Error('removed')) : found(container);
    for (let number = 1; number <= 20; number++) {
      late.add(asLate(fakeContainer({ state: 'learning', containerId: `c${number}` })));
    }
    late.add(asLate(fakeContainer({ state: 'waiting' })));
    await late.settled();
    expect(learned).toHaveLength(19);
    expect(failed).toEqual(['running_programs']);
  });
});

describe('a process that enters a container as the runtime does', () => {
  const SERVER = program(1, '/bin/server', { fileId: '1:1' });
  const runc = (pid: number) => program(pid, '/runc', { fileId: '9:9' });
  const entering = (pid: number, parentPid: number): RunningPrograms => ({
    programs: [SERVER],
    entering: [{ program: runc(pid), parentPid }],
    incomplete: false,
  });
  const running = (...others: RunningProgram[]): RunningPrograms => ({
    programs: [SERVER, ...others],
    incomplete: false,
  });

  /** Checks a container whose processes are read as these, one after the other. */
  async function examine(when: 'bound' | 'changed', readings: RunningPrograms[]) {
    const { kernel, late, found, learned, failed } = createFixture();
    kernel.binder.running = () => Promise.resolve(readings.shift() ?? expect.fail('read too often'));
    const container = { ...fakeContainer({ policy: 'shop/web' }), isLearned: true };
    if (when === 'bound') late.add(asLate(container));
    else late.addChanged(container, 'shop/web', { ...POLICY.spec, rulesByContainer: new Map() });
    await expect.poll(() => readings).toEqual([]);
    await delay(20);
    expect(failed).toEqual([]);
    expect(learned.flatMap(([, programs]) => programs)).toEqual(when === 'bound' ? [SERVER] : []);
    return () => found.flat().map(({ pid }) => pid);
  }

  describe.each(['bound', 'changed'] as const)('when the container is %s', (when) => {
    it('is neither reported nor learned if it takes long to execute its command', async () => {
      const probe = program(7, '/bin/probe', { fileId: '1:2' });
      const reported = await examine(when, [
        entering(7, 50),
        entering(7, 50),
        entering(7, 50),
        running(probe),
      ]);
      expect(reported()).toEqual([]);
    });

    it('is not confused with the process of the next probe', async () => {
      expect((await examine(when, [entering(7, 50), entering(8, 51)]))()).toEqual([]);
    });

    it('is reported if it stays, also under changing pids', async () => {
      const reported = await examine(
        when,
        [7, 8, 9, 10].map((pid) => entering(pid, 50)),
      );
      await expect.poll(reported).toEqual([10]);
    });

    it('is reported if it leaves a child in the container', async () => {
      await expect.poll(await examine(when, [entering(7, 50), running(runc(8))])).toEqual([8]);
    });
  });
});
