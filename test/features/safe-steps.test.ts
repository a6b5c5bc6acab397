// A user may run each NEXT STEP of `workloads` without reading anything else. No such step breaks a workload.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import type { PrintedFinding } from '../../kubectl-plugin/src/doctor/printed-finding.ts';
import type { ListedWorkload } from '../../kubectl-plugin/src/forecast/listed-workload.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { MESH_LABEL, MESH_SIDECAR } from '../harness/memory-cluster/workload-objects.ts';
import {
  listWaiting,
  MINER,
  monitor,
  pass,
  RECORD,
  shell,
  type Start,
  startRecording,
} from './rounds/scene.ts';

const ROUND = 'protect cluster --name only-images --mode protect --ready-after 7d';
const VIOLATIONS = 'violations --workload deployment/web -n shop';
const RESTART = 'kubectl rollout restart deployment/web -n shop';
const SETUP = shell('sh /tmp/setup.sh');
const TOOL: Start = ['/data/tool', { fileState: 'Volume' }];
const ONLY_IMAGES = { defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } };

async function findRow(cluster: MemoryCluster, name: string): Promise<ListedWorkload> {
  await cluster.untilQuiet();
  const rows = JSON.parse((await cluster.tryRun('workloads -A -o json')).stdout) as ListedWorkload[];
  return rows.find((row) => row.name === name) ?? expect.fail(`no workload ${name}`);
}

async function findAutoBindFinding(cluster: MemoryCluster): Promise<PrintedFinding | undefined> {
  const findings = JSON.parse((await cluster.tryRun('doctor -o json')).stdout) as PrintedFinding[];
  return findings.find(({ check }) => check === 'auto-bind');
}

/** Runs the workload's step as a script would, and returns the step. */
async function takeStep(cluster: MemoryCluster, name: string): Promise<string> {
  const { nextStep } = await findRow(cluster, name);
  await cluster.run(nextStep);
  await cluster.untilQuiet();
  return nextStep;
}

async function applyPolicy(cluster: MemoryCluster, name: string, spec: object): Promise<void> {
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec });
  await cluster.untilQuiet();
}

describe('a cluster policy', () => {
  it('is not switched by the step of a ready workload', async () => {
    const cluster = await startRecording();
    await cluster.deploy('quiet');
    const web = await cluster.deploy('web', { namespace: 'bank' });
    web.exec(...shell('date'));
    await pass(cluster, '7d');
    expect(await takeStep(cluster, 'quiet')).toBe(`${ROUND} --dry-run`);
    expect(web.exec(...shell('date'))).toBe('reported');
  });

  it('is not switched again after an emergency, although a workload has become ready since', async () => {
    const cluster = await startRecording();
    const web = await cluster.deploy('web');
    await cluster.run(ROUND);
    await cluster.run('unprotect cluster --mode monitor');
    await pass(cluster, '8d');
    expect(await takeStep(cluster, 'web')).toBe(`${ROUND} --dry-run`);
    expect(web.exec(...MINER)).toBe('reported');
  });

  it('does not adopt its trial because of the step of a workload without violations', async () => {
    const cluster = await startCluster();
    await cluster.deploy('quiet');
    const web = await cluster.deploy('web', { namespace: 'bank' });
    await cluster.run('protect cluster --mode protect');
    await cluster.run('protect cluster --restrict');
    web.exec(...shell('date'));
    expect(await takeStep(cluster, 'quiet')).toBe(
      'protect cluster --name only-images --mode protect --dry-run',
    );
    expect(web.exec(...shell('date'))).toBe('reported');
  });
});

