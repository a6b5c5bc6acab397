import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { advance, createCluster, putPolicy, useFakeClock, violation } from '../../testing/status-cluster.ts';
import { MAX_EARLY_WRITES } from './write-budget.ts';

const INTERVAL_MS = 30_000;
const VISIBLE_MS = 2_000;

let cluster: ReturnType<typeof createCluster>;

/** Each test begins just after a write. */
beforeEach(async () => {
  useFakeClock();
  cluster = createCluster(['n1']);
  putPolicy(cluster.api);
  cluster.agent('n1').setPolicy('shop/web', {});
  cluster.start(INTERVAL_MS);
  while (cluster.outcomes.length === 0) await advance(10);
  cluster.outcomes.length = 0;
});
afterEach(async () => await cluster.stop());

async function violate(changed: Parameters<typeof violation>[1], waitMs = VISIBLE_MS): Promise<void> {
  cluster.agent('n1').violate(violation('n1', changed), 1);
  await advance(waitMs, waitMs === VISIBLE_MS ? 10 : 100);
}

it('writes a new path at once, and its repeats after the interval', async () => {
  await violate({ executablePath: '/tmp/one' });
  await violate({ executablePath: '/tmp/two' });
  expect(cluster.status().violations).toHaveLength(2);
  await violate({ executablePath: '/tmp/two' });
  expect(cluster.status().violationCount).toBe(2);
  await advance(INTERVAL_MS, 100);
  expect(cluster.status().violationCount).toBe(3);
});

it('writes twenty new violations in a row at once, and again after a quiet interval', async () => {
  for (let count = 1; count <= 40; count++) {
    await violate({ executablePath: `/tmp/${count}` });
    expect(cluster.status().violations).toHaveLength(count);
    if (count === 20) await advance(INTERVAL_MS, 100);
  }
});

it('writes a new text of a known shell at once', async () => {
  for (const text of ['ls x', 'ls x;id'])
    await violate({ reason: 'Command', caller: '/app', arguments: ['-c', text] });
  expect(cluster.status().violations).toHaveLength(2);
});

it('has two records for an exec and a library load of one path', async () => {
  await violate({ executablePath: '/tmp/id', reason: 'Changed', loadedAs: 'Program' });
  await violate({ executablePath: '/tmp/id', reason: 'Changed', loadedAs: 'Library' });
  expect(cluster.status().violations).toMatchObject([
    { loadedAs: 'Library', occurrences: 1 },
    { loadedAs: 'Program', occurrences: 1 },
  ]);
});

it('writes an acknowledgement at once', async () => {
  await violate({});
  putPolicy(cluster.api, 'web', { annotations: { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}0`]: 'known' } });
  await advance(VISIBLE_MS);
  expect(cluster.status().acknowledgedViolations).toHaveLength(1);
});

it('writes once per interval in a storm of new paths, and early again after it', async () => {
  const intervals = 10;
  const paths = (intervals * INTERVAL_MS) / 1_000;
  for (let path = 0; path < paths; path++) await violate({ executablePath: `/tmp/${path}` }, 1_000);
  expect(cluster.outcomes.length).toBeLessThanOrEqual(intervals + MAX_EARLY_WRITES);
  await advance(INTERVAL_MS + VISIBLE_MS, 100);
  await violate({ executablePath: '/tmp/later' });
  expect(cluster.status().violationCount).toBe(paths + 1);
});
