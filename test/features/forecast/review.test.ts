// The review of changes, in the situations that the drawn clusters of agreement.test.ts do not pin down.
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { CLUSTER_POLICIES } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import { findCommands, listWaiting, MINER, monitor, pass, type Start } from '../rounds/scene.ts';

const SCRIPT: Start = ['/etc/service/enabled/felix/run', { fileState: 'Created' }];
const STOPPED = 'could never start again';
const ENDANGERED = 'would deny programs of these privileged DaemonSets';
const UNSEEN = 'have not started a pod while the rules were monitored';
const SWITCHES = ['protect namespace shop --mode protect', 'policy protect only-images'];
const CALICO = { name: 'node', image: 'calico/node:3', securityContext: { privileged: true } };
const ON_VOLUME = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
const VOLUMES = { volumes: [{ name: 'data', emptyDir: {} }] };

async function startMonitoring(scope = 'namespace shop'): Promise<MemoryCluster> {
  const cluster = await startCluster();
  await monitor(cluster, scope);
  return cluster;
}

async function deployCalico(cluster: MemoryCluster, ...programs: readonly Start[]) {
  const calico = await cluster.deploy('calico', { kind: 'DaemonSet', containers: [CALICO] });
  for (const program of programs) calico.exec(...program);
  await cluster.untilQuiet();
  return calico;
}

function toPolicy(name: string, spec: object) {
  return { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name, namespace: 'shop' }, spec };
}

/** Returns the output of a dry run of each of the two commands that switch the namespace's policy. */
async function previewSwitches(cluster: MemoryCluster): Promise<string[]> {
  const outputs = [];
  for (const line of SWITCHES) outputs.push(await cluster.run(`${line} --dry-run`));
  return outputs;
}

