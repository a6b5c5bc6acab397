import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import { expect, test } from 'vitest';

import {
  hashMap,
  key,
  mapOf,
  numberedKeys,
  RECORDS_OBJECT,
  thrownBy,
  trigger,
  value,
  watchThisProcess,
} from '../testing/native-test-objects.ts';
import { loadNative } from './addon.ts';

const ROUNDS = 1000;
const RSS_GROWTH_MAX_BYTES = 12 * 1024 * 1024;

const native = loadNative();
setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Returns the number and the target of each open descriptor. */
function descriptors(): ReadonlySet<string> {
  // The list has the descriptor of the directory itself, which is closed by now.
  const paths = readdirSync('/proc/self/fd').map((name) => `/proc/self/fd/${name}`);
  return new Set(paths.filter((path) => existsSync(path)).map((path) => `${path} ${readlinkSync(path)}`));
}

/** Comparing counts would fail, because the descriptors of earlier test files can be closed at any time. */
function openedSince(before: ReadonlySet<string>): readonly string[] {
  return [...descriptors().difference(before)];
}

async function loadFillAndClose(): Promise<void> {
  const object = native.load(RECORDS_OBJECT, watchThisProcess(3, 3));
  const table = mapOf(object.maps, 'table');
  await table.updateMany(numberedKeys(16, 4), new Uint8Array(16 * 8), 16);
  await table.entries();
  object.close();
}

async function attachReadAndClose(): Promise<void> {
  const object = native.load(RECORDS_OBJECT, watchThisProcess(3, 3));
  const link = object.programs.get('write_on_system_call')?.attach();
  const buffers = [mapOf(object.maps, 'first'), mapOf(object.maps, 'second')];
  const reading = native.startReader(buffers, () => undefined, { maxBatch: 16 });
  trigger();
  await reading.stop();
  link?.close();
  object.close();
}

function failInEveryWay(): void {
  const full = native.createMap(hashMap({ maxEntries: 1 }));
  full.update(key(1), value(1n));
  const actions = [
    () => native.load('/nowhere.o', { programs: [] }),
    () => native.load(RECORDS_OBJECT, { programs: ['rejected'] }),
    () => native.load(RECORDS_OBJECT, { programs: [], maxEntries: { table: 0 } }),
    () => native.load(RECORDS_OBJECT, { programs: [], constants: { unknown: 1 } }),
    () => native.load(RECORDS_OBJECT, { programs: [], reuseMaps: { table: full } }),
    () => native.openPinnedMap('/nowhere'),
    () => native.startReader([full], () => undefined, { maxBatch: 1 }),
    () => full.update(key(2), value(1n)),
    () => native.tryLock('/nowhere/lock'),
  ];
  for (const action of actions) thrownBy(action);
  full.close();
}

test.each([
  ['loading, filling and closing', ROUNDS, loadFillAndClose],
  ['attaching, reading and closing', ROUNDS / 10, attachReadAndClose],
] as const)('%s %d times leaves no descriptor and no memory behind', async (_, rounds, round) => {
  const measure = (): number => {
    collectGarbage();
    return process.memoryUsage.rss();
  };
  for (let i = 0; i < rounds / 5; i++) await round();
  const [openBefore, rssBefore] = [descriptors(), measure()];
  for (let i = 0; i < rounds; i++) await round();
  expect(openedSince(openBefore)).toEqual([]);
  expect(measure() - rssBefore).toBeLessThan(RSS_GROWTH_MAX_BYTES);
});

test('failures leave no descriptor behind', () => {
  failInEveryWay();
  const before = descriptors();
  for (let round = 0; round < 50; round++) failInEveryWay();
  expect(openedSince(before)).toEqual([]);
});

test('garbage collection closes an unreferenced object', async () => {
  collectGarbage();
  await new Promise((resolve) => setImmediate(resolve));
  const before = descriptors();
  for (let round = 0; round < 20; round++) native.load(RECORDS_OBJECT, { programs: [] });
  expect(openedSince(before)).not.toEqual([]);
  for (let round = 0; round < 20 && openedSince(before).length > 0; round++) {
    collectGarbage();
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(openedSince(before)).toEqual([]);
});
