import { describe, expect, it } from 'vitest';
import {
  findSpan,
  isRunOver,
  readEarliestBegin,
  readInitLayout,
  readLatestInitStart,
  readStatusRun,
  type InitRun,
  type InitSpec,
} from './init-runs.ts';

const SHARED = { name: 'shared', emptyDir: {} };
const init = (name: string, mount: object = {}) => ({ name, volumeMounts: [{ name: 'shared', ...mount }] });
const sidecar = (name: string, mount?: object) => ({
  ...(mount ? init(name, mount) : { name }),
  restartPolicy: 'Always',
});
const run = (starts: Record<string, number>): InitRun =>
  Object.entries(starts).map(([container, atMs]) => ({ container, atMs }));
const time = (seconds: number): string => new Date(seconds * 1_000).toISOString();
const ended = (name: string, from: number, until: number, exitCode = 0) => ({
  name,
  state: { terminated: { startedAt: time(from), finishedAt: time(until), exitCode } },
});
const running = (name: string, from: number) => ({ name, state: { running: { startedAt: time(from) } } });

function spanOf(spec: InitSpec, starts: InitRun): readonly number[] {
  const layout = readInitLayout({ volumes: [SHARED], ...spec });
  return layout.volumes.flatMap((volume) => Object.values(findSpan(layout, volume, starts)) as number[]);
}

describe('readInitLayout', () => {
  it('has only the emptyDirs on disk that an init container mounts writable', () => {
    const names = ['disk', 'memory', 'read', 'sidecar', 'claim', 'unmounted'];
    const mounts = names.slice(0, 2).concat('claim');
    const { volumes } = readInitLayout({
      volumes: names.map((name) =>
        name === 'claim' ? { name } : { name, emptyDir: name === 'memory' ? { medium: 'Memory' } : {} },
      ),
      initContainers: [
        {
          name: 'copy',
          volumeMounts: [...mounts.map((name) => ({ name })), { name: 'read', readOnly: true }],
        },
        { name: 'proxy', restartPolicy: 'Always', volumeMounts: [{ name: 'sidecar' }] },
      ],
    });
    expect(volumes).toEqual([{ name: 'disk', beforeSidecar: 2 }]);
  });

  it('stays small for a huge pod', () => {
    const volumes = Array.from({ length: 1_000 }, (_, index) => ({ name: `v${index}`, emptyDir: {} }));
    const initContainers = volumes.map(({ name }) => ({ name, volumeMounts: volumes }));
    const layout = readInitLayout({ volumes, initContainers });
    expect([layout.volumes.length, layout.initContainers.length]).toEqual([64, 64]);
  });
});

describe('findSpan', () => {
  const [copy, check] = [init('copy'), init('check')];

  it.each<[string, InitSpec, Record<string, number>, number[]]>([
    [
      'ends when the application starts',
      { initContainers: [copy, check] },
      { copy: 1, check: 2, app: 3, web: 4 },
      [1, 3],
    ],
    ['is empty for the first init container', { initContainers: [copy, check] }, { copy: 1 }, [1, 1]],
    [
      'ends with the start of a later init container, while that runs',
      { initContainers: [copy, check] },
      { copy: 1, check: 2 },
      [1, 2],
    ],
    [
      "ignores a mesh's sidecar",
      { initContainers: [sidecar('proxy'), copy] },
      { proxy: 1, copy: 2, app: 3 },
      [2, 3],
    ],
    [
      'ignores a sidecar that only reads',
      { initContainers: [sidecar('proxy', { readOnly: true }), copy] },
      { proxy: 1, copy: 2, app: 3 },
      [2, 3],
    ],
    [
      'ends when a sidecar starts that can write',
      { initContainers: [copy, sidecar('sync', {}), check] },
      { copy: 1, sync: 2, check: 3, app: 4 },
      [1, 2],
    ],
    [
      'is empty if such a sidecar is first',
      { initContainers: [sidecar('sync', {}), copy] },
      { sync: 1, copy: 2, app: 3 },
      [2, 2],
    ],
    [
      'counts every sidecar in a shared PID namespace',
      { initContainers: [sidecar('proxy'), copy], shareProcessNamespace: true },
      { proxy: 1, copy: 2, app: 3 },
      [2, 2],
    ],
    [
      "counts every sidecar in the host's PID namespace",
      { initContainers: [sidecar('proxy'), copy], hostPID: true },
      { proxy: 1, copy: 2, app: 3 },
      [2, 2],
    ],
    [
      'ends when an ephemeral container starts',
      { initContainers: [copy] },
      { copy: 1, debug: 2, app: 3 },
      [1, 2],
    ],
    ['is empty without a start of an init container', { initContainers: [copy] }, { app: 3 }, [3, 3]],
  ])('%s', (_, spec, starts, span) => {
    expect(spanOf(spec, run(starts))).toEqual(span);
  });
});

