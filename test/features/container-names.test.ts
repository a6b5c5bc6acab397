// A policy finds its rules by the names of containers. These tests change those names, and ask the tools about it.
import { describe, expect, it } from 'vitest';
import type { PrintedFinding } from '../../kubectl-plugin/src/doctor/printed-finding.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { toPolicyFor } from '../harness/memory-cluster/container-policy.ts';
import { MESH_LABEL, MESH_SIDECAR } from '../harness/memory-cluster/workload-objects.ts';

const CURL = '/usr/bin/curl';
const POLICY = 'deploy-web';
const MESH = { [MESH_LABEL]: 'true' };
const APP = { name: 'app', image: 'shop/web:1' };
const RENAMED = { name: 'storefront', image: 'shop/web:2' };
const PROXY = { name: 'proxy', image: 'mesh/proxy:1' };
/** Pods with this field never become ready, so the old pods stay. */
const STALLS = { readinessGates: [{ conditionType: 'example.org/ready' }] };
const IN_POD = 'has rules for container app, but a running pod has container storefront';
const IN_TEMPLATE = 'has rules for container app, but the pod template has container storefront';

async function findWarnings(cluster: MemoryCluster): Promise<PrintedFinding[]> {
  const { stdout } = await cluster.tryRun('doctor -o json');
  return (JSON.parse(stdout) as PrintedFinding[]).filter(({ check }) => check === 'container-names');
}

async function expectReported(cluster: MemoryCluster, text: string, kind = 'Deployment'): Promise<void> {
  const findings = await findWarnings(cluster);
  expect(findings).toMatchObject([{ severity: 'warning', subject: `${kind} shop/web` }]);
  expect(findings[0]?.message).toContain(text);
  const { code, stdout } = await cluster.tryRun(`protect ${kind}/web --mode protect --yes`);
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain(text);
  expect(code).toBe(3);
}

async function expectAccepted(cluster: MemoryCluster): Promise<void> {
  expect(await findWarnings(cluster)).toEqual([]);
  expect(await cluster.run('protect deploy/web --mode protect --yes')).toContain('1 with nothing to do');
}

async function startWithPolicy(...containers: readonly string[]): Promise<MemoryCluster> {
  const cluster = await startCluster();
  await cluster.apply(toPolicyFor(POLICY, containers));
  return cluster;
}

describe('doctor and protect', () => {
  it('report a learned policy after its container was renamed, whatever a debug container is called', async () => {
    const cluster = await startCluster({ learning: true });
    const web = await cluster.deploy('web');
    await cluster.untilQuiet();
    await cluster.run('protect deploy/web --yes');
    await cluster.run('protect deploy/web --mode protect --yes');
    await web.pod.debug();
    await expectAccepted(cluster);

    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    await web.pod.debug('app');
    expect(web.exec(CURL)).toBe('allowed');
    await expectReported(cluster, IN_POD);
    expect(await cluster.run(`bind deploy/web ${POLICY}`)).toContain(`warning: policy ${POLICY} ${IN_POD}`);

    await cluster.apply(toPolicyFor(POLICY, ['storefront']));
    await cluster.untilQuiet();
    expect(web.exec(CURL)).toBe('denied');
    await expectAccepted(cluster);
  });

  it('report the new name while a stalled rollout keeps the old pod', async () => {
    const cluster = await startWithPolicy('app');
    const web = await cluster.deploy('web', { policy: POLICY });
    await web.changeTemplate({ spec: { containers: [RENAMED], nodeSelector: { pool: 'none' } } });
    await expectReported(cluster, 'container storefront');
  });

  it('report an old pod that a stalled rollout keeps, although the template is covered', async () => {
    const cluster = await startWithPolicy('app');
    const web = await cluster.deploy('web', { policy: POLICY, containers: [RENAMED] });
    await web.changeTemplate({ spec: { containers: [APP], ...STALLS } });
    await expectReported(cluster, IN_POD);
  });

  it('report a renamed container although the policy still covers the injected sidecar', async () => {
    const cluster = await startWithPolicy('app', MESH_SIDECAR.name);
    await cluster.deploy('web', { policy: POLICY, containers: [RENAMED], labels: MESH });
    await expectReported(cluster, IN_POD);
  });

  it('report an old pod of a stalled rollout although the policy covers its injected sidecar', async () => {
    const cluster = await startWithPolicy('app', MESH_SIDECAR.name);
    const web = await cluster.deploy('web', { policy: POLICY, containers: [RENAMED], labels: MESH });
    await web.changeTemplate({ spec: { containers: [APP], ...STALLS } });
    await expectReported(cluster, IN_POD);
  });

  it('report a renamed container although the policy still covers an init container', async () => {
    const cluster = await startWithPolicy('app', 'migrate');
    const podSpec = { initContainers: [{ name: 'migrate', image: 'shop/web:2' }] };
    await cluster.deploy('web', { policy: POLICY, containers: [RENAMED], podSpec });
    await expectReported(cluster, IN_POD);
  });

  it('report a CronJob between its runs', async () => {
    const cluster = await startWithPolicy('app');
    await cluster.deploy('web', { kind: 'CronJob', policy: POLICY, containers: [RENAMED] });
    await expectReported(cluster, IN_TEMPLATE, 'CronJob');
  });

  it.each(['app', MESH_SIDECAR.name])(
    'accept a policy that covers only %s of two containers',
    async (name) => {
      const cluster = await startWithPolicy(name);
      await cluster.deploy('web', { policy: POLICY, labels: MESH });
      await expectAccepted(cluster);
    },
  );
});