describe('a workload that stays in monitor mode until it is ready', () => {
  it('gets a preview of the command that protects it anyway', async () => {
    const cluster = await startRecording();
    const web = await cluster.deploy('web');
    web.exec(...SETUP);
    await pass(cluster, '7d');
    await cluster.run(ROUND);
    expect(await takeStep(cluster, 'web')).toBe(
      'policy protect cwp/only-images --workload deployment/web -n shop --dry-run',
    );
    expect(web.exec(...SETUP)).toBe('reported');
    expect(await cluster.run('workloads')).toMatch(
      /anyway, which denies .*: run NEXT STEP without --dry-run\n/,
    );
  });

  it('gets the command that protects its main container, although its sidecar must wait for another workload', async () => {
    const cluster = await startRecording();
    const labels = { [MESH_LABEL]: 'true' };
    const web = await cluster.deploy('web', { labels });
    const job = await cluster.deploy('import', { kind: 'Job', labels });
    job.exec(...shell('sh /tmp/setup.sh', { container: MESH_SIDECAR.name }));
    await cluster.untilQuiet();
    await cluster.run(ROUND);
    await pass(cluster, '8d');
    expect(await takeStep(cluster, 'web')).toBe(ROUND);
    expect(web.exec(...MINER)).toBe('denied');
    expect((await findRow(cluster, 'web')).nextStep).toMatch(/^policy protect .* --dry-run$/);
  });

  it('is not restarted while another policy would deny what its pod ran at the start', async () => {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await applyPolicy(cluster, 'all', {
      mode: 'monitor',
      binding: { allPods: true },
      defaultRules: { executables: { imageFiles: 'All', denied: ['/usr/bin/curl'] } },
    });
    web.exec('/usr/bin/curl');
    await cluster.run('policy protect all');
    await monitor(cluster);
    await cluster.run(ROUND);
    const row = await findRow(cluster, 'web');
    expect(row.nextStep).toBe(VIOLATIONS);
    expect(row.readiness?.step?.advice[0]?.text).toContain(
      'policy all would deny /usr/bin/curl in a new pod',
    );

    await cluster.run('policy ack all --all --reason removed');
    expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);
  });
});

describe('a workload with a pod on an unreachable node', () => {
  async function startWithLostNode(): Promise<MemoryCluster> {
    const cluster = await startRecording();
    await cluster.deploy('logs', { kind: 'DaemonSet' });
    await pass(cluster, '1h');
    await cluster.run(ROUND);
    cluster.nodes[1].lose();
    await cluster.advance('7m');
    return cluster;
  }

  async function listSteps(cluster: MemoryCluster): Promise<string[]> {
    const rows = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
    return rows.map(({ nextStep }) => nextStep);
  }

  it('gets doctor until it has been monitored for seven days', async () => {
    const cluster = await startWithLostNode();
    expect(await listSteps(cluster)).toEqual(['doctor']);
    const { stdout, stderr } = await cluster.tryRun(`${ROUND} --dry-run`);
    expect(stdout + stderr).not.toContain('runtime-enforcer policy protect');
  });

  it('gets a preview of policy protect after those seven days', async () => {
    const cluster = await startWithLostNode();
    await cluster.skip('7d');
    await cluster.advance('7m');
    expect(await listSteps(cluster)).toEqual([
      'policy protect cwp/only-images --workload daemonset/logs -n shop --dry-run',
    ]);
  });
});