describe('readStatusRun', () => {
  const spec = { volumes: [SHARED], initContainers: [sidecar('proxy'), init('copy'), init('check')] };
  const layout = readInitLayout(spec);
  const succeeded = [running('proxy', 99), ended('copy', 10, 12), ended('check', 13, 15)];
  const seconds = (starts: InitRun): number[] => spanOf(spec, starts).map((ms) => ms / 1_000);

  it("reaches from the first start to the last end, rounded up, whatever a sidecar's restart has replaced", () => {
    const starts = readStatusRun(layout, { initContainerStatuses: succeeded });
    expect([seconds(starts), isRunOver(layout, starts)]).toEqual([[10, 16], true]);
  });

  it.each([
    ['still runs', running('check', 13)],
    ['has failed', ended('check', 13, 15, 1)],
    ['has the state of an earlier run', ended('check', 3, 5)],
    [
      'has no times',
      { name: 'check', state: { terminated: { exitCode: 0, startedAt: null, finishedAt: null } } },
    ],
  ])('ends before an init container that %s', (_, check) => {
    const starts = readStatusRun(layout, { initContainerStatuses: [ended('copy', 10, 12), check] });
    expect([seconds(starts), isRunOver(layout, starts)]).toEqual([[10, 13], false]);
  });

  it('is empty before the first init container has started', () => {
    expect(
      readStatusRun(layout, { initContainerStatuses: [{ name: 'copy' }, ended('check', 3, 5)] }),
    ).toEqual([]);
  });

  it.each([
    ['ended earlier', ended('debug', 1, 5), 16],
    ['started later', running('debug', 20), 16],
    ['has not started', { name: 'debug' }, 16],
    ['started during the run', ended('debug', 11, 30), 11],
    ['started earlier, and still runs', running('debug', 5), 10],
    ['has lost its times', { name: 'debug', state: { terminated: {} } }, 10],
  ])('heeds an ephemeral container that %s', (_, debug, until) => {
    const status = { initContainerStatuses: succeeded, ephemeralContainerStatuses: [debug] };
    expect(seconds(readStatusRun(layout, status))).toEqual([10, until]);
  });
});

describe('readEarliestBegin, for an init container that started at 100', () => {
  const layout = readInitLayout({
    volumes: [SHARED],
    initContainers: [sidecar('proxy'), init('copy'), sidecar('sync', {})],
  });
  const restarted = (name: string, from: number, until: number, restartCount = 1) => ({
    ...running(name, 200),
    lastState: ended(name, from, until).state,
    restartCount,
  });
  const statusOf = (restartCount: number) => ({
    initContainerStatuses: [running('proxy', 99), { ...ended('copy', 100, 101), restartCount }],
    containerStatuses: [running('web', 102)],
  });

  it.each([
    ['has not started', 0, { name: 'app' }, 98_000],
    ['has restarted once since the only run', 0, restarted('app', 150, 160), 98_000],
    ['has restarts that the status no longer shows', 0, restarted('app', 150, 160, 9), undefined],
    ['ended long before a second run', 1, restarted('app', 10, 50), 98_000],
    ['ended shortly before', 1, restarted('app', 10, 98), 99_000],
    ['ended in the same second', 1, restarted('app', 10, 100), undefined],
    ['still runs', 0, running('app', 10), undefined],
    ['has lost its times', 1, { ...running('app', 102), lastState: { terminated: {} } }, undefined],
    ['has restarted twice since a second run', 1, restarted('app', 150, 160, 2), undefined],
  ])('heeds an application that %s', (_, initRestarts, app, beginMs) => {
    const status = statusOf(initRestarts);
    expect(
      readEarliestBegin(layout, { ...status, containerStatuses: [...status.containerStatuses, app] }),
    ).toBe(beginMs);
  });

  it('heeds a later sidecar and an ephemeral container', () => {
    const status = statusOf(1);
    const initContainerStatuses = [...status.initContainerStatuses, restarted('sync', 10, 98)];
    expect(readEarliestBegin(layout, { ...status, initContainerStatuses })).toBe(99_000);
    expect(
      readEarliestBegin(layout, { ...status, ephemeralContainerStatuses: [ended('debug', 10, 98)] }),
    ).toBe(99_000);
  });
});

it("takes the latest start of an init container, and not a sidecar's restart", () => {
  const spec = { initContainers: [sidecar('proxy'), init('copy'), init('check'), init('last')] };
  const initContainerStatuses = [
    running('proxy', 99),
    ended('copy', 10, 12),
    running('check', 13),
    { name: 'last' },
  ];
  expect([readLatestInitStart(spec, { initContainerStatuses }), readLatestInitStart(spec, {})]).toEqual([
    13_000,
    undefined,
  ]);
});
