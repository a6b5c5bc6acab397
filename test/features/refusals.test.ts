// A command that is known to stop a workload or a node changes nothing and fails, unless the user insists.
import { WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { CLUSTER_POLICIES, POLICIES } from '../../kubectl-plugin/src/cluster/objects.ts';
import type { Action } from '../../kubectl-plugin/src/ui/server/actions.ts';
import { runAction } from '../../kubectl-plugin/src/ui/server/run-action.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { findCommands, monitor, pass, type Start } from './rounds/scene.ts';

async function previewOnPage(cluster: MemoryCluster, action: Action): Promise<string> {
  const target = { client: cluster.api.client, signal: new AbortController().signal };
  return (await cluster.finish(runAction(target, action, { kind: 'preview' }))).error.join('\n');
}

describe('an allow-list that may lack the entrypoint', () => {
  const ENTRYPOINT = '/usr/local/bin/docker-entrypoint.sh';
  const PROMOTE = 'promote sts-db --deny-drift';
  const BIND = 'bind statefulset/db sts-db --yes --wait';
  const PROPOSAL = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace: 'shop', name: 'sts-db' });

  async function startDatabase(history: 'new' | 'old' | 'relearned') {
    const cluster = await startCluster({ learning: true });
    const agents = history === 'old' ? cluster.nodes.map(({ agent }) => agent) : [];
    for (const agent of agents) await agent.stop();
    const containers = [{ name: 'app', image: 'postgres:17', command: [ENTRYPOINT] }];
    const db = await cluster.deploy('db', { kind: 'StatefulSet', containers });
    for (const agent of agents) await agent.start();
    await cluster.advance('1m');
    if (history === 'relearned') {
      await cluster.request({ method: 'DELETE', path: PROPOSAL });
      await pass(cluster, '11m');
    }
    db.exec('/usr/bin/postgres');
    await cluster.untilQuiet();
    return { cluster, db };
  }

  it.each(['old', 'relearned'] as const)(
    'is not promoted to protect mode for a %s database',
    async (history) => {
      const { cluster, db } = await startDatabase(history);
      expect(await cluster.run('proposal list')).toContain('no start seen');
      const before = cluster.api.get(PROPOSAL);
      for (const options of [{}, { answer: 'y' }]) {
        const { code, stderr } = await cluster.tryRun(`${PROMOTE} --mode protect`, options);
        expect(code).toBe(1);
        expect(stderr).toContain('learning did not see the start of container app');
      }
      await cluster.run(`${PROMOTE} --mode protect --dry-run`, { exitCode: 1 });
      const action = { kind: 'promote', namespace: 'shop', name: 'sts-db', mode: 'protect' } as const;
      expect(await previewOnPage(cluster, action)).toContain('did not see the start');
      expect(await cluster.run('export --proposals --mode protect')).toContain('mode: protect');
      expect(cluster.api.get(PROPOSAL)).toEqual(before);

      await db.rollOut();
      await cluster.untilQuiet();
      await cluster.run(`${PROMOTE} --mode protect`);
      await cluster.run(BIND);
      expect(db.pod.isRunning).toBe(true);
    },
  );

  it('is promoted once the container whose start was not seen has been removed', async () => {
    const cluster = await startCluster({ learning: true });
    const [app, sidecar] = [
      { name: 'app', image: 'web:1' },
      { name: 'proxy', image: 'proxy:1' },
    ];
    for (const { agent } of cluster.nodes) await agent.stop();
    const web = await cluster.deploy('web', { containers: [app, sidecar] });
    for (const { agent } of cluster.nodes) await agent.start();
    await cluster.advance('1m');
    web.exec('/usr/bin/envoy', { container: 'proxy' });
    await web.pod.restartContainer('app');
    await cluster.untilQuiet();
    const promote = 'promote deploy-web --mode protect';
    await expect(cluster.run(promote)).rejects.toThrow('did not see the start of container proxy');
    await web.changeTemplate({ spec: { containers: [app] } });
    await cluster.untilQuiet();
    await cluster.run(promote);
  });

  it('is promoted with --yes, and without any observation', async () => {
    const { cluster } = await startDatabase('old');
    await cluster.run(`${PROMOTE} --mode protect --yes`);
    const spec = { rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } };
    cluster.api.put(PROPOSAL.replace('sts-db', 'deploy-old'), { spec });
    await cluster.run('promote deploy-old --mode protect');
  });

  it('is not switched to protect mode before a start, nor while the entrypoint is a violation', async () => {
    const { cluster, db } = await startDatabase('old');
    const { stderr } = await cluster.tryRun(`${PROMOTE} --mode protect`);
    await cluster.run(findCommands(stderr, 'promote')[0] ?? expect.fail(stderr));
    await expect(cluster.run('policy protect sts-db')).rejects.toThrow('First bind the workload');
    await cluster.run(BIND);
    await cluster.untilQuiet();

    const denial = `protect mode would deny an entrypoint, so its container could never start again: ${ENTRYPOINT}`;
    await expect(cluster.run('policy protect sts-db', { answer: 'y' })).rejects.toThrow(denial);
    await expect(cluster.run('policy protect sts-db --container app')).rejects.toThrow(denial);
    expect(await cluster.run('policy protect sts-db --dry-run')).toContain(`this command fails: ${denial}`);
    const action = { kind: 'setMode', namespace: 'shop', name: 'sts-db', mode: 'protect' } as const;
    expect(await previewOnPage(cluster, action)).toContain(denial);
    await cluster.run('policy ack sts-db --all --reason seen --wait');
    await expect(cluster.run('policy protect sts-db')).rejects.toThrow(denial);
    expect(cluster.policy('sts-db')).toHaveProperty('spec.mode', 'monitor');

    await cluster.run(`policy allow sts-db app ${ENTRYPOINT} --wait`);
    await cluster.run('policy protect sts-db --wait');
    await db.rollOut();
    expect(db.pod.isRunning).toBe(true);
  });

  it('is left out by `protect WORKLOAD` after the entrypoint was acknowledged, until it is allowed', async () => {
    const { cluster } = await startDatabase('old');
    for (const line of [PROMOTE, BIND]) await cluster.run(line);
    await cluster.untilQuiet();
    await cluster.run('policy ack sts-db --all --reason seen --wait');
    const protect = 'protect statefulset/db --mode protect --yes';
    const { stdout, stderr } = await cluster.tryRun(protect);
    expect(cluster.policy('sts-db')).toHaveProperty('spec.mode', 'monitor');
    expect(`${stdout}${stderr}`).toContain(`protect mode would deny the entrypoint ${ENTRYPOINT}`);

    await cluster.run(`policy allow sts-db app ${ENTRYPOINT} --wait`);
    await cluster.run(protect);
    expect(cluster.policy('sts-db')).toHaveProperty('spec.mode', 'protect');
  });

  it('is switched with --yes', async () => {
    const { cluster } = await startDatabase('old');
    for (const line of [PROMOTE, BIND]) await cluster.run(line);
    await cluster.untilQuiet();
    await cluster.run('policy protect sts-db --yes');
    expect(cluster.policy('sts-db')).toHaveProperty('spec.mode', 'protect');
  });

  it('is switched although another program and a debug container are violations', async () => {
    const { cluster, db } = await startDatabase('new');
    for (const line of [PROMOTE, BIND, "policy allow sts-db '*' /bin/true --add-container --wait"])
      await cluster.run(line);
    db.exec('/usr/bin/curl');
    await db.pod.debug();
    await cluster.untilQuiet();
    await cluster.run('policy protect sts-db');
  });
});

