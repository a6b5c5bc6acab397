import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { loadNative } from '../kernel/addon.ts';
import { exampleLog, openExampleMaps } from '../testing/kernel-maps-example.ts';
import { entryCount, examplePolicy, isListed, wordOf } from '../testing/policy-example.ts';
import {
  createPolicyTable,
  type PolicyAnswer,
  type PolicyTable,
  type RuleReference,
} from './policy-table.ts';

const native = loadNative();
const CAPACITY = 64;
const many = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `/${prefix}/${i}`);

let opened: ReturnType<typeof openExampleMaps>;
let table: PolicyTable;
let failures: string[];
beforeEach(async () => {
  failures = [];
  opened = openExampleMaps(native, { capacity: CAPACITY });
  table = await createPolicyTable({
    native,
    maps: opened.maps,
    log: exampleLog().log,
    countFailure: (place) => failures.push(place),
  });
});
afterEach(async () => {
  await table.settled();
  opened.close();
  expect(failures).toEqual([]);
});

function policyOf(namespace: string, name: string, paths: readonly string[]) {
  const policy = examplePolicy(name, { app: paths });
  return { ...policy, metadata: { ...policy.metadata, namespace } };
}
function used(answer: PolicyAnswer): RuleReference {
  if (answer.kind !== 'enforced') throw new Error(`expected 'enforced', got ${JSON.stringify(answer)}`);
  return answer.use;
}
function allows({ policyId }: RuleReference, path: string): boolean {
  const word = wordOf(opened.maps, policyId);
  return word !== undefined && isListed(opened.maps, word.list, Buffer.from(path));
}
/** Creates more policies in one namespace than the tables hold. */
async function flood(namespace: string): Promise<void> {
  for (let i = 0; i < 20; i++) await table.apply(policyOf(namespace, `p${i}`, many(`${namespace}-${i}`, 10)));
  expect(await entryCount(opened.maps)).toBeGreaterThan(CAPACITY - 10);
  expect(table.state(`${namespace}/p19`)).toMatchObject({ state: 'failed', paths: 0 });
  expect(table.state(`${namespace}/p19`)?.message).toContain('--capacity');
}

describe('a namespace that fills the tables with policies', () => {
  it('does not affect a bound policy of another namespace', async () => {
    await table.apply(policyOf('shop', 'web', many('web', 10)));
    const web = used(await table.acquire('shop/web', 'app'));
    await flood('greedy');
    expect(table.state('shop/web')?.state).toBe('ready');
    expect([allows(web, '/web/9'), allows(web, '/greedy-0/0')]).toEqual([true, false]);
  });

  it('does not prevent bindings in another namespace', async () => {
    await flood('greedy');
    await table.apply(policyOf('shop', 'late', many('late', 10)));
    const late = used(await table.acquire('shop/late', 'app'));
    expect([allows(late, '/late/9'), table.state('shop/late')?.state]).toEqual([true, 'ready']);
  });

  it('does not prevent updates of a bound policy in another namespace', async () => {
    await table.apply(policyOf('shop', 'web', many('web', 10)));
    const web = used(await table.acquire('shop/web', 'app'));
    await flood('greedy');
    const changed = await table.apply(policyOf('shop', 'web', many('tight', 12)));
    expect(changed).toMatchObject({ state: 'ready', paths: 12 });
    expect([allows(web, '/tight/11'), allows(web, '/web/0')]).toEqual([true, false]);
  });

  it('holds capacity only while its containers run', async () => {
    await table.apply(policyOf('shop', 'web', many('web', 10)));
    const web = used(await table.acquire('shop/web', 'app'));
    await flood('greedy');
    const held: RuleReference[] = [];
    for (let i = 0; i < 20; i++) {
      const answer = await table.acquire(`greedy/p${i}`, 'app');
      if (answer.kind === 'enforced') held.push(answer.use);
      // A failure refuses the container: none runs without an allow-list.
      else
        expect(answer).toMatchObject({
          kind: 'failed',
          message: expect.stringContaining('--capacity') as string,
        });
    }
    expect(held).toHaveLength(5);
    expect(allows(web, '/web/9')).toBe(true);
    expect((await table.apply(policyOf('shop', 'web', many('tight', 12)))).state).toBe('failed');
    expect(allows(web, '/web/9')).toBe(true);
    for (const use of held) use.release();
    for (let i = 0; i < 20; i++) await table.remove(`greedy/p${i}`);
    await expect.poll(() => table.state('shop/web')?.state, { timeout: 60_000 }).toBe('ready');
    expect([allows(web, '/tight/11'), allows(web, '/web/9')]).toEqual([true, false]);
  });
});
