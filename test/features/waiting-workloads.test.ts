// `workloads`, `doctor` and the page show the verdict of the preview, and who waits.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { expect, it } from 'vitest';
import type { ListedWorkload } from '../../kubectl-plugin/src/forecast/listed-workload.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { shell, startRecording, viewOf } from './rounds/scene.ts';

const ROUND = 'protect cluster --mode protect --ready-after 5s --yes';
const SHELL = { command: ['sh', '-c', 'date'] };

async function startShop() {
  const cluster = await startCluster();
  await cluster.deploy('old');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.untilQuiet();
  await cluster.deploy('quiet');
  (await cluster.deploy('api')).exec('/bin/sh', SHELL);
  (await cluster.deploy('web')).exec('/tmp/miner', { fileState: 'Created' });
  const report = await cluster.deploy('report', { kind: 'CronJob' });
  await (await report.trigger()).finish();
  const hook = await cluster.deploy('hook', { kind: 'Job' });
  hook.exec('/bin/sh', SHELL);
  await hook.pod.finish();
  await cluster.untilQuiet();
  return cluster;
}

async function listRows(cluster: MemoryCluster): Promise<Record<string, ListedWorkload>> {
  const rows = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
  return Object.fromEntries(rows.map((row) => [row.name, row]));
}

it('gives a busy workload one row of the overview, and knows the exception of an idle CronJob', async () => {
  const cluster = await startRecording();
  const [api, web] = await Promise.all([cluster.deploy('api'), cluster.deploy('web')]);
  for (const command of ['date', 'df', 'uptime']) web.exec(...shell(command));
  api.exec(...shell('date'));
  await cluster.deploy('report', { kind: 'CronJob' });
  for (const name of ['report', 'misspelled'])
    await cluster.run(`policy allow only-images app /data/tool --workload cronjob/${name}`);
  await cluster.untilQuiet();
  expect(await viewOf(cluster, 'namespace=shop')).toMatchObject({
    worst: { rows: { length: 2 }, total: 4 },
    exceptions: [{ isBetweenRuns: true }, { isBetweenRuns: false }],
  });
});

it('shows each verdict before the switch', async () => {
  const cluster = await startShop();
  const table = await cluster.run('workloads');
  expect(table).toMatch(/ SHELL +READINESS\n/);
  expect(table).toMatch(/ quiet .* ready, observed for \d+s\n/);
  expect(table).toMatch(/ api .* needs a change: shell command not allowed\n/);
  expect(table).toMatch(/ old .* cannot be judged: no start seen\n/);
  expect(await cluster.run('workloads -o wide')).toMatch(/ web .* possible intruder .*\/tmp\/miner/);
  expect(await viewOf(cluster, 'only=needsChange')).toMatchObject({
    verdicts: { ready: 2, needsChange: 2, cannotBeJudged: 1 },
    waiting: 0,
    workloads: { rows: [{ name: 'web' }, { name: 'api' }] },
  });
  expect((await cluster.tryRun('doctor')).stdout).not.toContain('stay in monitor mode until');
});

it('shows who waits and for what, also a Job that has ended', async () => {
  const cluster = await startShop();
  await cluster.run(ROUND);
  await cluster.untilQuiet();
  const ofHook = 'Job shop/hook (no running pod) waits: shell command not allowed';
  const table = await cluster.run('workloads');
  expect(table).toMatch(/ old .* monitored .* waits: no start seen +The policy has not yet seen.*\n/);
  expect(table).toContain(ofHook);
  expect((await listRows(cluster))['quiet']).not.toHaveProperty('readiness');
  expect(await viewOf(cluster, '')).toMatchObject({
    waiting: 3,
    absentWaiting: { rows: [expect.stringContaining(ofHook)] },
  });
  const { stdout } = await cluster.tryRun('doctor');
  expect(stdout).toContain(
    'Workloads by reason: possible intruder: 1, shell command not allowed: 2, no start seen: 1.',
  );
  expect(stdout).toContain('ready for protect mode: Deployment shop/web,');
  expect(stdout).not.toContain('no running container matches');
});