describe.each(['cluster', 'namespace shop'])('"protect %s --mode protect"', (scope) => {
  const PROTECT = `protect ${scope} --mode protect --yes`;
  const ENTRYPOINT = '/data/start';
  const SCRIPT: Start = ['/etc/service/enabled/felix/run', { fileState: 'Created' }];

  async function startDatabase(entrypoint = ENTRYPOINT) {
    const cluster = await startCluster();
    await monitor(cluster, scope);
    await cluster.run(`policy set only-images '*' denied+=${ENTRYPOINT} --wait`);
    const containers = [{ name: 'app', image: 'postgres:17', command: [entrypoint] }];
    const db = await cluster.deploy('db', { kind: 'StatefulSet', containers });
    await cluster.untilQuiet();
    return { cluster, db };
  }

  async function startCalico(privileged = true) {
    const cluster = await startCluster({ learning: true });
    await monitor(cluster, scope);
    const livenessProbe = { exec: { command: ['/bin/calico-node'] } };
    const containers = [
      { name: 'node', image: 'calico/node:3', securityContext: { privileged }, livenessProbe },
    ];
    const calico = await cluster.deploy('calico-node', { kind: 'DaemonSet', containers });
    await cluster.untilQuiet();
    return { cluster, calico };
  }

  it('is refused for an entrypoint, also with --yes, and its advice keeps the workload starting', async () => {
    const { cluster, db } = await startDatabase();
    const refusal = `could never start again: ${ENTRYPOINT} (container app of StatefulSet shop/db)`;
    const { code, stderr } = await cluster.tryRun(`${PROTECT} --enforce-entrypoints other`);
    expect([code, stderr]).toEqual([1, expect.stringContaining(refusal)]);
    expect(stderr).toContain('--enforce-entrypoints shop.');
    expect(await cluster.run(`${PROTECT} --dry-run`)).toContain(refusal);
    const action: Action =
      scope === 'cluster'
        ? { kind: 'protectCluster', mode: 'protect' }
        : { kind: 'protectNamespace', namespace: 'shop', mode: 'protect' };
    expect(await previewOnPage(cluster, action)).toContain(refusal);

    const commands = findCommands(stderr, 'protect');
    expect(commands).toEqual([`protect ${scope} --mode protect --ready-after 7d`]);
    for (const line of commands) await cluster.run(line);
    await db.rollOut();
    expect(db.pod.isRunning).toBe(true);
  });

  it('denies the entrypoint if the user insists, and then only warns on the way back from a pause', async () => {
    const { cluster, db } = await startDatabase();
    await cluster.run(`${PROTECT} --enforce-entrypoints shop`);
    for (const [pause, resume] of [
      ['--mode monitor', PROTECT],
      ['--for 1h --reason incident', `unprotect ${scope} --for 0`],
    ] as const) {
      await cluster.run(`unprotect ${scope} ${pause}`);
      expect(await cluster.run(resume)).toMatch(/the next pod cannot start.*\n.*shop\/db.*\n +\/data\/start/);
    }
    await db.rollOut();
    expect(db.pods.every(({ isRunning }) => isRunning)).toBe(false);
  });

  it('is not refused for another program, a debug container or a deleted workload', async () => {
    const { cluster, db } = await startDatabase('/app/server');
    db.exec(ENTRYPOINT);
    await cluster.run("policy set only-images '*' denied+=/bin/sh --wait");
    await db.pod.debug();
    const containers = [{ name: 'app', image: 'old:1', command: [ENTRYPOINT] }];
    const old = await cluster.deploy('old', { containers });
    await cluster.untilQuiet();
    await old.delete();
    await cluster.untilQuiet();
    await cluster.run(PROTECT);
  });

  it('is refused while a privileged DaemonSet runs a program that would be denied', async () => {
    const { cluster, calico } = await startCalico();
    calico.exec(...SCRIPT);
    await cluster.untilQuiet();
    const { code, stderr } = await cluster.tryRun(PROTECT);
    expect([code, stderr]).toEqual([1, expect.stringContaining(`DaemonSet shop/calico-node (${SCRIPT[0]})`)]);
    expect(findCommands(stderr, 'protect')).toEqual([`protect ${scope} --mode protect --ready-after 7d`]);
    await cluster.run(`${PROTECT} --enforce-privileged shop`);
    expect(calico.exec(...SCRIPT)).toBe('denied');
    await cluster.run(`unprotect ${scope} --mode monitor`);
    expect(await cluster.run(PROTECT)).toContain(SCRIPT[0]);
  });

  it('is refused for the probe of a privileged DaemonSet, but not for its debug container', async () => {
    const { cluster, calico } = await startCalico();
    await cluster.run("policy set only-images '*' denied+=/bin/sh --wait");
    await calico.pod.debug();
    await cluster.untilQuiet();
    expect(await cluster.run(`${PROTECT} --dry-run`)).not.toContain('programs of these privileged');
    calico.exec('/bin/calico-node', { fileState: 'Modified', caller: RUNTIME });
    await cluster.untilQuiet();
    await expect(cluster.run(PROTECT)).rejects.toThrow('DaemonSet shop/calico-node (/bin/calico-node)');
  });

  it('is not refused for a kubectl exec that resembles the probe of a privileged DaemonSet', async () => {
    const { cluster, calico } = await startCalico();
    await cluster.run("policy set only-images '*' unlistedCommands=Deny --wait");
    await cluster.untilQuiet();
    await calico.rollOut();
    for (const path of ['/tmp/busybox', '/tmp/calico-node'])
      calico.exec(path, { fileState: 'Created', caller: RUNTIME });
    calico.exec('/bin/calico-node', { caller: RUNTIME, command: ['calico-node', '-show-status'] });
    await cluster.untilQuiet();
    const preview = await cluster.run(`${PROTECT} --dry-run`);
    expect(preview).toMatch(/will deny the following[^]*\/tmp\/busybox/);
    expect(preview).not.toContain('programs of these privileged');
  });

  it.each([
    ['kubectl exec in a privileged DaemonSet', true, { caller: RUNTIME }],
    ['a DaemonSet that is not privileged', false, {}],
  ])('is not refused for %s', async (_, privileged, facts) => {
    const { cluster, calico } = await startCalico(privileged);
    calico.exec(SCRIPT[0], { ...SCRIPT[1], ...facts });
    await cluster.untilQuiet();
    expect(await cluster.run(PROTECT)).toContain(SCRIPT[0]);
  });
});

