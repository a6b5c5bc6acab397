// The verdict on each workload, as the preview of protect mode prints it.
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import { ALLOW, findCommands, MINER, monitor, pass, RECORD, shell, startRecording } from './scene.ts';

const PREVIEW = 'protect cluster --mode protect --dry-run';
const READY = /^Of 1 workload, 1 is ready/;
const OUTSIDE = { descendsFromRuntime: true };

async function preview(cluster: MemoryCluster): Promise<string> {
  await cluster.untilQuiet();
  return (await cluster.tryRun(PREVIEW)).stderr;
}

describe('a start', () => {
  it('is missing for every workload that is older than the rules, and each is named', async () => {
    const cluster = await startCluster();
    const names = Array.from({ length: 8 }, (_, index) => `app-${index}`);
    await Promise.all(names.map((name) => cluster.deploy(name)));
    await monitor(cluster);
    const text = await preview(cluster);
    expect(text).toMatch(
      /^Of 8 workloads, 0 are ready for protect mode, 0 need a change, and 8 cannot be checked yet/,
    );
    for (const name of names) expect(text).toContain(`Deployment shop/${name}: its pods started before`);
  });

  it.each([
    ['pending', { nodeSelector: { pool: 'none' } }],
    ['never ready', { readinessGates: [{}] }],
  ])('is no pod that is %s', async (_, podSpec) => {
    const cluster = await startRecording();
    await cluster.deploy('web', { podSpec });
    expect(await preview(cluster)).toContain('shop/web: no new pod has become ready');
  });

  it('is a run of a CronJob that has succeeded, and none that has failed', async () => {
    const cluster = await startRecording();
    const report = await cluster.deploy('report', { kind: 'CronJob' });
    expect(await preview(cluster)).toContain('CronJob shop/report: the workload has no pod');
    await (await report.trigger()).finish('Failed');
    expect(await preview(cluster)).toContain('CronJob shop/report: no new pod');
    await (await report.trigger()).finish();
    expect(await preview(cluster)).toMatch(READY);
  });

  it('counts only once its violations can have reached the status', async () => {
    const cluster = await startRecording();
    (await cluster.deploy('web')).exec(...shell('date'));
    expect(await cluster.run(PREVIEW)).toContain('0 are ready');
  });

  it('does not count in a sandbox', async () => {
    const cluster = await startRecording();
    await cluster.deploy('web', { runtimeClassName: 'other' });
    expect(await preview(cluster)).toContain('not confirmed that they apply the current rules to 1 workload');
  });

  it("is not enough while another replica's node cannot report", async () => {
    const cluster = await startRecording();
    const web = await cluster.deploy('web', { replicas: 2 });
    expect(await preview(cluster)).toMatch(READY);
    await web.pods[1]?.node.agent.stop();
    expect(await preview(cluster)).toMatch(/shop\/web: node .*: no agent is ready/);
  });

  it('does not count if no agent was there to check it', async () => {
    const cluster = await startRecording();
    const [node] = cluster.nodes;
    await node.agent.stop();
    const web = await cluster.deploy('web', { nodeName: node.name });
    await cluster.advance('30s');
    await node.agent.start();
    await cluster.advance('90s');
    expect(web.pod.isRunning).toBe(true);
    expect(await preview(cluster)).toContain('1 cannot be checked yet');
    await web.rollOut();
    expect(await preview(cluster)).toMatch(READY);
  });

  it('does not reset the time of observation, which begins with the rules or with the workload', async () => {
    const cluster = await startRecording();
    const web = await cluster.deploy('web');
    await pass(cluster, '5d');
    await cluster.deploy('young');
    await pass(cluster, '2d');
    await web.rollOut();
    expect(await preview(cluster)).toContain('monitored for between 2d (Deployment shop/young) and 7d.');
  });
});

