import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { GatedPolicy } from './gate-list.ts';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { expect, it, onTestFinished } from 'vitest';
import type { NriHandlers } from '../nri/handlers.ts';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { policySpec } from '../testing/fake-policy-api.ts';
import { GateFiles } from './gate-files.ts';
import { GateKeeper } from './gate-keeper.ts';

const KEY = 'shop/web';
const OTHER: GatedPolicy = { namespace: 'shop', name: 'other', mode: 'protect', spec: undefined, roles: [] };

function toGated(changes: object): GatedPolicy {
  const metadata = { namespace: 'shop', name: 'web' };
  const spec = { ...policySpec('/bin/server'), ...changes };
  const parsed = parseWorkloadPolicy({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata, spec });
  if (!parsed.ok) expect.fail(JSON.stringify(parsed.errors));
  return { ...metadata, mode: parsed.value.spec.mode, spec: parsed.value.spec, roles: [] };
}

async function startKeeper(first: object) {
  const root = await mkdtemp(join(tmpdir(), 'gate-keeper-'));
  let policy = toGated(first);
  const listings: string[] = [];
  const keeper = new GateKeeper({
    files: new GateFiles(root),
    gate: { maxWaitMs: 600_000, isOnHost: false, exemptNamespaces: [] },
    ownPod: undefined,
    failOpen: false,
    *listPolicies(keys) {
      yield;
      listings.push(keys === undefined ? 'all' : [...keys].join());
      if (keys === undefined) return [policy, OTHER];
      return keys.has(KEY) ? [policy] : [];
    },
    isOverridden: () => false,
    log: fakeReporting().log,
    failures: (place) => expect.fail(`the keeper failed in ${place}`),
  });
  onTestFinished(async () => {
    await keeper.stop();
    await rm(root, { recursive: true });
  });
  const handlers = keeper.observe({ synchronize: () => Promise.resolve() } as unknown as NriHandlers);
  await handlers.synchronize([], [], { name: 'containerd', version: 'v2.1.9', requestTimeoutMs: 2_000 });
  handlers.connected?.();
  const list = () => readFile(join(root, 'var/lib/runtime-enforcer/gate/list'), 'utf8');
  await expect.poll(list).toContain('own shop web main * wait');
  const edit = (changes: object, roles: GatedPolicy['roles'] = []): void => {
    policy = { ...toGated(changes), roles };
    keeper.onChange(KEY);
  };
  return { edit, list, listings };
}

it('asks only for the edited policy, whether or not the edit changes the list', async () => {
  const { edit, list, listings } = await startKeeper({});
  edit(policySpec('/bin/server', '/bin/backup'));
  await expect.poll(() => listings).toContain(KEY);
  edit({ mode: 'monitor' });
  await expect.poll(list).toContain('own shop web main * pass');
  expect(listings).toEqual(['all', KEY, KEY]);
  expect(await list()).toContain('own shop other * * wait');
});

it('asks for all policies after a change of a policy that can displace another one', async () => {
  const { edit, list, listings } = await startKeeper({});
  edit({}, ['namespaceWide']);
  await expect.poll(list).toContain('namespace shop * main * wait');
  expect(listings).toEqual(['all', KEY, 'all']);
});

it('lists an exception that ends by itself, and then computes the whole list each time', async () => {
  const { edit, list, listings } = await startKeeper({});
  const workload = { kind: 'Deployment', name: 'web' };
  const exceptions = [{ workload, mode: 'monitor', until: '2999-01-01T00:00:00Z', reason: 'test' }];
  edit({ exceptions });
  await expect.poll(list).toContain('own shop web main web-* unknown');
  edit({});
  await expect.poll(list).not.toContain('unknown');
  expect(listings).toEqual(['all', KEY, 'all', 'all']);
});
