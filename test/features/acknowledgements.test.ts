import { expect, it } from 'vitest';
import { type ClusterOptions, startCluster } from '../harness/memory-cluster/cluster.ts';

const ACK = 'policy ack --workload web --reason known --yes --wait';

async function startRestricted(options: ClusterOptions = {}) {
  const cluster = await startCluster(options);
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run('protect cluster --mode protect --yes');
  const web = await cluster.deploy('web');
  const startShell = (text: string, times = 1): void => {
    for (let count = 0; count < times; count++)
      expect(web.exec('/bin/sh', { command: ['sh', '-c', text] })).toBe('denied');
  };
  const alertsAfter = async (text: string, times = 1) => {
    startShell(text, times);
    await cluster.untilQuiet();
    return await cluster.alerts();
  };
  return { cluster, web, startShell, alertsAfter };
}

it('silences no shell call whose text is unknown, and then only the recorded text', async () => {
  const { cluster, alertsAfter } = await startRestricted();
  await alertsAfter('date', 5);
  const unknown = await cluster.run(ACK);
  expect(unknown).toContain('The alert on /bin/sh will fire again the next time this violation occurs');
  expect(unknown).not.toContain('raise no alert');
  expect(await cluster.alerts()).toEqual([]);
  expect(await alertsAfter('date; id')).toMatchObject([{ cause: 'applicationShell', severity: 'critical' }]);

  const [, record = ''] = /To record .*:\s+kubectl runtime-enforcer (.*)/.exec(unknown) ?? [];
  await cluster.run(record);
  await alertsAfter('date', 5);
  expect(await cluster.run(ACK)).toContain(
    'repeats of /bin/sh with the same arguments will raise no alert until',
  );
  expect(await alertsAfter('date')).toEqual([]);
  expect(await alertsAfter('date; id')).toHaveLength(1);
});

it('does not acknowledge an injection that the status does not show yet', async () => {
  const { cluster, startShell, alertsAfter } = await startRestricted({ statusInterval: '30s' });
  await alertsAfter('date');
  const isStored = () => JSON.stringify(cluster.policy('cluster-policy')).includes('"violationCount":2');
  startShell('date');
  await cluster.until(isStored);
  startShell('date; id');
  await cluster.advance('8s');
  expect(isStored()).toBe(true);
  await cluster.run(ACK);
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toHaveLength(1);
});

it('says until when it silences a denial that continues', async () => {
  const { cluster, web } = await startRestricted();
  const mine = async (times: number): Promise<void> => {
    for (let count = 0; count < times; count++) web.exec('/tmp/miner', { fileState: 'Created' });
    await cluster.untilQuiet();
  };
  await mine(1);
  expect(await cluster.run(ACK)).not.toContain('raise no alert');
  await mine(3);
  expect(await cluster.alerts()).toHaveLength(1);

  const [, until = ''] =
    /repeats of \/tmp\/miner will raise no alert until (\S+)/.exec(await cluster.run(ACK)) ?? [];
  await mine(1);
  await cluster.skip(`${Math.floor((Date.parse(until) - Date.now()) / 1_000) - 600}s`);
  await cluster.advance('2m');
  await mine(1);
  expect(await cluster.alerts()).toEqual([]);
  await cluster.skip('10m');
  await cluster.advance('2m');
  await mine(1);
  expect(await cluster.alerts()).toHaveLength(1);
});

it.each([
  ['/tmp/miner', { fileState: 'Created' }, 1],
  ['/bin/sh', { command: ['sh', '-c', 'id'] }, 1],
  ['/usr/bin/apt', {}, 0],
] as const)(
  'after an acknowledgement, %s with %j raises %i alerts in a new pod',
  async (path, facts, count) => {
    const { cluster, web } = await startRestricted();
    await cluster.run(
      'policy set only-images app violationArguments=Record denied+=/usr/bin/apt --workload deploy/web --wait',
    );
    for (let repeat = 0; repeat < 3; repeat++) web.exec(path, facts);
    await cluster.untilQuiet();
    expect(await cluster.run(ACK)).toContain('raise no alert');
    web.pod.delete();
    await cluster.untilQuiet();
    web.exec(path, facts);
    await cluster.untilQuiet();
    expect(await cluster.alerts()).toHaveLength(count);
  },
);

it('silences no interpreter whose arguments are unknown', async () => {
  const { cluster, web } = await startRestricted();
  await cluster.run('policy set only-images app denied+=/usr/bin/python3 --workload deploy/web --wait');
  for (let repeat = 0; repeat < 3; repeat++) web.exec('/usr/bin/python3');
  await cluster.untilQuiet();
  expect(await cluster.run(ACK)).toContain('will fire again the next time this violation occurs');
  web.exec('/usr/bin/python3');
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toHaveLength(1);
});

it.each([
  ['/usr/bin/env', 'Omit', ['env', 'sh', '-c', 'id'], 1],
  ['/usr/lib/ld-linux-x86-64.so.2', 'Omit', ['ld.so', '/bin/sh'], 1],
  ['/usr/bin/env', 'Record', ['env', 'sh'], 1],
  ['/usr/bin/env', 'Record', ['env', 'date'], 0],
])(
  'after an acknowledgement, %s under %s with %j raises %i alerts',
  async (path, recording, command, count) => {
    const { cluster, web } = await startRestricted();
    await cluster.run(`policy set only-images '*' violationArguments=${recording} -A --wait`);
    for (let repeat = 0; repeat < 3; repeat++) web.exec(path, { command });
    await cluster.untilQuiet();
    await cluster.run(ACK);
    await web.rollOut();
    expect(web.exec(path, { command })).toBe('denied');
    await cluster.untilQuiet();
    expect(await cluster.alerts()).toHaveLength(count);
  },
);

it('joins generated names into one alert, and silences no new name', async () => {
  const { cluster, web } = await startRestricted();
  const alertsAfter = async (...paths: string[]) => {
    for (const path of paths) web.exec(path, { fileState: 'Created' });
    await cluster.untilQuiet();
    return (await cluster.alerts()).map(({ executable }) => executable);
  };
  const script = (run: number) => `/tmp/jenkins804217359616878${run}.sh`;
  expect(await alertsAfter(script(1), script(1), script(1))).toEqual([script(1)]);
  expect(await alertsAfter(script(2), script(3))).toEqual([script(1)]);
  expect(await alertsAfter('/tmp/miner', '/tmp/jenkins*.sh')).toHaveLength(3);
  await cluster.run(ACK);
  expect(await alertsAfter(script(1))).toEqual([]);
  expect(await alertsAfter(script(4))).toEqual([script(4)]);
});
