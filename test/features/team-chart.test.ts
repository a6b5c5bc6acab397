// The cluster policy allows only the files of the images, and the policy of a team's namespace, which its own repository
// holds, denies shells. The commands come from "Release new shell commands" in the guide.
import { readFile } from 'node:fs/promises';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { MINER, pass, shell } from './rounds/scene.ts';

const GUIDE = await readFile(new URL('../../docs/guides/restrict-a-cluster.md', import.meta.url), 'utf8');
const SECTION = /^## Release new shell commands$(.*)/ms.exec(GUIDE)?.[1] ?? '';
const [USUAL, NEW] = [shell('date'), shell('du -s /data')];

function fromGuide(start: string): string {
  const command = new RegExp(`\`(${start}[^\`]*)\``).exec(SECTION)?.[1] ?? expect.fail(start);
  return command.replace(' -d chart/templates/', '');
}

it('a team goes from monitoring to a release and a pause, and never changes the cluster policy', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --mode protect --yes');
  const platform = await cluster.run('export cwp/only-images');
  async function sync(file: string): Promise<void> {
    await cluster.apply(parse(file) as KubeObject);
    await cluster.untilQuiet();
  }
  // The team may read and write only in its namespace.
  cluster.api.intercept = (_, { path }, user) => {
    if (user === 'team' && /\/v1\w*\/\w/.test(path) && !/\/namespaces\/shop|\/selfsubject/.test(path))
      throw new ApiError(path, 403, {});
  };
  const runAsTeam = (line: string) => cluster.run(line, { user: 'team' });
  const allow = `${fromGuide('policy allow')} --yes --wait`;

  await runAsTeam('protect namespace shop --restrict --record');
  await cluster.advance('1s');
  const orders = await cluster.deploy('orders');
  expect(orders.exec(...USUAL)).toBe('reported');
  await pass(cluster, '7d');
  await runAsTeam(allow);
  await runAsTeam('protect namespace shop --mode protect --ready-after 7d');
  const first = await runAsTeam(fromGuide('export -n'));
  // A server-side apply treats the list as one value, so Helm 4 reports a conflict unless the file equals it exactly.
  const exceptionsOf = (policy: unknown) => (policy as { spec: { exceptions: unknown } }).spec.exceptions;
  expect(exceptionsOf(parse(first))).toEqual(exceptionsOf(cluster.policy('only-images')));
  await sync(first);
  const decide = () => [USUAL, NEW, MINER].map((start) => orders.pods[0]?.decide(...start).verdict);
  expect(decide()).toEqual(['allowed', 'denied', 'denied']);

  const monitor = `${fromGuide('policy monitor')} --wait`;
  await runAsTeam(monitor);
  await sync(first);
  await orders.rollOut();
  expect(decide()).toEqual(['allowed', 'reported', 'denied']);
  orders.exec(...NEW);
  await cluster.untilQuiet();
  await runAsTeam(allow);
  await sync(await runAsTeam(fromGuide('export only-images')));
  await runAsTeam(monitor.replace('--for 2h', '--for 0'));
  expect(decide()).toEqual(['allowed', 'allowed', 'denied']);
  expect(orders.exec(...shell('id'))).toBe('denied');
  expect(await cluster.run('export cwp/only-images')).toBe(platform);

  await cluster.run('unprotect deploy/orders --for 1h --reason incident');
  expect([orders.exec(...MINER), orders.exec(...shell('id'))]).toEqual(['reported', 'reported']);
  await cluster.run('unprotect deploy/orders --for 0');
  expect([orders.exec(...MINER), orders.exec(...shell('id'))]).toEqual(['denied', 'denied']);
});