describe('a privileged DaemonSet', () => {
  it('keeps `policy protect` from denying its script, unless the user gives --yes', async () => {
    const cluster = await startMonitoring();
    const calico = await deployCalico(cluster, SCRIPT);
    await expect(cluster.run('policy protect only-images')).rejects.toThrow(ENDANGERED);
    expect(calico.exec(...SCRIPT)).toBe('reported');
    await cluster.run('policy protect only-images --yes --wait');
    expect(calico.exec(...SCRIPT)).toBe('denied');
  });

  it('gets the refusal of `bind` if a policy would bind it automatically', async () => {
    const cluster = await startCluster();
    await deployCalico(cluster);
    await cluster.deploy('web');
    const rules = { defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } };
    for (const name of ['ds-calico', 'deploy-web'])
      await cluster.apply(toPolicy(name, { mode: 'monitor', binding: { autoBind: true }, ...rules }));
    await expect(cluster.run('policy protect ds-calico')).rejects.toThrow(`${UNSEEN}: DaemonSet shop/calico`);
    await cluster.run('policy protect deploy-web');
  });

  it('is not protected by `policy protect --workload` while it is not ready', async () => {
    const cluster = await startMonitoring('cluster');
    await deployCalico(cluster, SCRIPT);
    await cluster.run('protect cluster --mode protect --ready-after 7d');
    await expect(cluster.run('policy protect only-images --workload ds/calico')).rejects.toThrow(ENDANGERED);
  });

  it('stays in monitor mode under --ready-after although its violation was declared harmless', async () => {
    const cluster = await startMonitoring('cluster');
    await deployCalico(cluster, SCRIPT);
    await cluster.run('policy ack only-images --id 0 --harmless --reason known --wait');
    await pass(cluster, '8d');
    await cluster.run('protect cluster --mode protect --ready-after 7d');
    expect(listWaiting(cluster)).toEqual(['calico']);
  });

  it.each(SWITCHES)('must have started under the rules before "%s"', async (line) => {
    const cluster = await startCluster();
    const calico = await deployCalico(cluster);
    await monitor(cluster, 'namespace shop');
    await expect(cluster.run(line)).rejects.toThrow(`${UNSEEN}: DaemonSet shop/calico`);
    await calico.rollOut();
    await cluster.run(line);
  });

  it.each(['namespace shop', 'cluster'])(
    'is not excused by an exception that allows nothing, after `protect %s`',
    async (scope) => {
      const cluster = await startCluster();
      await deployCalico(cluster);
      await monitor(cluster, scope);
      const protect = `protect ${scope} --mode protect`;
      await cluster.run("policy set only-images '*' violationArguments=Record --wait");
      await expect(cluster.run(protect)).rejects.toThrow(UNSEEN);
      await cluster.run(`${protect} --enforce-privileged shop`);
      for (const words of [
        'denied+=/usr/bin/nc',
        'denied+=/usr/bin/apt',
        'denied+=/bin/su --workload ds/calico',
      ]) {
        const line = `policy set only-images '*' ${words} --wait`;
        await expect(cluster.run(line)).rejects.toThrow(UNSEEN);
        await cluster.run(`${line} --enforce-privileged shop`);
      }
      await cluster.run(`policy allow only-images node ${SCRIPT[0]} --workload ds/calico --wait`);
      await cluster.run("policy set only-images '*' denied+=/usr/bin/curl");
    },
  );

  it.each(['image', 'pod'])(
    'only warns of an acknowledged program that a new %s has not run',
    async (renewed) => {
      const cluster = await startMonitoring();
      const calico = await deployCalico(cluster, MINER);
      const renew = async (version: number) => {
        if (renewed === 'pod') await calico.rollOut();
        else
          await calico.changeTemplate({
            spec: { containers: [{ ...CALICO, image: `calico/node:${version}` }] },
          });
        await cluster.untilQuiet();
      };
      await renew(4);
      for (const output of await previewSwitches(cluster)) expect(output).toContain(ENDANGERED);
      calico.exec(...MINER);
      await cluster.untilQuiet();
      await cluster.run('policy ack only-images --all --reason removed --wait');
      for (const output of await previewSwitches(cluster)) expect(output).toContain(ENDANGERED);
      await cluster.advance('2s');
      await renew(5);
      for (const output of await previewSwitches(cluster)) {
        expect(output).toContain(MINER[0]);
        expect(output).not.toContain(ENDANGERED);
      }
    },
  );

  it('counts an acknowledged program of its hook, also after a restart', async () => {
    const cluster = await startMonitoring();
    await cluster.run("policy set only-images '*' denied+=/opt/drain --wait");
    await cluster.advance('2s');
    const containers = [{ ...CALICO, lifecycle: { preStop: { exec: { command: ['/opt/drain'] } } } }];
    const calico = await cluster.deploy('calico', { kind: 'DaemonSet', containers });
    calico.exec('/opt/drain', { caller: RUNTIME });
    await cluster.untilQuiet();
    await cluster.run('policy ack only-images --all --reason seen --wait');
    await calico.rollOut();
    await cluster.untilQuiet();
    for (const output of await previewSwitches(cluster)) expect(output).toContain(ENDANGERED);
  });
});