describe("a namespace's policy that forbids an entrypoint", () => {
  const PROTECT = 'protect namespace shop --mode protect --yes';
  const REFUSAL = 'could never start again: /data/start';

  async function startDatabase() {
    const cluster = await startCluster();
    await monitor(cluster, 'namespace shop');
    await cluster.run("policy set only-images '*' denied+=/data/start --wait");
    const containers = [{ name: 'app', image: 'postgres:17', command: ['/data/start'] }];
    const db = await cluster.deploy('db', { containers });
    await cluster.untilQuiet();
    return { cluster, db };
  }

  it('is protected again after a pause that left no annotation, unless it has become stricter', async () => {
    const { cluster, db } = await startDatabase();
    await cluster.run(`${PROTECT} --enforce-entrypoints shop`);
    expect(db.exec('/tmp/job', { fileState: 'Created' })).toBe('denied');
    const path = objectPath({ resource: POLICIES, namespace: 'shop', name: 'only-images' });
    const body = { spec: { mode: 'monitor' } };
    await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
    await cluster.untilQuiet();
    const preview = await cluster.run(`${PROTECT} --dry-run`);
    expect(preview).toContain('the next pod cannot start');
    expect(preview).not.toContain(REFUSAL);

    await cluster.run("policy set only-images '*' denied+=/usr/bin/apt");
    await cluster.untilQuiet();
    await expect(cluster.run(PROTECT)).rejects.toThrow(REFUSAL);
  });

  it.each(['workloadpolicyproposals', 'workloadpolicies'])(
    'is switched after the workload is deleted, by a user who may not list %s',
    async (plural) => {
      const { cluster, db } = await startDatabase();
      cluster.api.intercept = (_moment, { path }) => {
        if (path.endsWith(`/shop/${plural}`)) throw new ApiError(path, 403, { reason: 'Forbidden' });
      };
      await expect(cluster.run('policy protect only-images')).rejects.toThrow(REFUSAL);
      await db.delete();
      await cluster.untilQuiet();
      await cluster.run('policy protect only-images');
    },
  );
});

