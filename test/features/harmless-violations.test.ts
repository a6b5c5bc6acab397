// A suspected attack holds back the shell commands of its workload, until a user declares that it was harmless.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import type { ClusterOptions, MemoryCluster } from '../harness/memory-cluster/cluster.ts';
import { ALLOW, listWaiting, MINER, pass, shell, type Start, startRecording } from './rounds/scene.ts';

const PROTECT_READY = 'protect cluster --mode protect --ready-after 7d';
const USUAL = shell('hostname');
const ODD = shell('hostname -f');

async function startSuspected(sign: Start = ODD, options: ClusterOptions = {}) {
  const cluster = await startRecording(options);
  const web = await cluster.deploy('web');
  for (const start of [USUAL, USUAL, sign]) web.exec(...start);
  await cluster.untilQuiet();
  return { cluster, web };
}

/** Runs the command with which `policy allow` suggests ending the suspicion. */
async function declareHarmless(cluster: MemoryCluster): Promise<string> {
  const printed = await cluster.run(ALLOW);
  const [, command = ''] = /end the suspicion with "(.*)"/.exec(printed) ?? expect.fail(printed);
  return await cluster.run(`${command} --reason checked --wait`);
}

it.each([
  ['an odd shell command', ODD, {}],
  ['an odd shell command that learning saw too', ODD, { learning: true }],
  ['a written file that learning saw too', MINER, { learning: true }],
])('lets a workload become ready after %s was declared harmless', async (_, sign, options) => {
  const { cluster, web } = await startSuspected(sign, options);
  expect(await declareHarmless(cluster)).toContain('protect mode denies that exec');
  expect(await cluster.run(ALLOW)).not.toContain('attack,');
  await pass(cluster, '7d');
  await cluster.run(PROTECT_READY);
  await cluster.untilQuiet();
  expect(listWaiting(cluster)).toEqual([]);
  expect([web.exec(...USUAL), web.exec(...sign)]).toEqual(['allowed', 'denied']);
});

it('keeps the suspicion after an ordinary acknowledgement, which can be followed by --harmless', async () => {
  const { cluster, web } = await startSuspected();
  await cluster.run('policy ack --all --reason seen --yes --wait', { user: 'tom' });
  web.exec(...USUAL);
  await cluster.untilQuiet();
  expect(await cluster.run(`${PROTECT_READY} --dry-run`)).toMatch(
    /--harmless.*\n.* violations .* --acknowledged/,
  );
  await declareHarmless(cluster);
  expect(web.exec(...USUAL)).toBe('reported');
  await cluster.run(ALLOW);
  expect(web.exec(...USUAL)).toBe('allowed');

  const listed: unknown = JSON.parse((await cluster.tryRun('violations --acknowledged -o json')).stdout);
  expect(listed).toHaveLength(2);
  expect(listed).toContainEqual(
    expect.objectContaining({
      arguments: ODD[1].command,
      acknowledgedBy: 'tom',
      acknowledgedReason: 'seen',
      harmless: true,
      declaredHarmless: { user: 'alice', reason: 'checked', time: expect.any(String) as unknown },
    }),
  );
  expect(await cluster.run('violations --acknowledged')).toMatch(/DECLARED BY[^]* seen +tom +yes +alice /);
  expect(JSON.stringify(cluster.policy('cluster-policy'))).not.toMatch(/lostEvidence|harmless-/);
});

it.each([
  ['the same shell command', ODD],
  ['an addition to the harmless shell command', shell('hostname -f; id')],
  ['a written file', MINER],
])('raises the suspicion again for %s', async (_, sign) => {
  const { cluster, web } = await startSuspected();
  await declareHarmless(cluster);
  await cluster.advance('1m');
  web.exec(...sign);
  await cluster.untilQuiet();
  expect(await cluster.run(ALLOW)).toContain('That may be an attack');
  expect([web.exec(...USUAL), web.exec(...sign)]).toEqual(['reported', 'reported']);
});

it("ignores what a tenant's own policy declares, but applies the cluster policy's declaration to that policy", async () => {
  const cluster = await startRecording();
  const spec = { mode: 'monitor', defaultRules: { executables: { imageFiles: 'All' } } };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'own' }, spec });
  const web = await cluster.deploy('web', { policy: 'own' });
  web.exec(...MINER);
  await cluster.untilQuiet();
  web.exec(...USUAL);
  await cluster.untilQuiet();
  expect(await cluster.run('policy ack --harmless --id 0 --reason ours', { exitCode: 2 })).toContain(
    'name one of these policies: cluster-policy, own',
  );
  await cluster.run('policy ack own --harmless --id 0 --reason ours --wait');
  expect(await cluster.run(ALLOW)).toContain('That may be an attack');
  await declareHarmless(cluster);
  await cluster.run(ALLOW);
  expect(web.exec(...USUAL)).toBe('allowed');
});

it('takes only IDs, and finds their policy', async () => {
  const { cluster } = await startSuspected();
  const ack = 'policy ack --harmless --reason checked';
  expect(await cluster.run(`${ack} --all`, { exitCode: 2 })).toContain('--harmless needs the ID');
  expect(await cluster.run(`${ack} --id 9`, { exitCode: 1 })).toContain('has a violation with the ID 9');
  expect(await cluster.run(`${ack} --id 1 --wait`)).toContain('acknowledged violation 1 as harmless');
});

it('names every violation that keeps a workload suspected', async () => {
  const { cluster, web } = await startSuspected();
  web.exec(...shell('hostname (1)'));
  await cluster.untilQuiet();
  const listing = await cluster.run('violations');
  expect(listing).toContain('may be an attack: ID 3, 1.');
  expect(listing).toContain('--harmless --id');
  const remaining = /stays suspected because of 1 further violation .*\(ID 1\)/;
  expect(await cluster.run(ALLOW)).toMatch(remaining);
  expect(await declareHarmless(cluster)).toMatch(remaining);
  expect(await declareHarmless(cluster)).not.toContain('stays suspected');
  await cluster.run(ALLOW);
  expect([web.exec(...USUAL), web.exec(...ODD)]).toEqual(['allowed', 'reported']);
});

it('says in explain when an injection began, apart from the older commands of the same shell', async () => {
  const { cluster, web } = await startSuspected(USUAL);
  const explain = 'explain deploy/web /usr/bin/dash';
  expect(await cluster.run(explain, { exitCode: 3 })).not.toContain('Suspected:');
  await pass(cluster, '5h');
  web.exec(...shell('hostname; id'));
  await cluster.untilQuiet();
  const printed = await cluster.run(explain, { exitCode: 3 });
  const [, latest = ''] = /Last seen: +(\S+)/.exec(printed) ?? expect.fail(printed);
  expect(printed).toContain(`Suspected:   an injection, first seen at ${latest}, in web-`);
  expect(printed).not.toContain(`First seen:  ${latest}`);
});