describe('the way back from monitor mode', () => {
  it.each(SWITCHES)('only warns in "%s" of an entrypoint that was denied before', async (line) => {
    const cluster = await startMonitoring();
    await cluster.run("policy set only-images '*' denied+=/opt/start --wait");
    const db = await cluster.deploy('db', {
      containers: [{ name: 'app', image: 'db:1', command: ['/opt/start'] }],
    });
    await cluster.untilQuiet();
    await cluster.run('protect namespace shop --mode protect --enforce-entrypoints shop');
    await cluster.run('unprotect namespace shop --mode monitor');
    await cluster.advance('1m');
    await db.rollOut();
    await cluster.run('policy allow only-images app /data/tool --workload deploy/db --wait');
    expect(await cluster.run(line)).toContain('the next pod cannot start');
  });

  it('is not refused after an exception was added for another workload', async () => {
    const cluster = await startCluster();
    await deployCalico(cluster);
    await cluster.deploy('web');
    await monitor(cluster);
    await cluster.run('protect cluster --mode protect --enforce-privileged shop');
    await cluster.run('unprotect cluster --mode monitor');
    await cluster.run('policy monitor only-images --workload deploy/web --wait');
    await cluster.run('protect cluster --mode protect');
  });

  it('is refused for a privileged DaemonSet that was installed in the meantime', async () => {
    const cluster = await startMonitoring('cluster');
    await cluster.run('protect cluster --mode protect');
    await cluster.run('unprotect cluster --mode monitor');
    await cluster.advance('1m');
    await deployCalico(cluster, SCRIPT);
    await expect(cluster.run('protect cluster --mode protect')).rejects.toThrow(ENDANGERED);
  });

  it('is refused for an entrypoint that git has forbidden in the meantime', async () => {
    const cluster = await startMonitoring('cluster');
    const web = await cluster.deploy('web');
    await cluster.run('protect cluster --mode protect');
    await cluster.run('unprotect cluster --mode monitor');
    await cluster.advance('1m');
    const path = objectPath({ resource: CLUSTER_POLICIES, name: 'only-images' });
    const body = { spec: { executables: { denied: ['/app/server'] } } };
    await cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
    await cluster.untilQuiet();
    await web.rollOut();
    await cluster.untilQuiet();
    await expect(cluster.run('protect cluster --mode protect')).rejects.toThrow(STOPPED);
  });

  it('is refused for a DaemonSet that an exception kept in monitor mode before', async () => {
    const cluster = await startMonitoring('cluster');
    await deployCalico(cluster, SCRIPT);
    await cluster.run('protect cluster --mode protect --ready-after 7d');
    await cluster.run('unprotect cluster --mode monitor');
    await cluster.tryRun('policy protect only-images --workload ds/calico --wait');
    await expect(cluster.run('protect cluster --mode protect')).rejects.toThrow(ENDANGERED);
  });
});