describe('a policy for a whole namespace', () => {
  const GRADUAL = 'protect namespace shop --mode protect --ready-after 7d';

  async function startNamespace() {
    const cluster = await startCluster();
    await monitor(cluster, 'namespace shop');
    const [quiet, web] = [await cluster.deploy('quiet'), await cluster.deploy('web')];
    await cluster.advance('10s');
    return { cluster, quiet, web };
  }

  it('is switched by the step of a ready workload only after seven days', async () => {
    const { cluster, quiet } = await startNamespace();
    expect(await takeStep(cluster, 'quiet')).toBe(`${GRADUAL} --dry-run`);
    expect(cluster.policy('only-images')).toHaveProperty('spec.mode', 'monitor');
    await pass(cluster, '7d');
    expect(await takeStep(cluster, 'quiet')).toBe(GRADUAL);
    expect(quiet.exec(...MINER)).toBe('denied');
  });

  it('is not switched if it would deny a program that the pod spec of another workload starts', async () => {
    const { cluster } = await startNamespace();
    const volumeMounts = [{ name: 'data', mountPath: '/data' }];
    await cluster.deploy('tool', {
      replicas: 0,
      containers: [{ name: 'app', image: 'shop/tool:1', command: ['/data/tool'], volumeMounts }],
      podSpec: { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] },
    });
    expect(await takeStep(cluster, 'quiet')).toBe(`${GRADUAL} --dry-run`);
  });

  it.each([false, true])(
    'keeps monitoring a workload whose start it has not seen (beside a cluster policy: %s)',
    async (hasClusterPolicy) => {
      const cluster = await startCluster();
      if (hasClusterPolicy) await cluster.run('protect cluster');
      await cluster.advance('5s');
      const web = await cluster.deploy('web');
      // Only the namespace's policy forbids shells, and that policy does not exist yet.
      web.exec(...SETUP);
      await cluster.advance('5s');
      await monitor(cluster, 'namespace shop');
      const quiet = await cluster.deploy('quiet');
      await cluster.advance('10s');
      expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);
      expect(await takeStep(cluster, 'quiet')).toBe(`${GRADUAL} --dry-run`);

      await pass(cluster, '7d');
      expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);
      expect(await takeStep(cluster, 'quiet')).toBe(GRADUAL);
      expect([quiet.exec(...SETUP), web.exec(...SETUP)]).toEqual(['denied', 'reported']);
    },
  );

  it('leads a workload that is older than the policy through a restart to protect mode', async () => {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    expect(await takeStep(cluster, 'web')).toBe('protect namespace shop');
    expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);
    await web.rollOut();
    await pass(cluster, '7d');
    expect(await takeStep(cluster, 'web')).toBe(GRADUAL);
    expect(web.exec(...MINER)).toBe('denied');
  });

  it('restarts no older workload while another policy would deny what its pod ran at the start', async () => {
    const cluster = await startCluster();
    await cluster.run('protect cluster');
    await cluster.advance('5s');
    (await cluster.deploy('web')).exec(...TOOL);
    await cluster.untilQuiet();
    await cluster.run('protect cluster --mode protect', { answer: 'y' });
    await monitor(cluster, 'namespace shop');
    expect((await findRow(cluster, 'web')).nextStep).toBe(VIOLATIONS);
  });

  it('restarts no older workload while another policy would deny a program in its proposal', async () => {
    const cluster = await startCluster({ learning: true });
    (await cluster.deploy('web')).exec('/app/setup');
    await cluster.untilQuiet();
    await monitor(cluster, 'namespace shop');
    expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);

    const kind = 'ClusterWorkloadPolicy';
    const spec = { mode: 'protect', namespaceSelector: {}, executables: { allowed: ['/app/server'] } };
    await cluster.apply({ apiVersion: API_VERSION, kind, metadata: { name: 'base' }, spec });
    await cluster.untilQuiet();
    // Without this exception, the workload would count as protected, and no restart would be considered.
    await cluster.run('policy monitor cwp/base --workload deployment/web --for 1h --reason test -n shop');
    expect(await findRow(cluster, 'web')).toMatchObject({
      nextStep: 'proposal review deploy-web -n shop',
      note: expect.stringContaining('would deny /app/setup in a new pod') as string,
    });
  });

  it('protects a workload after seven days, although a cluster policy has only begun to monitor it', async () => {
    const { cluster, quiet, web } = await startNamespace();
    web.exec(...TOOL);
    await pass(cluster, '7d');
    await monitor(cluster);
    expect(await takeStep(cluster, 'quiet')).toBe(GRADUAL);
    expect([quiet.exec(...TOOL), web.exec(...TOOL)]).toEqual(['denied', 'reported']);
  });

  it('is not switched before the first run of its only workload, a CronJob', async () => {
    const cluster = await startCluster();
    await monitor(cluster, 'namespace shop');
    await cluster.deploy('monthly', { kind: 'CronJob' });
    expect(await takeStep(cluster, 'monthly')).toBe(`${GRADUAL} --dry-run`);
  });

  it('is not switched while another workload has a pod on an unreachable node', async () => {
    const cluster = await startCluster();
    await monitor(cluster, 'namespace shop');
    await cluster.deploy('quiet');
    await cluster.deploy('logs', { kind: 'DaemonSet' });
    await pass(cluster, '1h');
    cluster.nodes[1].lose();
    await cluster.advance('7m');
    const rows = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
    expect(rows.map(({ nextStep }) => nextStep)).toEqual(['status --pods -n shop', `${GRADUAL} --dry-run`]);
  });

  it('keeps monitoring a workload with violations, and protects its neighbour after seven days', async () => {
    const { cluster, quiet, web } = await startNamespace();
    web.exec(...TOOL);
    expect((await findRow(cluster, 'quiet')).note).toBe('');
    expect(await takeStep(cluster, 'quiet')).toBe(`${GRADUAL} --dry-run`);
    await pass(cluster, '7d');
    expect(await takeStep(cluster, 'quiet')).toBe(GRADUAL);
    expect([quiet.exec(...TOOL), web.exec(...TOOL)]).toEqual(['denied', 'reported']);
    expect(listWaiting(cluster)).toEqual(['web']);
  });
});

