// What `violations` prints when it cannot advise on everything, and how its commands name a cluster policy.
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const SHELL = '/usr/bin/dash';
const UPTIME = { command: ['sh', '-c', 'uptime'] };
const RECORD = "policy set only-images '*' violationArguments=Record -A --wait";

const commandAfter = (words: string, output: string) =>
  new RegExp(`${words}.*\\n +kubectl runtime-enforcer (.*)`).exec(output)?.[1] ?? expect.fail(output);

it('names the policies whose advice it leaves out, and finds an intruder among them', async () => {
  const cluster = await startCluster();
  const workloads = [];
  for (const namespace of 'abcdefg') workloads.push(await cluster.deploy('web', { namespace }));
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run(RECORD);
  workloads[0]?.exec('/tmp/miner', { fileState: 'Created' });
  for (const web of workloads) {
    web.exec(SHELL, UPTIME);
    await cluster.advance('2s');
  }
  workloads.at(-1)?.exec('/tmp/libjna.so', { fileState: 'Created', loadedAs: 'Library' });
  await cluster.untilQuiet();

  const output = await cluster.run('violations -A');
  expect(output).toMatch(
    /If this is an attack:\n.*: a\/web, g\/web\n.* cover only a\/web\..*\n {2}\/tmp\/miner:/,
  );
  const listing = commandAfter(
    'left out for 3 violations of these policies: b/cluster-policy, a/cluster-policy',
    output,
  );
  expect(commandAfter('To allow these', await cluster.run(listing))).toContain(' -n b ');
  expect(await cluster.run(commandAfter('of all workloads', output))).toContain('by 6 exceptions');
  const { stderr } = await cluster.tryRun('violations only-images -n kube-system --context staging');
  expect(stderr).toContain('a, b, c, d, default and 5 more (see "policy list -A --context staging")');
});

it("prints a command with a reason, which reaches the cluster policy beside a namespace's of the same name", async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run(RECORD);
  await cluster.run('protect namespace shop --yes');
  web.exec(SHELL, UPTIME);
  await cluster.untilQuiet();

  const output = await cluster.run('violations');
  expect(output).toContain("POLICY, cluster-policy is the namespace's copy of cluster policy only-images.");
  const command = commandAfter('To allow these', output);
  expect(command).toContain('only-images');
  await cluster.run(`${command} --wait`);
  expect(web.exec(SHELL, UPTIME)).toBe('allowed');
  expect(await cluster.run('policy exceptions -A')).toContain('runs these commands');
});