it.each([
  [POLICY, { workload: { kind: 'CronJob', name: 'web' } }],
  ['cronjob-web', {}],
])('doctor checks the template of the workload that autoBind binds to %s', async (name, target) => {
  const cluster = await startCluster();
  const policy = toPolicyFor(name, ['app']);
  const binding = { autoBind: true, ...target };
  await cluster.apply({ ...policy, spec: { ...(policy['spec'] as object), binding } });
  await cluster.deploy('web', { kind: 'CronJob', containers: [RENAMED] });
  await cluster.deploy('other', { kind: 'CronJob', containers: [RENAMED] });
  const findings = await findWarnings(cluster);
  expect(findings).toMatchObject([{ subject: 'CronJob shop/web' }]);
  expect(findings[0]?.message).toContain(IN_TEMPLATE);
});

it('doctor reports a bare pod that shares the policy of another workload, until the pod ends', async () => {
  const cluster = await startWithPolicy('app');
  await cluster.deploy('web', { policy: POLICY });
  const tool = await cluster.deploy('tool', { kind: 'Pod', policy: POLICY, containers: [RENAMED] });
  expect(await findWarnings(cluster)).toMatchObject([{ subject: 'Pod shop/tool' }]);
  await tool.pod.finish();
  expect(await findWarnings(cluster)).toEqual([]);
});

it.each([
  ['bind', {}, 'monitor'],
  ['switch', { policy: POLICY }, 'protect'],
])('protect does not %s a workload that its monitoring policy does not cover', async (_, options, mode) => {
  const cluster = await startCluster();
  await cluster.apply(toPolicyFor(POLICY, ['app'], { mode: 'monitor' }));
  await cluster.deploy('web', { ...options, containers: [RENAMED] });
  await cluster.untilQuiet();
  const { code, stdout } = await cluster.tryRun(`protect deploy/web --mode ${mode} --yes`);
  expect(stdout).toContain('0 to change, 1 left out');
  expect(code).toBe(3);
  expect(await findWarnings(cluster)).toEqual([]);
});