it("previews the switch of a namespace's default policy until the violation of a finished Job is acknowledged", async () => {
  const cluster = await startCluster();
  await applyPolicy(cluster, 'base', {
    mode: 'monitor',
    binding: { namespaceDefault: true },
    ...ONLY_IMAGES,
  });
  await cluster.deploy('quiet');
  const job = await cluster.deploy('import', { kind: 'Job' });
  job.exec(...TOOL);
  await job.pod.finish();
  expect(await takeStep(cluster, 'quiet')).toBe('policy protect base -n shop --dry-run');
  expect((await findRow(cluster, 'quiet')).note).toBe(
    'in protect mode, policy base would deny /data/tool in Job shop/import',
  );
  await cluster.run('policy ack base --all --reason removed');
  expect(await takeStep(cluster, 'quiet')).toBe('policy protect base -n shop');
});

it('leads to the review of an old proposal that keeps a bound workload from protect mode', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  web.exec('/app/old-tool');
  await cluster.untilQuiet();
  const rulesByContainer = { app: { executables: { allowed: ['/app/server'] } } };
  await applyPolicy(cluster, 'written', { mode: 'monitor', rulesByContainer });
  await cluster.run('bind deployment/web written --yes --wait');
  const { nextStep, note } = await findRow(cluster, 'web');
  expect(nextStep).toBe('proposal review deploy-web -n shop');
  expect(note).toMatch(/would deny \/app\/old-tool, which is in proposal deploy-web.*"proposal deny"/);
  expect((await cluster.tryRun(nextStep)).stdout).toContain('/app/old-tool');

  await cluster.run('proposal deny deploy-web app /app/old-tool');
  expect((await findRow(cluster, 'web')).nextStep).toBe('protect deployment/web --mode protect -n shop');
});

it('names a way to protect mode if a command that was not recorded never runs again', async () => {
  const cluster = await startCluster();
  await monitor(cluster);
  const web = await cluster.deploy('web');
  web.exec('/usr/bin/timeout', { command: ['timeout', '5', 'sync'] });
  await cluster.untilQuiet();
  await cluster.run(RECORD);
  await cluster.run(ROUND);
  await web.rollOut();
  const force = 'policy protect cwp/only-images --workload deployment/web -n shop';
  const early = await findRow(cluster, 'web');
  expect(early.nextStep).toBe(`${ROUND} --dry-run`);
  expect(await cluster.run('workloads -o wide')).toMatch(
    new RegExp(`Wait for that until .* will not run it again.*"${force}"`),
  );

  await pass(cluster, '8d');
  const late = await findRow(cluster, 'web');
  expect(late.nextStep).toBe(`${force} --dry-run`);
  expect(await cluster.run('workloads -o wide')).toMatch(
    /will not run it again.* switch the workload to protect mode yourself/,
  );
  await cluster.run(force, { answer: 'y' });
  await cluster.untilQuiet();
  expect(web.exec(...MINER)).toBe('denied');
});

