// Monitor mode records texts with one command, and each switch to protect mode says if a recording still runs.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';

const SHELL = '/usr/bin/dash';
const RECORD = "policy set only-images '*' violationArguments=Record -A";
const END = "policy set only-images '*' violationArguments=Omit -A";
const STILL_RECORDED = 'still being recorded';

const shell = (text: string) => ({ command: ['sh', '-c', text] });
const recordingCommandsIn = (output: string) =>
  output.match(/policy set \S+ \S+ violationArguments=.*/g) ?? [];

async function print(cluster: MemoryCluster, line: string): Promise<string> {
  await cluster.untilQuiet();
  const { stdout, stderr } = await cluster.tryRun(line);
  return stdout + stderr;
}

it('one printed command records in all namespaces, also in a later one, until it is turned off', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  const blog = await cluster.deploy('blog', { namespace: 'blog' });
  const startShells = () => [web.exec(SHELL, shell('date')), blog.exec('/usr/bin/bash', shell('date'))];
  startShells();
  await cluster.advance('1m');
  expect(recordingCommandsIn(await cluster.run('protect cluster --restrict --yes'))).toEqual([RECORD]);
  expect(startShells()).toEqual(['reported', 'reported']);
  for (const line of ['violations -A', `explain deploy/web ${SHELL}`, 'policy show cluster-policy']) {
    const output = await print(cluster, line);
    expect(recordingCommandsIn(output)).toEqual([RECORD]);
    expect(output).toMatch(/arguments of all violations in the whole cluster .*secrets/);
  }

  // The name of the cluster policy is also that of a namespace's policy.
  await cluster.run('protect namespace shop --yes');
  const started = await cluster.run(`${RECORD} --wait`);
  expect(started).toMatch(/warning: the policy will record the arguments of all violations.*secrets/);
  expect(recordingCommandsIn(started)).toEqual([]);
  const late = await cluster.deploy('late', { namespace: 'late' });
  await cluster.untilQuiet();
  for (const each of [web, blog, late]) each.exec(SHELL, shell('uptime'));
  expect((await print(cluster, 'violations -A -o wide')).match(/monitor .*sh -c uptime/g)).toHaveLength(3);

  const switched = await cluster.run('protect cluster --mode protect --yes');
  expect(switched).toContain(STILL_RECORDED);
  expect(recordingCommandsIn(switched)).toEqual([]);
  await cluster.run(`${END} --wait`);
  web.exec(SHELL, shell('secret'));
  expect(await print(cluster, 'violations -A -o wide')).not.toContain('sh -c secret');
  expect(await cluster.run('export -A')).not.toContain('violationArguments');
});

it.each([
  [
    'an exception has ended its recording',
    'cluster',
    'cluster-policy app violationArguments=Omit --workload deploy/web',
  ],
  ['the policy is that of a namespace', 'namespace shop', undefined],
])('a workload is recorded for a week if %s', async (_, scope, setting) => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run(`protect ${scope} --restrict --yes`);
  if (setting !== undefined) {
    await cluster.run(`${RECORD} --wait`);
    await cluster.run(`policy set ${setting} --wait`);
  }
  web.exec(SHELL, shell('date'));
  const commands = recordingCommandsIn(await print(cluster, 'violations'));
  expect(commands).toEqual([expect.stringMatching(/--workload deployment\/web .*--for 7d$/)]);
  await cluster.run(`${commands.join()} --wait`);
  web.exec(SHELL, shell('uptime'));
  expect(await print(cluster, 'violations -o wide')).toContain('sh -c uptime');
});

const ofWeb = (policy: string) => `policy set ${policy} app violationArguments=Record --workload deploy/web`;
const TRIAL = ['protect cluster --mode protect', 'protect cluster --restrict'];

it.each<[string, readonly string[]]>([
  ['protect cluster --mode protect', ['protect cluster', `${ofWeb('only-images')} -A --for 7d`]],
  ['protect cluster --restrict --mode protect', ['protect cluster', RECORD]],
  ['protect cluster --mode protect', [...TRIAL, `${ofWeb('cluster-policy-trial')} --for 7d`]],
  ['protect cluster --mode protect', [...TRIAL, ofWeb('cluster-policy-trial')]],
  ['protect namespace shop --mode protect', ['protect namespace shop', `${ofWeb('only-images')} --for 7d`]],
  [
    'policy protect only-images',
    ['protect namespace shop', "policy set only-images '*' violationArguments=Record"],
  ],
  ['policy protect web', ['policy set web app violationArguments=Record']],
  ['protect deploy/web --mode protect --yes', ['policy set web app violationArguments=Record --for 7d']],
  [
    'policy protect only-images --workload deploy/web',
    ['protect cluster --mode protect', 'policy monitor only-images --workload deploy/web', RECORD],
  ],
])('"%s" mentions the recording of %j, and suggests no end of it', async (line, preparation) => {
  const cluster = await startCluster();
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
  });
  await cluster.untilQuiet();
  await cluster.deploy('web', { policy: 'web' });
  for (const each of preparation) {
    await cluster.run(each);
    await cluster.untilQuiet();
  }
  const output = await cluster.run(line);
  expect(output).toContain(STILL_RECORDED);
  expect(recordingCommandsIn(output)).toEqual([]);
});

it('a switch to protect mode names no recording that has ended', async () => {
  const cluster = await startCluster();
  await cluster.deploy('web');
  await cluster.run('protect cluster --yes');
  await cluster.run(`${ofWeb('only-images')} --for 1h`);
  await cluster.skip('2h');
  expect(await cluster.run('protect cluster --mode protect --yes')).not.toContain(STILL_RECORDED);
});

it.each([`${RECORD} --for 7d`, `${RECORD} shells=Allow`, "policy set only-images '*' shells=Allow -A"])(
  'no other change reaches the whole cluster: %s',
  async (line) => {
    const cluster = await startCluster();
    await cluster.run('protect cluster --restrict --yes');
    expect((await cluster.tryRun(line)).stderr).toContain('--all-namespaces requires --image or --workload');
  },
);