describe('an entrypoint', () => {
  it('is known from the pod spec if it is on a writable volume', async () => {
    const cluster = await startCluster();
    const containers = [{ name: 'app', image: 'db:1', command: ['/data/start'], ...ON_VOLUME }];
    await cluster.deploy('db', { containers, podSpec: VOLUMES });
    await cluster.advance('1m');
    await monitor(cluster, 'namespace shop');
    for (const line of SWITCHES) await expect(cluster.run(line)).rejects.toThrow(`${STOPPED}: /data/start`);
    await cluster.run('policy allow only-images app /data/start --workload deploy/db --wait');
    await cluster.run('policy protect only-images');
  });

  it('no longer counts once it is acknowledged, and a pod has started with another command', async () => {
    const cluster = await startMonitoring();
    await cluster.run("policy set only-images '*' denied+=/opt/start --wait");
    const container = { name: 'app', image: 'db:1' };
    const db = await cluster.deploy('db', { containers: [{ ...container, command: ['/opt/start'] }] });
    await cluster.untilQuiet();
    await db.changeTemplate({ spec: { containers: [{ ...container, command: ['/app/start'] }] } });
    await cluster.untilQuiet();
    for (const output of await previewSwitches(cluster)) expect(output).toContain(STOPPED);
    await cluster.run('policy ack only-images --all --reason replaced --wait');
    for (const output of await previewSwitches(cluster)) {
      expect(output).toContain('/opt/start');
      expect(output).not.toContain(STOPPED);
    }
  });

  it.each(['/data/start', '/app/start'])(
    '%s fails `promote`, but not its dry run, if the workload already names the policy',
    async (path) => {
      const cluster = await startCluster({ learning: true });
      const web = await cluster.deploy('web', {
        containers: [{ name: 'app', image: 'web:1', command: [path], ...ON_VOLUME }],
        podSpec: VOLUMES,
      });
      web.exec('/usr/bin/id');
      await cluster.untilQuiet();
      await cluster.run(`proposal deny deploy-web app ${path}`);
      await cluster.request({
        method: 'PATCH',
        path: '/apis/apps/v1/namespaces/shop/deployments/web',
        patchType: 'application/merge-patch+json',
        body: { spec: { template: { metadata: { labels: { [POLICY_LABEL]: 'deploy-web' } } } } },
      });
      const line = 'promote deploy-web --mode protect';
      await expect(cluster.run(line)).rejects.toThrow(`${STOPPED}: ${path}`);
      expect(await cluster.run(`${line} --dry-run`)).toContain(`${STOPPED}: ${path}`);
    },
  );

  it.each([false, true])('of an idle CronJob gets the same review if autoBind is %s', async (autoBind) => {
    const cluster = await startCluster();
    const policy = 'cronjob-backup';
    const executables = { imageFiles: 'All', drift: 'Deny', denied: ['/opt/old'] };
    await cluster.apply(
      toPolicy(policy, { mode: 'monitor', binding: { autoBind }, defaultRules: { executables } }),
    );
    await cluster.advance('2s');
    const starting = (path: string) => [{ name: 'app', image: 'backup:1', command: [path] }];
    const backup = await cluster.deploy('backup', {
      kind: 'CronJob',
      containers: starting('/opt/old'),
      policy,
    });
    const changeTemplate = async (template: object) =>
      await cluster.request({
        method: 'PATCH',
        path: '/apis/batch/v1/namespaces/shop/cronjobs/backup',
        patchType: 'application/merge-patch+json',
        body: { spec: { jobTemplate: { spec: { template } } } },
      });
    const runJob = async (): Promise<void> => {
      const pod = await backup.trigger();
      await cluster.advance('1m');
      await pod.finish();
    };
    await runJob();
    await cluster.run(`policy ack ${policy} --all --reason replaced --wait`);
    await changeTemplate({ spec: { containers: starting('/opt/new') } });
    await runJob();
    // With automatic binding, only the pods have the label.
    if (autoBind) await changeTemplate({ metadata: { labels: { [POLICY_LABEL]: null } } });
    await cluster.untilQuiet();
    expect(await cluster.run(`policy protect ${policy}`)).toContain('/opt/old');
    await expect(cluster.run(`policy set ${policy} '*' denied+=/opt/new`)).rejects.toThrow(STOPPED);
  });

  it('is forbidden by `policy set` only with --enforce-entrypoints', async () => {
    const cluster = await startMonitoring();
    const web = await cluster.deploy('web', {
      containers: [{ name: 'app', image: 'web:1', command: ['/opt/start'] }],
    });
    await cluster.run('protect namespace shop --mode protect');
    await cluster.run("policy set only-images '*' denied+=/usr/bin/apt");
    const line = "policy set only-images '*' denied+=/opt/start --wait";
    await expect(cluster.run(line)).rejects.toThrow('--enforce-entrypoints shop.');
    await cluster.run(`${line} --enforce-entrypoints shop`);
    expect(web.exec('/opt/start')).toBe('denied');
  });

  it('keeps `bind`, `unbind` and `policy create` from applying a policy that denies it, also with --yes', async () => {
    const cluster = await startCluster();
    const containers = [{ name: 'app', image: 'db:1', command: ['/data/start'], ...ON_VOLUME }];
    await cluster.apply(
      toPolicy('loose', { mode: 'monitor', defaultRules: { executables: { imageFiles: 'All' } } }),
    );
    await cluster.deploy('db', { containers, podSpec: VOLUMES, policy: 'loose' });
    const strict = { mode: 'protect', defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } };
    await cluster.apply(toPolicy('strict', strict));
    await cluster.apply(toPolicy('fallback', { ...strict, binding: { namespaceDefault: true } }));
    await using directory = await mkdtempDisposable(join(tmpdir(), 'policies-'));
    const path = join(directory.path, 'policy.json');
    await writeFile(path, JSON.stringify(toPolicy('all', { ...strict, binding: { allPods: true } })));
    await cluster.untilQuiet();
    for (const line of [
      'bind deploy/db strict --yes',
      'unbind deploy/db --yes',
      `policy create -f ${path}`,
    ]) {
      await expect(cluster.run(line)).rejects.toThrow(STOPPED);
      expect(await cluster.run(`${line} --dry-run`)).toContain(STOPPED);
      expect(await cluster.run(`${line} --dry-run --enforce-entrypoints shop`)).not.toContain(STOPPED);
    }
    const { code, stderr } = await cluster.tryRun(`policy diff -f ${path}`);
    expect([code, stderr]).toEqual([3, expect.stringContaining(STOPPED)]);
  });
});