describe('a policy in protect mode that the pods do not name yet', () => {
  it('gets no restart for autoBind until the violation that it would deny is acknowledged', async () => {
    const cluster = await startRecording();
    (await cluster.deploy('web')).exec(...TOOL);
    await applyPolicy(cluster, 'deploy-web', {
      mode: 'protect',
      binding: { autoBind: true },
      ...ONLY_IMAGES,
    });
    expect(await findRow(cluster, 'web')).toMatchObject({
      nextStep: VIOLATIONS,
      note: expect.stringContaining('policy deploy-web would deny /data/tool in a new pod') as unknown,
    });
    await cluster.run('policy ack only-images --all --reason removed');
    expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);
  });

  it('gets no restart from doctor either, until the violation is acknowledged', async () => {
    const cluster = await startRecording();
    (await cluster.deploy('web')).exec(...TOOL);
    await applyPolicy(cluster, 'deploy-web', {
      mode: 'protect',
      binding: { autoBind: true },
      ...ONLY_IMAGES,
    });
    expect(await findAutoBindFinding(cluster)).toMatchObject({
      message: expect.stringContaining('policy deploy-web would deny /data/tool in a new pod') as unknown,
      repair: `kubectl runtime-enforcer ${VIOLATIONS}`,
    });
    await cluster.run('policy ack only-images --all --reason removed --wait');
    expect((await findAutoBindFinding(cluster))?.repair).toBe(RESTART);
  });

  it('does not take a path in the note for a warning of its own', async () => {
    const cluster = await startRecording();
    const path = '/data/app ran unchecked from noon';
    (await cluster.deploy('web')).exec(path, { fileState: 'Volume' });
    await applyPolicy(cluster, 'deploy-web', {
      mode: 'protect',
      binding: { autoBind: true },
      ...ONLY_IMAGES,
    });
    expect((await findRow(cluster, 'web')).note).toContain(path);
    expect((await cluster.tryRun('workloads')).stderr).not.toContain('warning');
  });

  it('is only previewed by the NEXT STEP of "protect workloads" if it would deny a violation', async () => {
    const cluster = await startRecording();
    (await cluster.deploy('web')).exec(...TOOL);
    await applyPolicy(cluster, 'deploy-web', { mode: 'protect', ...ONLY_IMAGES });
    const bind = ' bind deployment/web deploy-web -n shop';
    expect(await cluster.run('protect workloads --dry-run')).toContain(`${bind} --dry-run\n`);
    await cluster.run('policy ack only-images --all --reason removed --wait');
    expect(await cluster.run('protect workloads --dry-run')).toContain(`${bind}\n`);
  });

  it('gets a restart for autoBind if it allows what another policy has reported', async () => {
    const cluster = await startRecording();
    (await cluster.deploy('web')).exec(...shell('date'));
    await applyPolicy(cluster, 'deploy-web', {
      mode: 'protect',
      binding: { autoBind: true },
      ...ONLY_IMAGES,
    });
    expect((await findRow(cluster, 'web')).nextStep).toBe(RESTART);
  });

  it.each([
    [false, 'bind deployment/web deploy-web -n shop --dry-run'],
    [true, 'proposal review deploy-web -n shop'],
  ])('is not bound if it would deny a learned program (autoBind: %s)', async (autoBind, nextStep) => {
    const cluster = await startCluster({ learning: true });
    (await cluster.deploy('web')).exec(...TOOL);
    await cluster.untilQuiet();
    await applyPolicy(cluster, 'deploy-web', { mode: 'protect', binding: { autoBind }, ...ONLY_IMAGES });
    expect(await findRow(cluster, 'web')).toMatchObject({ nextStep });
    const repair = autoBind ? `kubectl runtime-enforcer ${nextStep}` : undefined;
    expect((await findAutoBindFinding(cluster))?.repair).toBe(repair);
  });
});

it('takes few lines on a terminal for deleted workloads, and gives each a harmless step with -o wide', async () => {
  const cluster = await startRecording();
  await cluster.deploy('quiet');
  const deleted = await Promise.all(['a', 'b', 'c', 'd', 'e'].map((name) => cluster.deploy(name)));
  for (const each of deleted) each.exec(...SETUP);
  await cluster.untilQuiet();
  await cluster.run(ROUND);
  for (const each of deleted) await each.delete();
  await cluster.untilQuiet();

  const terminal = { widths: { stdout: 120, stderr: 120 } };
  const { stderr } = await cluster.tryRun('workloads', terminal);
  expect(stderr.split('\n').slice(0, 4)).toEqual([
    'note: Deployment shop/a (no running pod) waits: shell command not allowed',
    'note: Deployment shop/b (no running pod) waits: shell command not allowed',
    'note: Deployment shop/c (no running pod) waits: shell command not allowed',
    'note: 5 workloads without a running pod are kept in monitor mode. Add -o wide to see the next step for each.',
  ]);
  const wide = await cluster.tryRun('workloads -o wide', terminal);
  expect(wide.stderr.match(/^ {2}NEXT STEP: policy protect .* --dry-run$/gm)).toHaveLength(5);
});