describe('bind', () => {
  async function bindMeshed(...containers: readonly string[]): Promise<string> {
    const cluster = await startWithPolicy(...containers);
    const web = await cluster.deploy('web', { labels: MESH });
    await web.pod.debug();
    return await cluster.run(`bind deploy/web ${POLICY} --yes`);
  }

  it('accepts rules for an injected sidecar, and ignores a debug container', async () => {
    expect(await bindMeshed('app', MESH_SIDECAR.name)).not.toContain('warning');
  });

  it('warns of an injected sidecar that the policy lacks', async () => {
    expect(await bindMeshed('app')).toContain(
      `warning: container ${MESH_SIDECAR.name} is not in policy ${POLICY} and stays unrestricted`,
    );
  });

  it('warns of a new name in the template while the old pod still runs', async () => {
    const cluster = await startWithPolicy('app');
    const web = await cluster.deploy('web');
    await web.changeTemplate({ spec: { containers: [RENAMED], nodeSelector: { pool: 'none' } } });
    const output = await cluster.run(`bind deploy/web ${POLICY} --yes`);
    expect(output).toContain(`container storefront is not in policy ${POLICY}`);
    expect(output).toContain('has rules for container app, but the pod template has no such container');
  });
});

describe('the metrics', () => {
  async function readProtections(cluster: MemoryCluster): Promise<Record<string, number>> {
    await cluster.untilQuiet();
    const series = await cluster.controller.series('runtime_enforcer_workload_protection');
    return Object.fromEntries(series.map(({ labels, value }) => [labels['policy_name'] ?? '', value]));
  }

  it('count a debug container in the state of a workload, but not in its protection', async () => {
    const cluster = await startWithPolicy('app');
    const web = await cluster.deploy('web', { policy: POLICY, replicas: 3 });
    await web.pod.debug();
    expect(await readProtections(cluster)).toEqual({ '': 1, [POLICY]: 1 });
    expect(await cluster.controller.series('runtime_enforcer_workloads')).toContainEqual({
      labels: { k8s_namespace_name: 'shop', state: 'withoutPolicy' },
      value: 1,
    });
    expect(await cluster.run('workloads -o json')).toContain('unrestricted containers: debugger-x7k2p');
  });

  it('do not count a policy that covers only the init container of a renamed application', async () => {
    const cluster = await startWithPolicy('app', 'migrate');
    const podSpec = { initContainers: [{ name: 'migrate', image: 'shop/web:2' }] };
    await cluster.deploy('web', { policy: POLICY, containers: [RENAMED], podSpec });
    expect(await readProtections(cluster)).toEqual({ '': 0 });
  });
});

