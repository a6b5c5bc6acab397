import { readInitLayout, readStatusRun } from '@runtime-enforcer/api/policy/init-runs';
import { describe, expect, it } from 'vitest';
import { InitHistory } from './init-history.ts';

const initLayout = readInitLayout({
  volumes: [{ name: 'shared', emptyDir: {} }],
  initContainers: [{ name: 'copy', volumeMounts: [{ name: 'shared' }] }],
});

/** All times of these tests are seconds. */
function podWithStatus(from: number, until: number) {
  const [startedAt = '', finishedAt = ''] = [from, until].map((each) => new Date(each * 1_000).toISOString());
  const initContainerStatuses = [
    { name: 'copy', state: { terminated: { startedAt, finishedAt, exitCode: 0 } } },
  ];
  return { initLayout, initRun: readStatusRun(initLayout, { initContainerStatuses }) };
}

function start(history: InitHistory, sandboxId: string, starts: Record<string, number>): void {
  for (const [container, seconds] of Object.entries(starts)) {
    history.addCreation(container, sandboxId);
    history.addStart(container, sandboxId, () => seconds * 1_000);
  }
}

function watchRun(history: InitHistory, sandboxId: string, starts: Record<string, number>): InitHistory {
  history.watch(sandboxId);
  start(history, sandboxId, starts);
  return history;
}

const restarted = ({ layout, runs }: InitHistory): InitHistory => new InitHistory(layout, runs);

function spansOf({ times }: InitHistory): number[][] | undefined {
  return times?.spans.get('shared')?.map(({ fromMs, untilMs }) => [fromMs / 1_000, untilMs / 1_000]);
}

describe('a run that the agent watches', () => {
  it('needs the pod only for its layout, which may come last', () => {
    const history = watchRun(new InitHistory(), 'a', { copy: 10.2, app: 11.3 });
    expect([history.needsRead, history.times]).toEqual([true, undefined]);
    history.addPod(podWithStatus(10, 11), 0);
    expect([history.needsRead, spansOf(history)]).toEqual([false, [[10.2, 11.3]]]);
  });

  it('stays as it is when containers or the agent restart, also after the clock was set back', () => {
    const history = watchRun(new InitHistory(initLayout), 'a', { copy: 10, app: 12 });
    start(history, 'a', { app: 50, debug: 60 });
    const next = restarted(history);
    start(next, 'a', { app: 11 });
    expect([spansOf(history), spansOf(next), next.needsRead]).toEqual([[[10, 12]], [[10, 12]], false]);
  });

  it('is kept as the first one, beside the latest', () => {
    const history = watchRun(new InitHistory(initLayout), 'failed', { copy: 5 });
    for (const at of [10, 20, 30]) watchRun(history, `${at}`, { copy: at, app: at + 2 });
    expect(spansOf(history)).toEqual([
      [10, 12],
      [30, 32],
    ]);
  });

  it.each<[string, (history: InitHistory) => void]>([
    ['the connection was lost', (history) => history.stopWatching()],
    ['a container was created without a start', (history) => history.addCreation('app', 'a')],
  ])('does not reach to a restart of the application after %s', (_, interrupt) => {
    const history = watchRun(new InitHistory(initLayout), 'a', { copy: 10.5 });
    interrupt(history);
    start(history, 'a', { app: 500 });
    expect([spansOf(history), history.times?.isCurrent]).toEqual([[[10.5, 10.5]], false]);
    history.addPod(podWithStatus(10, 12), 0);
    expect([spansOf(history), history.times?.isCurrent]).toEqual([[[10, 13]], true]);
  });
});

describe('a run that the agent did not see', () => {
  const beforeReboot = (): InitHistory =>
    restarted(watchRun(new InitHistory(initLayout), 'a', { copy: 10, app: 12 }));

  it('is read from the status until that shows the present sandbox', () => {
    const history = beforeReboot();
    start(history, 'b', { app: 120 });
    history.addPod(podWithStatus(10, 11), 100_000);
    expect([spansOf(history), history.needsRead]).toEqual([[[10, 12]], true]);
    history.addPod(podWithStatus(110, 112), 100_000);
    expect([spansOf(history), history.needsRead]).toEqual([
      [
        [10, 12],
        [110, 113],
      ],
      false,
    ]);
  });

  it('counts as the first run if the status still has it after a reboot', () => {
    const history = new InitHistory();
    start(history, 'b', { app: 120 });
    history.addPod(podWithStatus(10, 11), 100_000);
    expect(history.needsRead).toBe(true);
    history.addPod(podWithStatus(110, 112), 100_000);
    expect(spansOf(history)).toEqual([
      [10, 12],
      [110, 113],
    ]);
  });

  it('ends exactly when the application is known to have started, before or after the read', () => {
    const [early, late] = [new InitHistory(), new InitHistory()];
    start(early, 'a', { app: 12.4 });
    late.addCreation('app', 'a');
    for (const history of [early, late]) history.addPod(podWithStatus(10, 12), 0);
    late.addStart('app', 'a', () => 12_400);
    expect([spansOf(early), spansOf(late)]).toEqual([[[10, 12.4]], [[10, 12.4]]]);
  });

  it('is known without a connection to the runtime, and gets its sandbox later', () => {
    const history = new InitHistory();
    history.addContainer('app');
    history.addPod(podWithStatus(10, 12), 0);
    expect(history.needsRead).toBe(false);
    start(history, 'a', { app: 14 });
    history.addPod(podWithStatus(10, 12), 0);
    expect([spansOf(history), history.needsRead]).toEqual([[[10, 13]], false]);
  });

  it('known gap: a run from the status includes the first moment of an application that has restarted', () => {
    const history = new InitHistory();
    // The first container started at 12.4.
    start(history, 'a', { app: 60 });
    history.addPod(podWithStatus(10, 12), 0);
    expect(spansOf(history)).toEqual([[10, 13]]);
  });
});