describe('a cluster policy beside a privileged DaemonSet', () => {
  const PROTECT = 'protect cluster --restrict --mode protect --yes';
  const REFUSAL =
    'have not started a pod while the rules were monitored: DaemonSet calico-system/calico-node.';
  const SCRIPT: Start = ['/etc/service/enabled/felix/run', { fileState: 'Created' }];

  async function startCalico(privileged = true) {
    const cluster = await startCluster();
    const containers = [{ name: 'node', image: 'calico/node:3', securityContext: { privileged } }];
    const options = { kind: 'DaemonSet', namespace: 'calico-system', containers } as const;
    const calico = await cluster.deploy('calico-node', options);
    await cluster.advance('1m');
    return { cluster, calico };
  }

  it('is refused with and without a terminal, and the first advice keeps the DaemonSet working', async () => {
    const { cluster, calico } = await startCalico();
    await expect(cluster.run('protect cluster --mode protect', { answer: 'y' })).rejects.toThrow(REFUSAL);
    expect(await previewOnPage(cluster, { kind: 'protectCluster', mode: 'protect' })).toContain(REFUSAL);
    expect(await cluster.run(`${PROTECT} --dry-run`)).toContain(REFUSAL);
    const { code, stderr } = await cluster.tryRun(PROTECT);
    expect(code).toBe(1);
    expect(cluster.clusterPolicy('only-images')).toBeUndefined();
    const commands = findCommands(stderr, 'protect');
    expect(commands).toEqual([
      'protect cluster --restrict',
      'protect cluster --mode protect --ready-after 7d',
      "protect cluster -l 'kubernetes.io/metadata.name notin (calico-system)'",
    ]);
    for (const line of commands.slice(0, 2)) await cluster.run(line);
    expect(calico.exec(...SCRIPT)).toBe('reported');
    await cluster.run(PROTECT);
  });

  it('is enforced in the namespaces that the user names, and again after a pause', async () => {
    const { cluster, calico } = await startCalico();
    await expect(cluster.run(`${PROTECT} --enforce-privileged shop`)).rejects.toThrow(REFUSAL);
    await cluster.run(`${PROTECT} --enforce-privileged shop,calico-system`);
    expect(cluster.clusterPolicy('only-images')).toHaveProperty('spec.namespaceSelector', {});
    await cluster.run(PROTECT);
    await cluster.run('unprotect cluster --mode monitor');
    await cluster.run('protect cluster --mode protect');
    expect(calico.exec(...SCRIPT)).toBe('denied');
  });

  it.each(['unprotect cluster --mode monitor', 'protect cluster --mode monitor'])(
    'returns to protect mode after "%s", unless rules were added',
    async (pause) => {
      const { cluster } = await startCalico();
      await cluster.run('protect cluster');
      const path = objectPath({ resource: CLUSTER_POLICIES, name: 'only-images' });
      const body = { spec: { mode: 'protect' } };
      await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
      for (const line of [pause, 'protect cluster --mode protect', pause]) await cluster.run(line);
      await expect(cluster.run(PROTECT)).rejects.toThrow(REFUSAL);
      await cluster.run('protect cluster --restrict');
      await expect(cluster.run('protect cluster --mode protect')).rejects.toThrow(REFUSAL);
    },
  );

  it('is extended to a further namespace after the exception that the refusal suggests', async () => {
    const { cluster, calico } = await startCalico();
    await cluster.run(`${PROTECT} -l kubernetes.io/metadata.name=shop`);
    const extend = "protect cluster -l ''";
    await expect(cluster.run(extend)).rejects.toThrow('that namespace and "mode: monitor"');
    const path = objectPath({ resource: CLUSTER_POLICIES, name: 'only-images' });
    const body = { spec: { exceptions: [{ namespace: 'calico-system', mode: 'monitor' }] } };
    await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
    await cluster.run(extend);
    expect(calico.exec(...SCRIPT)).toBe('reported');
  });

  it('is not refused for the next step that monitor mode suggests', async () => {
    const { cluster, calico } = await startCalico();
    const output = await cluster.run('protect cluster --restrict');
    await cluster.run(/To start denying.*runtime-enforcer (.*)/.exec(output)?.[1] ?? expect.fail(output));
    expect(calico.exec(...SCRIPT)).toBe('reported');
  });

  it('is enforced after a monitored start', async () => {
    const { cluster, calico } = await startCalico();
    await monitor(cluster);
    await expect(cluster.run(PROTECT)).rejects.toThrow(REFUSAL);
    await calico.rollOut();
    await cluster.run(PROTECT);
  });

  it('is enforced after a monitored start and an exception that the controller did not see being added', async () => {
    const { cluster, calico } = await startCalico();
    await monitor(cluster);
    await calico.rollOut();
    await cluster.untilQuiet();
    await cluster.controller.stop();
    const path = objectPath({ resource: POLICIES, namespace: 'calico-system', name: 'cluster-policy' });
    const body = {
      spec: { exceptions: [{ workload: { kind: 'Deployment', name: 'web' }, mode: 'monitor' }] },
    };
    cluster.api.webhooks = [];
    await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
    await cluster.controller.start();
    await cluster.untilQuiet();
    await cluster.run('protect cluster --mode protect');
  });

  it('is enforced if the DaemonSet has an exception', async () => {
    const { cluster } = await startCalico();
    await monitor(cluster);
    await cluster.run("policy set only-images '*' violationArguments=Record -A");
    await expect(cluster.run(PROTECT)).rejects.toThrow(REFUSAL);
    await cluster.run('policy allow only-images node /opt/run --workload ds/calico-node -n calico-system');
    await cluster.run(PROTECT);
  });

  it('is enforced if the DaemonSet is not privileged', async () => {
    const { cluster } = await startCalico(false);
    await cluster.run(PROTECT);
  });
});