it.each(['cluster', 'namespace shop'])(
  'has a next step that protects a workload which waits in the %s',
  async (scope) => {
    const cluster = await startCluster();
    const old = await cluster.deploy('old');
    await cluster.run(`protect ${scope} --yes`);
    await cluster.run(ROUND.replace('cluster', scope));
    await cluster.untilQuiet();
    expect((await listRows(cluster))['old']?.nextStep).toBe('kubectl rollout restart deployment/old -n shop');
    await old.rollOut();
    await cluster.skip('8d');
    await cluster.advance('3m');
    expect(await cluster.run('workloads')).toContain('waits: ready, observed for 8d');
    await cluster.run((await listRows(cluster))['old']?.nextStep ?? '', { answer: 'y' });
    expect(old.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
  },
);

it('counts a start only after the latest rules of the cluster policy', async () => {
  const cluster = await startShop();
  await cluster.run('protect cluster --deny /usr/bin/apt --yes');
  await cluster.untilQuiet();
  expect((await listRows(cluster))['quiet']?.readiness).toMatchObject({ cause: 'notStarted' });
});

it.each(['clusterworkloadpolicies', 'workloadpolicyproposals', 'pods'])(
  'calls no workload ready for a user who may not list %s',
  async (plural) => {
    const cluster = await startShop();
    cluster.api.intercept = (_moment, { path }) => {
      if (path.endsWith(`/${plural}`)) throw new ApiError(path, 403, { reason: 'Forbidden' });
    };
    expect(await listRows(cluster)).toMatchObject({
      quiet: { readiness: { verdict: 'cannotBeJudged', cause: 'unreadable' } },
      api: { readiness: { verdict: 'needsChange' } },
    });
  },
);

it('says that the states are not verified if the user may not list Events', async () => {
  const cluster = await startShop();
  const commands = ['workloads', 'status --pods'];
  for (const command of commands) expect((await cluster.tryRun(command)).stderr).not.toContain('Events');
  expect((await listRows(cluster))['quiet']?.note).not.toContain('not verified');

  cluster.api.intercept = (_moment, { path }) => {
    if (path.endsWith('/events')) throw new ApiError(path, 403, { reason: 'Forbidden' });
  };
  for (const command of commands)
    expect((await cluster.tryRun(command)).stderr).toContain('warning: you may not list Events');
  expect((await listRows(cluster))['quiet']?.note).toContain('not verified: you may not list Events');
});

it('does not call a workload protected if its rules need overlayfs and the user may not list Events', async () => {
  const cluster = await startCluster();
  for (const [name, drift] of [
    ['listed', 'Allow'],
    ['compared', 'Deny'],
  ] as const) {
    const rulesByContainer = { app: { executables: { allowed: ['/app/server'], drift } } };
    const spec = { mode: 'protect', rulesByContainer };
    await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec });
    (await cluster.deploy(name, { policy: name })).exec('/tmp/miner', { fileState: 'Created' });
  }
  await cluster.untilQuiet();
  const explain = async (name: string) => (await cluster.tryRun(`explain deploy/${name} /usr/bin/id`)).stdout;
  const withEvents = await listRows(cluster);
  expect(withEvents).toMatchObject({ listed: { state: 'protected' }, compared: { state: 'protected' } });
  expect(await explain('compared')).toMatch(/^Denied: /m);

  cluster.api.intercept = (_moment, { path }, user) => {
    if (user === 'alice' && path.endsWith('/events')) throw new ApiError(path, 403, { reason: 'Forbidden' });
  };
  const { listed, compared } = await listRows(cluster);
  expect(listed?.state).toBe('protected');
  expect(compared).toMatchObject({ state: 'unknown', nextStep: withEvents['compared']?.nextStep });
  expect(compared?.note).toMatch(/overlayfs.*you may not list Events/);
  expect((await cluster.tryRun('status --pods')).stdout).toMatch(/compared.*not confirmed: .*overlayfs/);
  expect(await explain('listed')).toMatch(/^Denied: /m);
  expect(await explain('compared')).toMatch(/^Not confirmed: .*overlayfs/m);
});

it("switches a workload's own policy to protect mode although its state is not confirmed without Events", async () => {
  const cluster = await startCluster({ learning: true });
  await cluster.deploy('web');
  await cluster.untilQuiet();
  await cluster.run('protect deploy/web --yes');
  await cluster.run('protect cluster --mode protect --yes');
  cluster.api.intercept = (_moment, { path }, user) => {
    if (user === 'alice' && path.endsWith('/events')) throw new ApiError(path, 403, { reason: 'Forbidden' });
  };
  expect((await listRows(cluster))['web']?.state).toBe('unknown');
  await cluster.run('protect deploy/web --mode protect --yes');
  expect(cluster.policy('deploy-web')).toMatchObject({ spec: { mode: 'protect' } });
});
