// What commands print, store and export when an option has chosen the cluster.
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const OPTIONS = '--context staging --token s3cret';
/** A tenant's path that looks like a command. */
const PATH = '/tmp/x: kubectl delete pod web';
const WITHOUT_CONTEXT =
  /(?<=^ +|: |&& )(kubectl|helm) (?!(runtime-enforcer )?--(kube-)?context staging (?!runtime-enforcer)).*/gm;

it("repeats the context in each printed command, and changes nothing else, such as a tenant's path", async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --restrict --mode protect --yes');
  web.exec(PATH, { fileState: 'Created' });
  web.exec('/usr/bin/dash', { command: ['sh', '-c', 'uptime'] });
  await cluster.untilQuiet();
  const print = async (line: string): Promise<string> => {
    const { stdout, stderr } = await cluster.tryRun(line);
    return stdout + stderr;
  };
  for (const line of [
    'violations',
    `explain deploy/web '${PATH}'`,
    'explain deploy/web /usr/bin/id --changed -o json',
    'explain deploy/missing /bin/sh',
    'workloads',
    'status',
    'doctor',
    'policy show missing',
    'policy monitor cluster-policy',
    'proposal review deploy-web',
  ]) {
    const output = await print(`${line} ${OPTIONS}`);
    const usual = await print(line);
    expect.soft(output, line).toContain('context staging');
    expect.soft(output.replaceAll(PATH, '').match(WITHOUT_CONTEXT), line).toBeNull();
    expect.soft(output.split(PATH), line).toHaveLength(usual.split(PATH).length);
    expect
      .soft(output.replaceAll(/ --(kube-)?context staging/g, '').split(/ +/), line)
      .toEqual(usual.split(/ +/));
  }
});

it('prints a command that stops the denials, and stores and exports no option', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const output = await cluster.run(`protect cluster --mode protect --yes ${OPTIONS}`);
  const [, stop = ''] = /To stop denying: kubectl runtime-enforcer (--context staging .*)/.exec(output) ?? [];
  await cluster.run(stop);
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('reported');

  await cluster.run(`policy allow only-images app '${PATH}' --workload deploy/web ${OPTIONS}`);
  const { stdout } = await cluster.tryRun(`export -A ${OPTIONS}`);
  expect(stdout).toContain(PATH);
  expect(stdout + JSON.stringify(cluster.clusterPolicy('only-images'))).not.toMatch(/staging|s3cret/);
});