describe.each(['', '--deny-shells'])('`protect WORKLOAD --mode protect %s`', (option) => {
  const PROTECT = `protect deploy/web --mode protect --yes ${option}`;

  async function startWeb(probe?: readonly string[]) {
    const cluster = await startCluster({ learning: option === '' });
    const container = { name: 'app', image: 'web:1' };
    const web = await cluster.deploy('web', { containers: [container] });
    await cluster.untilQuiet();
    await cluster.run(`protect deploy/web --yes ${option || '--ignore-gaps'}`);
    if (probe !== undefined) {
      const containers = [{ ...container, livenessProbe: { exec: { command: [...probe] } } }];
      await web.changeTemplate({ spec: { containers } });
    }
    await cluster.untilQuiet();
    return { cluster, web };
  }

  it.each([
    ['a shell of kubectl exec', '/usr/bin/bash', undefined, 0],
    ['a shell of kubectl exec beside a probe', '/usr/bin/bash', ['/app/server'], 0],
    ['the shell of a probe', '/usr/bin/bash', ['/usr/bin/bash', '-c', 'true'], 3],
    ['another program of kubectl exec', '/usr/bin/curl', undefined, 3],
  ])('after %s', async (_, path, probe, exitCode) => {
    const { cluster, web } = await startWeb(probe);
    // The policy of `--deny-shells` would allow these programs in `kubectl exec`.
    if (option !== '') await cluster.run(`policy set deploy-web '*' denied+=${path} --wait`);
    const exec: Start = [path, { caller: RUNTIME }];
    web.exec(...exec);
    await cluster.untilQuiet();
    expect(await cluster.run(PROTECT, { exitCode })).toContain(path);
    expect(web.exec(...exec)).toBe(exitCode === 0 ? 'denied' : 'reported');
  });

  it('returns from monitor mode despite a program that was denied before, but not despite a new one', async () => {
    const { cluster, web } = await startWeb();
    await cluster.run(PROTECT);
    async function pauseAndRun(...exec: Start): Promise<void> {
      expect(web.exec(...MINER)).toBe('denied');
      await cluster.untilQuiet();
      await cluster.run('unprotect deploy/web --mode monitor --yes');
      await cluster.advance('1m');
      expect(web.exec(...exec)).toBe('reported');
      await cluster.untilQuiet();
    }
    await pauseAndRun(...MINER);
    expect(await cluster.run(PROTECT)).toContain(MINER[0]);
    await pauseAndRun(...SCRIPT);
    const output = await cluster.run(PROTECT, { exitCode: 3 });
    expect(output).toContain(`protect mode would deny ${SCRIPT[0]} `);
    expect(output).not.toContain(MINER[0]);
  });
});

it('says how to stop the denials if `unprotect` may not unbind a workload', async () => {
  const cluster = await startCluster({ learning: true });
  const calico = await deployCalico(cluster);
  await cluster.run('protect ds/calico --yes --ignore-gaps');
  await cluster.run('policy protect ds-calico --wait');
  const defaultRules = { executables: { imageFiles: 'All', drift: 'Deny' } };
  await cluster.apply(
    toPolicy('fallback', { mode: 'protect', defaultRules, binding: { namespaceDefault: true } }),
  );
  const output = await cluster.run('unprotect ds/calico --yes', { exitCode: 1 });
  expect(output).toContain(UNSEEN);
  const [command = expect.fail(output)] = findCommands(output, 'unprotect');
  await cluster.run(command, { answer: 'y' });
  expect(calico.exec(...MINER)).toBe('reported');
});

it.each([undefined, 'only-images'])(
  'needs no review in `unprotect namespace`, because the default policy already applies to a pod with the label %s',
  async (policy) => {
    const cluster = await startMonitoring();
    const defaultRules = { executables: { imageFiles: 'All', drift: 'Deny' } };
    await cluster.apply(
      toPolicy('fallback', { mode: 'protect', defaultRules, binding: { namespaceDefault: true } }),
    );
    const web = await cluster.deploy('web', policy === undefined ? {} : { policy });
    await cluster.untilQuiet();
    expect(web.exec(...MINER)).toBe('denied');
    await cluster.run('unprotect namespace shop --yes --wait');
    expect(web.exec(...MINER)).toBe(policy === undefined ? 'denied' : 'reported');
  },
);