describe('what would be denied', () => {
  it('includes an acknowledged violation, with a command that allows it', async () => {
    const cluster = await startRecording();
    (await cluster.deploy('web')).exec(...shell('date'));
    await cluster.untilQuiet();
    await cluster.run('policy ack only-images --all --reason seen');
    const text = await preview(cluster);
    expect(text).toContain('1 needs a change');
    for (const command of findCommands(text, 'policy')) await cluster.run(command);
    expect(await preview(cluster)).toMatch(READY);
  });

  it('includes a shell that only learning has seen, until its command is allowed', async () => {
    const cluster = await startCluster({ learning: true });
    const web = await cluster.deploy('web');
    web.exec(...shell('date'));
    await cluster.untilQuiet();
    await monitor(cluster);
    await cluster.run(RECORD);
    await web.rollOut();
    expect(await preview(cluster)).toContain('starts /usr/bin/dash, as learning has seen');
    web.exec(...shell('date'));
    await cluster.untilQuiet();
    await cluster.run(ALLOW);
    web.exec(...shell('date'));
    expect(await preview(cluster)).toMatch(READY);
  });

  it('includes a dropped program that only learning has seen', async () => {
    const cluster = await startCluster({ learning: true });
    const web = await cluster.deploy('web');
    web.exec(...MINER);
    await cluster.untilQuiet();
    await monitor(cluster);
    await web.rollOut();
    const text = await preview(cluster);
    expect(text).toContain('starts /tmp/miner, which the container may have written, as learning has seen');
    expect(findCommands(text, 'policy')).toEqual([]);
  });

  it('names a session of kubectl exec, which does not block', async () => {
    const cluster = await startRecording({ learning: true });
    (await cluster.deploy('web')).exec('/tmp/tool', { fileState: 'Created', ...OUTSIDE });
    const text = await preview(cluster);
    expect(text).toMatch(READY);
    expect(text).toMatch(/shop\/web .*\n {4}\/tmp\/tool, seen once, only through kubectl exec\n/);
  });

  it('names a Job that has ended and whose violation the status has lost', async () => {
    const cluster = await startRecording();
    const hook = await cluster.deploy('migrate', { kind: 'Job' });
    hook.exec(...shell('migrate up'));
    await cluster.untilQuiet();
    await hook.delete();
    // The exception removes the record, and ends.
    await cluster.run(
      "policy set only-images app 'allowedShellCommands+=migrate up' --image shop/migrate --for 1h",
    );
    expect(await preview(cluster)).toMatch(
      /shop\/migrate in container app: a temporary exception keeps violations of the workload from being reported/,
    );
  });

  it('does not take the child of a probe for a session', async () => {
    const cluster = await startRecording();
    const container = { name: 'app', image: 'web:1', livenessProbe: { exec: { command: ['/app/check'] } } };
    const web = await cluster.deploy('web', { containers: [container] });
    web.exec('/data/helper', { fileState: 'Volume', caller: '/app/check', ...OUTSIDE });
    expect(await preview(cluster)).toContain('1 needs a change');
  });

  it('leaves out, before an adoption, what the enforced rules deny already', async () => {
    const cluster = await startCluster();
    await cluster.run('protect cluster --mode protect');
    await monitor(cluster);
    const web = await cluster.deploy('web');
    web.exec(...MINER);
    expect(await preview(cluster)).toMatch(READY);
    web.exec(...shell('date'));
    expect(await preview(cluster)).toMatch(/^Of 1 workload, 0 are ready for protect mode, 1 needs a change/);
  });
});

it('calls no shell without its command denied beside an entry, and waits for a start without it', async () => {
  const cluster = await startCluster();
  await monitor(cluster);
  const web = await cluster.deploy('web');
  web.exec(...shell('date'));
  expect(await preview(cluster)).toContain('would deny a shell command');

  await cluster.run('policy set only-images app allowedShellCommands+=date --workload deploy/web --wait');
  await cluster.run('policy ack only-images --all --reason early');
  const text = await preview(cluster);
  expect(text).toContain('its command was not recorded, in 1 workload');
  expect(text).not.toContain('would deny');

  await web.rollOut();
  web.exec(...shell('uptime'));
  expect(await preview(cluster)).toContain('its command was not recorded, in 1 workload');
  await web.rollOut();
  expect(await preview(cluster)).toMatch(READY);
  expect(await preview(cluster)).toMatch(
    /only the time since then counts as monitored.*\n {2}Deployment shop\/web: .*not recorded in full at /,
  );
});

it('names each workload of a crowded namespace whose violations were lost, also days later', async () => {
  const cluster = await startRecording();
  const starts = ['date', 'uname -a', 'hostname', 'id -u', 'git rev-parse HEAD'].map((each) => shell(each));
  await cluster.deploy('quiet');
  const crowd = await Promise.all(Array.from({ length: 24 }, (_, index) => cluster.deploy(`app-${index}`)));
  for (const workload of crowd) for (const start of starts) workload.exec(...start);
  await cluster.untilQuiet();
  await cluster.run(ALLOW);
  await pass(cluster, '3d');

  const text = await cluster.run('protect cluster --mode protect');
  const denied = crowd.filter(({ pod }) => starts.some((start) => pod.decide(...start).verdict === 'denied'));
  const named = Array.from(text.matchAll(/shop\/(\S+): .*(?:was|were) lost/g), ([, name = '']) => name);
  expect(denied).not.toEqual([]);
  expect(named.sort()).toEqual(denied.map(({ name }) => name).sort());
  expect(text).toContain(`0 need a change, and ${denied.length} cannot be checked yet`);
});
