import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { describe, expect, it } from 'vitest';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { createObservationRecorder, type ObservedExecs } from './observation-recorder.ts';

const WEB = { namespace: 'shop', name: 'deploy-web' };
const path = (text: string) => ({ containerName: 'main', executablePath: text as ExecutablePath });
const execs = (count: number, more: Partial<ObservedExecs> = {}): ObservedExecs => ({
  count,
  firstMs: 1_000,
  lastMs: 2_000,
  origins: ['entrypoint'],
  podName: 'web-1',
  ...more,
});

function opened(maxEntries?: number) {
  const log = new KeptLog<NodeObservation>({ incarnation: 'i' });
  const recorder = createObservationRecorder({
    log,
    nodeName: 'node-1',
    ...(maxEntries !== undefined && { maxEntries }),
  });
  return { log, recorder };
}

/** What a reader that adds up differences has counted. */
function total(log: ReturnType<typeof opened>['log']): number {
  let sum = 0;
  for (const { value, previous } of log.changedSince(0, 1_000).entries)
    sum += value.count - (previous?.value.count ?? 0);
  return sum;
}

describe('the observation recorder', () => {
  it('reports a new path immediately, and repeats in batches', () => {
    const { log, recorder } = opened();
    recorder.add(WEB, path('/a'), execs(1));
    expect(log.sequence).toBe(1);
    recorder.add(WEB, path('/a'), execs(4, { podName: 'web-2', origins: ['exec'], firstMs: 500 }));
    recorder.add(WEB, path('/a'), execs(5));
    expect(log.sequence).toBe(1);
    recorder.flush();
    expect(log.sequence).toBe(2);
    expect([...log.values()].map(([, value]) => value)).toEqual([
      {
        namespace: 'shop',
        proposal: 'deploy-web',
        ...path('/a'),
        count: 10,
        firstSeen: '1970-01-01T00:00:00.500Z',
        lastSeen: '1970-01-01T00:00:02.000Z',
        origins: ['entrypoint', 'exec'],
        pods: ['web-1', 'web-2'],
        nodes: ['node-1'],
      },
    ]);
    recorder.flush();
    expect(log.sequence).toBe(2);
  });

  it('uses a new key when a count restarts', () => {
    const { log, recorder } = opened();
    recorder.add(WEB, path('/a'), execs(7));
    expect(total(log)).toBe(7);
    recorder.add(WEB, path('/a'), execs(1));
    recorder.retain(new Set());
    expect(recorder.size).toBe(0);
    // The workload returns before the acknowledgement.
    recorder.add(WEB, path('/a'), execs(2));
    expect(total(log)).toBe(10);
    log.acknowledge(log.sequence);
    expect(log.size.keys).toBe(1);
  });

  it('limits the number of entries', () => {
    const { recorder } = opened(2);
    expect(['/a', '/b', '/c', '/a'].map((text) => recorder.add(WEB, path(text), execs(1)))).toEqual([
      true,
      true,
      false,
      true,
    ]);
    recorder.retain(new Set());
    expect(recorder.add(WEB, path('/c'), execs(1))).toBe(true);
  });

  it('reports pending counts when it stops', () => {
    const { log, recorder } = opened();
    recorder.start();
    recorder.add(WEB, path('/a'), execs(1));
    recorder.add(WEB, path('/a'), execs(1));
    recorder.stop();
    expect(total(log)).toBe(2);
  });
});