it('warns in `bind` of pods under gVisor, unless the policy is in monitor mode', async () => {
  const cluster = await startCluster();
  await cluster.deploy('web', { runtimeClassName: 'gvisor' });
  for (const mode of ['monitor', 'protect']) {
    await cluster.apply(toPolicy(mode, { mode, defaultRules: { executables: { imageFiles: 'All' } } }));
    const output = await cluster.run(`bind deploy/web ${mode} --dry-run`);
    expect(output.includes('protect mode refuses to start its pods'), output).toBe(mode === 'protect');
  }
});

it("warns of a hook's program that a learned allow-list lacks, until it is allowed", async () => {
  const cluster = await startCluster({ learning: true });
  const lifecycle = { preStop: { exec: { command: ['sleep', '5'] } } };
  await cluster.deploy('web', { containers: [{ name: 'app', image: 'web:1', lifecycle }] });
  await cluster.untilQuiet();
  await cluster.run('protect deploy/web --yes --ignore-gaps');
  await cluster.untilQuiet();
  const line = 'protect deploy/web --mode protect --yes';
  expect(await cluster.run(`${line} --dry-run`)).toMatch(/probes and lifecycle hooks.*\n.*\n +sleep,/);
  await cluster.run('policy allow deploy-web app /usr/bin/sleep --wait');
  expect(await cluster.run(line)).not.toContain('lifecycle hooks');
});

it.each(['promoted', 'written'])(
  'keeps a workload from being ready while a cluster policy would deny what its %s policy allows',
  async (origin) => {
    const cluster = await startCluster({ learning: origin === 'promoted' });
    const executables = { allowed: ['/app/server', '/data/backup'] };
    const policy = origin === 'written' ? { policy: 'web' } : {};
    if (origin === 'written')
      await cluster.apply(toPolicy('web', { mode: 'monitor', rulesByContainer: { app: { executables } } }));
    const containers = [{ name: 'app', image: 'web:1', ...ON_VOLUME }];
    const web = await cluster.deploy('web', { containers, podSpec: VOLUMES, ...policy });
    const cart = await cluster.deploy('cart');
    web.exec('/data/backup', { fileState: 'Volume' });
    await cluster.untilQuiet();
    if (origin === 'promoted') await cluster.run('protect deploy/web --yes --ignore-gaps');
    await monitor(cluster);
    for (const workload of [web, cart]) await workload.rollOut();
    await pass(cluster, '8d');
    expect(await cluster.run('protect cluster --mode protect --ready-after 7d')).toContain('/data/backup');
    expect(listWaiting(cluster)).toEqual(['web']);

    await cluster.run('policy allow only-images app /data/backup --workload deploy/web --wait');
    await cluster.run('protect cluster --mode protect --ready-after 7d');
    expect(listWaiting(cluster)).toEqual([]);
  },
);

it.each([
  ['kubectl exec', undefined, 0],
  ['kubectl exec beside a probe', ['/app/check'], 0],
  ['a probe', ['bash', '-c', 'true'], 3],
])('exits from `policy allow --from-violations` after a shell of %s', async (_, command, expected) => {
  const cluster = await startCluster();
  const executables = { allowed: ['/app/server', '/app/check'] };
  await cluster.apply(toPolicy('web', { mode: 'monitor', rulesByContainer: { app: { executables } } }));
  const container = { name: 'app', image: 'web:1', ...(command && { livenessProbe: { exec: { command } } }) };
  const web = await cluster.deploy('web', { policy: 'web', containers: [container] });
  web.exec('/usr/bin/bash', { caller: RUNTIME });
  await cluster.untilQuiet();
  const { code, stderr } = await cluster.tryRun('policy allow web --from-violations');
  expect([code, stderr]).toEqual([expected, expect.stringContaining('/usr/bin/bash')]);
});