describe('a container that learning has not seen', () => {
  const WRITTEN = { fileState: 'Created' } as const;
  const MINER = ['/tmp/miner', WRITTEN] as const;
  const HELPER = ['/app/helper', WRITTEN] as const;

  async function startLearned(...commands: readonly string[]) {
    const cluster = await startCluster({ learning: true });
    const web = await cluster.deploy('web');
    web.exec(...HELPER);
    await cluster.untilQuiet();
    for (const command of commands) await cluster.run(command);
    return { cluster, web };
  }
  const PROTECT = ['protect deploy/web --yes', 'protect deploy/web --mode protect --yes'];
  const BIND = `bind deploy/web ${POLICY} --yes --wait`;

  it.each([
    ['protect', PROTECT],
    ['promote --deny-drift', [`promote ${POLICY} --deny-drift --mode protect --yes`, BIND]],
  ])('runs its image and the learned written file, but no dropped program, after %s', async (_, commands) => {
    const { cluster, web } = await startLearned(...commands);
    expect(web.exec(CURL)).toBe('denied');
    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    await cluster.untilQuiet();
    expect([web.exec(CURL), web.exec(...HELPER), web.exec(...MINER)]).toEqual([
      'allowed',
      'allowed',
      'denied',
    ]);
  });

  it('is named by workloads and costs the policy its protection only after a rename', async () => {
    const { cluster, web } = await startLearned(...PROTECT);
    const isDenying = async () => {
      await cluster.untilQuiet();
      const series = await cluster.controller.series('runtime_enforcer_workload_protection');
      return series.some(({ labels, value }) => labels['policy_name'] === POLICY && value === 1);
    };
    await web.changeTemplate({ spec: { containers: [APP, PROXY] } });
    expect(await isDenying()).toBe(true);
    expect(web.pod.exec('/tmp/miner', { ...WRITTEN, container: 'proxy' })).toBe('denied');
    expect(JSON.parse(await cluster.run('workloads -o json'))).toMatchObject([
      { state: 'protected', note: '' },
    ]);

    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    expect(await isDenying()).toBe(false);
    expect(await cluster.run('workloads')).toContain('the pod has no container app');
  });

  it('is still reported as renamed after a file was allowed for it', async () => {
    const { cluster, web } = await startLearned(...PROTECT);
    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    await cluster.run(`policy allow ${POLICY} storefront /app/tool --add-container --wait`);
    expect(web.exec(CURL)).toBe('allowed');
    await expectReported(cluster, IN_POD);
    expect(await cluster.run('workloads')).toContain('the pod has no container app');
  });

  it('is not mistaken for a renamed container if the policy allows more to a debug container', async () => {
    const { cluster, web } = await startLearned(...PROTECT);
    await web.changeTemplate({ spec: { containers: [APP, PROXY] } });
    await cluster.run(`policy allow ${POLICY} debug /app/tool --add-container --wait`);
    expect(await cluster.run('workloads')).not.toContain('the pod has no container');
  });

  it('gets rules of its own only if a violation or --add-container confirms its name', async () => {
    const { cluster, web } = await startLearned(...PROTECT);
    for (const verb of ['allow', 'deny'])
      expect(await cluster.run(`policy ${verb} ${POLICY} ap ${CURL}`, { exitCode: 1 })).toContain(
        'container "ap" not found in policy',
      );
    await cluster.run(`policy set ${POLICY} ap shells=Deny`, { exitCode: 1 });
    await cluster.run(`policy set ${POLICY} '*' shells=Deny --dry-run`);

    await web.changeTemplate({ spec: { containers: [APP, PROXY] } });
    await cluster.untilQuiet();
    const advice = await cluster.run('explain deploy/web /app/tool -c proxy --changed', { exitCode: 3 });
    await cluster.run(`${/policy (?:allow|set) .*/.exec(advice)?.[0]} --dry-run`);
    web.pod.exec('/app/tool', { ...WRITTEN, container: 'proxy' });
    await cluster.untilQuiet();
    const allow = `policy set ${POLICY} proxy allowed+=/app/tool allowedDrift+=/app/tool`;
    await cluster.run(`${allow} --for 1h --wait`);
    await cluster.untilQuiet();
    await cluster.run(`${allow} --for 0`);
  });

  it('does not make a repeated protect --restrict fail', async () => {
    const restrict = 'protect deploy/web --restrict --yes';
    const { cluster, web } = await startLearned(restrict);
    await web.changeTemplate({ spec: { containers: [APP, PROXY] } });
    await cluster.untilQuiet();
    expect(await cluster.run(restrict)).toContain('1 with nothing to do');
  });

  it('is covered by the file that export prints with --deny-drift, and by no other', async () => {
    const { cluster } = await startLearned();
    expect(await cluster.run(`export ${POLICY} --proposals --deny-drift`)).toMatch(
      /defaultRules:.*imageFiles: All/s,
    );
    expect(await cluster.run(`export ${POLICY} --proposals`)).not.toContain('defaultRules');
  });

  it('stays unrestricted after a plain promote', async () => {
    const { web } = await startLearned(`promote ${POLICY} --mode protect --yes`, BIND);
    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    expect(web.exec(...MINER)).toBe('allowed');
  });

  it("keeps the namespace's default policy", async () => {
    const { cluster, web } = await startLearned();
    const defaultRules = { executables: { imageFiles: 'All', denied: [CURL] } };
    const spec = { mode: 'protect', binding: { namespaceDefault: true }, defaultRules };
    await cluster.apply({ ...toPolicyFor('fallback', []), spec });
    await cluster.run(`promote ${POLICY} --deny-drift --mode protect --yes`);
    await cluster.run(BIND);
    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    expect(web.exec(CURL)).toBe('denied');
  });
});
