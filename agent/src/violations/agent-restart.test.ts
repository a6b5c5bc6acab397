import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ExecEvent, RecordKey, SeenEntry } from '../kernel/enforcer.ts';
import { fakeContainer, fakeEvent, fakeKey, fakeReporting, fakeSeen } from '../testing/fake-kernel.ts';
import { KeptLog } from './log/cumulative-log.ts';
import type { NodeViolation } from './node-violation.ts';
import { MAX_VIOLATIONS_PER_CONTAINER } from './violation-entries.ts';
import { createViolationLog } from './violation-log.ts';
import { createViolationTracker } from './violation-tracker.ts';

interface Exec {
  readonly path?: string;
  readonly mode?: 'monitor' | 'protect';
  readonly caller?: string;
  readonly loadedAs?: 'Program' | 'Library';
}

/** A container whose execs are counted and recorded as the kernel does it, with agents that share a violation log. */
function createNode() {
  const log = new KeptLog<NodeViolation>({ incarnation: 'test' });
  const seen = new Map<RecordKey, SeenEntry>();
  const records: ExecEvent[] = [];
  let container = fakeContainer({ policy: 'shop/web' });
  let list = 1;
  let total = 0n;
  let timeMs = 1_000;
  /** What a controller has counted, by path. */
  const reported = new Map<string, number>();
  let cursor = 0;

  const startAgent = () => {
    const violations = createViolationLog({ log });
    const started = createViolationTracker({
      nodeName: 'node-1',
      ...fakeReporting(),
      write: (violation) => violations.write(violation),
      source: { resend: (key) => void seen.delete(key), action: () => 'protect' },
    });
    started.recover(violations.recovered());
    return started;
  };
  let tracker = startAgent();

  return {
    exec(
      { path = '/bin/sh', mode = 'protect', caller = '/app', loadedAs = 'Program' }: Exec = {},
      times = 1,
    ) {
      const key = fakeKey(
        [container.slot, container.generation, list, mode + loadedAs, path + caller].join('.'),
      );
      timeMs += 1_000;
      total += BigInt(times);
      const { count = 0n, firstMs = timeMs } = seen.get(key) ?? {};
      seen.set(key, fakeSeen(container, key, count + BigInt(times), { mode, firstMs, lastMs: timeMs }));
      if (count === 0n)
        records.push(fakeEvent(container, { key, path: Buffer.from(path), mode, caller, loadedAs, timeMs }));
    },
    /** A violation for which the kernel has neither a record nor a counter. */
    execWithoutRecord() {
      total++;
    },
    read() {
      tracker.events(records.splice(0));
      for (let reading = 0; reading < 2; reading++) {
        const own = [...seen.values()].filter(({ slot }) => slot === container.slot);
        tracker.addCounters(container, container.slot, total, own);
      }
    },
    /** The agent reads the records, and ends before it has stored them. */
    loseRecords: () => void records.splice(0),
    restart: () => void (tracker = startAgent()),
    editRules() {
      list++;
    },
    rebind() {
      container = fakeContainer({ policy: 'shop/web', slot: container.slot + 1 });
      total = 0n;
    },
    /** A controller reads the log, and acknowledges it. */
    report() {
      const page = log.changedSince(cursor, Infinity);
      for (const { value, previous } of page.entries) {
        const added = value.occurrences - (previous?.value.occurrences ?? 0);
        reported.set(value.executablePath, (reported.get(value.executablePath) ?? 0) + added);
      }
      ({ cursor } = page);
      log.acknowledge(cursor);
      return reported;
    },
    keys: () => log.size.keys,
    counts: () =>
      Object.fromEntries(
        Array.from(log.values(), ([, { action, executablePath, loadedAs, occurrences }]) => [
          `${action} ${executablePath || 'overflow'}${loadedAs === 'Library' ? ' library' : ''}`,
          occurrences,
        ]),
      ),
  };
}

it.each(['rebind', 'editRules'] as const)(
  'continues a violation whose record the previous agent lost after %s',
  (change) => {
    const node = createNode();
    node.exec({}, 27);
    node.exec({ mode: 'monitor' });
    node.read();
    node[change]();
    node.exec({}, 11);
    node.loseRecords();
    node.restart();
    node.read();
    node.exec({}, 29);
    node.read();
    expect(node.counts()).toEqual({ 'protect /bin/sh': 67, 'monitor /bin/sh': 1 });
  },
);

it('continues each counter of a violation', () => {
  const node = createNode();
  for (const caller of ['/one', '/two']) node.exec({ caller });
  node.read();
  node.restart();
  for (const caller of ['/one', '/two']) node.exec({ caller }, 5);
  node.read();
  expect(node.counts()).toEqual({ 'protect /bin/sh': 12 });
});

it('counts an unknown exec without a record with its own action, and gets the record of its next occurrence', () => {
  const node = createNode();
  node.exec({ path: '/bin/ls' });
  node.read();
  node.exec({ mode: 'monitor' }, 3);
  node.loseRecords();
  node.restart();
  node.read();
  node.exec({ mode: 'monitor' }, 4);
  node.read();
  expect(node.counts()).toEqual({ 'protect /bin/ls': 1, 'monitor overflow': 3, 'monitor /bin/sh': 4 });
});

it("counts a violation without a counter with the policy's action, also in a later slot", () => {
  const node = createNode();
  node.exec({ mode: 'monitor' }, 9);
  node.read();
  node.rebind();
  node.restart();
  node.read();
  node.execWithoutRecord();
  node.read();
  expect(node.counts()).toEqual({ 'monitor /bin/sh': 9, 'protect overflow': 1 });
});

it('gives each exec to its own violation, for any order of changes and restarts', async () => {
  const exec = fc.record({
    path: fc.constantFrom('/a', '/b'),
    mode: fc.constantFrom('monitor', 'protect'),
    caller: fc.constantFrom('/one', '/two'),
    loadedAs: fc.constantFrom('Program', 'Library'),
  });
  const steps = fc.array(fc.oneof(exec, exec, fc.constantFrom('read', 'restart', 'editRules', 'rebind')), {
    minLength: 20,
    maxLength: 40,
  });
  await fc.assert(
    fc.property(steps, (chosen) => {
      const node = createNode();
      const expected: Record<string, number> = {};
      for (const step of chosen) {
        if (typeof step === 'string') {
          // An agent reads the counters of a slot before it gives the slot up.
          if (step === 'rebind') node.read();
          node[step]();
          continue;
        }
        node.exec(step, 2);
        const name = `${step.mode} ${step.path}${step.loadedAs === 'Library' ? ' library' : ''}`;
        expected[name] = (expected[name] ?? 0) + 2;
      }
      node.read();
      expect(node.counts()).toEqual(expected);
    }),
    { seed: 11, numRuns: 300 },
  );
});

it('names new programs for the whole life of a container, and counts each exec once in a bounded log', async () => {
  const steps = fc.array(
    fc.oneof(
      { weight: 20, arbitrary: fc.tuple(fc.nat(130), fc.integer({ min: 1, max: 3 })) },
      { weight: 1, arbitrary: fc.constantFrom('restart', 'report') },
    ),
    { minLength: 50, maxLength: 150 },
  );
  await fc.assert(
    fc.property(steps, (drawn) => {
      const node = createNode();
      const expected = new Map<string, number>();
      const filling = Array.from({ length: MAX_VIOLATIONS_PER_CONTAINER }, (_, index) => [index, 1] as const);
      for (const step of [...filling, ...drawn]) {
        if (typeof step === 'string') {
          node[step]();
          continue;
        }
        const path = `/bin/${step[0]}`;
        node.exec({ path }, step[1]);
        node.read();
        expected.set(path, (expected.get(path) ?? 0) + step[1]);
      }
      expect(node.report()).toEqual(expected);
      expect(node.keys()).toBe(MAX_VIOLATIONS_PER_CONTAINER);
    }),
    { seed: 3, numRuns: 10 },
  );
});
