// `protect --ready-after`: who waits, what ends the waiting, and when nothing is written.
import { UNTIL_READY_REASON } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import {
  ALLOW,
  exceptionsIn,
  findCommands,
  listWaiting,
  MINER,
  monitor,
  pass,
  shell,
  startRecording,
} from './scene.ts';

const ROUND = 'protect cluster --mode protect --ready-after 0';

async function round(cluster: MemoryCluster, line = ROUND): Promise<string> {
  await cluster.untilQuiet();
  return await cluster.run(line);
}

function isProtected({ pod }: MemoryWorkload): boolean {
  return pod.decide(...MINER).verdict === 'denied';
}

function toEdited(cluster: MemoryCluster, fields: object): KubeObject {
  const stored = cluster.clusterPolicy('only-images');
  if (stored === undefined) throw new Error('the cluster policy is missing');
  return { ...stored, spec: { ...(stored['spec'] as object), ...fields } };
}

/** `old` has not started under the rules, and `web` is ready. */
async function startScene(scope = 'cluster') {
  const cluster = await startCluster();
  const old = await cluster.deploy('old');
  await monitor(cluster, scope);
  const web = await cluster.deploy('web');
  await cluster.untilQuiet();
  return { cluster, old, web };
}

describe.each(['cluster', 'namespace shop'])('"protect %s"', (scope) => {
  const line = `protect ${scope} --mode protect --ready-after 0`;

  it('protects the ready and the later workloads, restarts nothing, and brings in the others later', async () => {
    const { cluster, old, web } = await startScene(scope);
    const pods = cluster.pods().map(({ name }) => name);
    const output = await round(cluster, line);
    expect(output).toMatch(/created later is protected at once.*so they page nobody/s);
    expect(output).toContain(`run this command again later: kubectl runtime-enforcer ${line}\n`);
    expect(cluster.pods().map(({ name }) => name)).toEqual(pods);
    expect([old, web, await cluster.deploy('later')].map(isProtected)).toEqual([false, true, true]);

    await old.rollOut();
    expect(await round(cluster, line)).toContain('Of 1 workload still in monitor mode, 1 is ready');
    expect([isProtected(old), exceptionsIn(cluster)]).toEqual([true, []]);
  });

  it('judges a waiting workload without its exception, and gives none for a later violation', async () => {
    const { cluster, old, web } = await startScene(scope);
    await round(cluster, line);
    await old.rollOut();
    expect([old.exec(...shell('date')), web.exec(...shell('date'))]).toEqual(['reported', 'denied']);
    expect(await round(cluster, line)).toContain('1 needs a change');
    expect(listWaiting(cluster)).toEqual(['old']);
  });

  it('writes no exception without the option', async () => {
    const { cluster, old } = await startScene(scope);
    expect(await cluster.run(`protect ${scope} --mode protect`)).toContain('add --ready-after');
    expect([isProtected(old), exceptionsIn(cluster)]).toEqual([true, []]);
  });

  it('prints the policy for git', async () => {
    const { cluster, old, web } = await startScene(scope);
    expect((await cluster.tryRun(`${line} --dry-run -o yaml`)).stdout).toContain(
      `reason: ${UNTIL_READY_REASON}`,
    );
    const { stdout } = await cluster.tryRun(`${line} --dry-run -o json`);
    expect(isProtected(web)).toBe(false);
    expect(stdout).not.toMatch(/"status"|resourceVersion|"uid"/);
    await cluster.apply(JSON.parse(stdout) as KubeObject);
    await cluster.untilQuiet();
    expect([old, web].map(isProtected)).toEqual([false, true]);
  });
});

it('keeps the exceptions of two namespaces apart', async () => {
  const cluster = await startCluster();
  const old = await cluster.deploy('web', { namespace: 'lab' });
  await monitor(cluster, 'namespace shop lab');
  const web = await cluster.deploy('web');
  await round(cluster, 'protect namespace shop lab --mode protect --ready-after 0');
  expect([old, web].map(isProtected)).toEqual([false, true]);
});

it('lets a workload wait until it was observed for the given time', async () => {
  const { cluster } = await startScene();
  const line = 'protect cluster --mode protect --ready-after 7d';
  await pass(cluster, '7d');
  await cluster.deploy('young');
  await pass(cluster, '1d');
  expect(await round(cluster, line)).toContain('Deployment shop/young: monitored for 1d');
  expect(listWaiting(cluster)).toEqual(['old', 'young']);
  await pass(cluster, '6d');
  await round(cluster, line);
  expect(listWaiting(cluster)).toEqual(['old']);
});

it('refuses a time without a unit, except for 0', async () => {
  const { cluster } = await startScene();
  const preview = 'protect cluster --mode protect --dry-run --ready-after';
  const pauses = ['cluster', 'namespace shop', 'deploy/web'].map(
    (what) => `unprotect ${what} --reason a --for`,
  );
  for (const line of [preview, ...pauses]) {
    const { code, stderr } = await cluster.tryRun(`${line} 7`);
    expect([code, stderr]).toEqual([2, expect.stringContaining('7 has no unit')]);
  }
  await cluster.run(`${preview} 7d`);
  await cluster.run(`${preview} 0`);
  await cluster.run('unprotect cluster --for 0');
});

it('names an intruder first, with the command that protects the workload at once', async () => {
  const cluster = await startRecording();
  const [api, web, worker] = await Promise.all([
    cluster.deploy('api'),
    cluster.deploy('web'),
    cluster.deploy('worker'),
  ]);
  api.exec(...shell('date'));
  for (const host of ['a', 'b', 'a; id']) web.exec(...shell(`ping -c1 ${host}`));
  worker.exec(...MINER);
  const output = await round(cluster);
  expect(output.match(/(?<=^ {2}Deployment shop\/)\w+/gm)).toEqual(['web', 'worker', 'api']);
  for (const command of findCommands(output, 'violations'))
    expect(await cluster.run(command)).toMatch(/miner|; id/);
  for (const command of findCommands(output, 'policy protect')) await cluster.run(command);
  await round(cluster);
  expect([api, web, worker].map(isProtected)).toEqual([false, true, true]);
});

describe('other exceptions', () => {
  it('keep what was granted to a waiting workload', async () => {
    const { cluster, old } = await startScene();
    await round(cluster);
    await cluster.run("policy set only-images '*' allowedShellCommands+=date --workload deploy/old");
    expect(exceptionsIn(cluster)).toHaveLength(1);
    await old.rollOut();
    await round(cluster);
    expect([old.exec(...shell('date')), old.exec(...shell('id'))]).toEqual(['allowed', 'denied']);
    expect(exceptionsIn(cluster)[0]).not.toHaveProperty('reason');
  });

  it('keep an exemption, also one that was given to a waiting workload', async () => {
    const { cluster, old, web } = await startScene();
    await cluster.run('policy monitor only-images --workload deploy/web');
    await round(cluster);
    await cluster.run('policy monitor only-images --workload deploy/old');
    await old.rollOut();
    await round(cluster);
    expect([old, web].map(isProtected)).toEqual([false, false]);
  });

  it('keep denying in a container that is protected already', async () => {
    const cluster = await startCluster();
    const containers = ['app', 'proxy'].map((name) => ({ name, image: `${name}:1` }));
    const { pod } = await cluster.deploy('old', { containers });
    await monitor(cluster);
    const exceptions = [{ namespace: 'shop', container: 'proxy', mode: 'protect' }];
    await cluster.apply(toEdited(cluster, { exceptions }));
    await round(cluster);
    const verdicts = containers.map(({ name }) => pod.exec(...shell('id', { container: name })));
    expect(verdicts).toEqual(['reported', 'denied']);
  });
});

describe.each(['Job', 'Pod'] as const)('a %s that has ended', (kind) => {
  const containers = [{ name: 'app', image: 'example.org/shop:1' }];

  async function startAfterHook() {
    const cluster = await startRecording();
    const hook = await cluster.deploy('migrate-1', { kind, containers });
    hook.exec(...shell('migrate up'));
    await cluster.untilQuiet();
    await hook.delete();
    const web = await cluster.deploy('web', { containers });
    return { cluster, web, output: await round(cluster) };
  }

  it('waits by its image, until another run has succeeded', async () => {
    const { cluster, web, output } = await startAfterHook();
    expect(exceptionsIn(cluster)).toEqual([
      {
        namespace: 'shop',
        image: 'example.org/shop',
        container: 'app',
        mode: 'monitor',
        reason: UNTIL_READY_REASON,
      },
    ]);
    expect(output).toContain('also applies to Deployment shop/web, although ready');
    expect(output).toContain('Switched 0 workloads');

    await cluster.run(ALLOW);
    expect(await round(cluster)).toContain('example.org/shop in container app: the workload has no pod');
    expect(isProtected(web)).toBe(false);

    const next = await cluster.deploy('migrate-2', { kind, containers });
    expect(next.exec(...shell('migrate up'))).toBe('allowed');
    await next.pod.finish();
    await round(cluster);
    expect([isProtected(web), listWaiting(cluster)]).toEqual([true, []]);
  });

  it('earns no exception of its own for a workload that shares its image', async () => {
    const { cluster, web } = await startAfterHook();
    web.exec(...MINER);
    const output = await round(cluster);
    expect(listWaiting(cluster)).toEqual(['example.org/shop']);
    for (const command of findCommands(output, 'policy protect')) await cluster.run(`${command} --wait`);
    expect(isProtected(web)).toBe(true);
  });

  it('does not block for ever if it is older than the rules', async () => {
    const cluster = await startCluster();
    await (await cluster.deploy('migrate-1', { kind, containers })).pod.finish();
    await monitor(cluster);
    await round(cluster);
    expect(listWaiting(cluster)).toEqual(['example.org/shop']);
    await (await cluster.deploy('migrate-2', { kind, containers })).pod.finish();
    await round(cluster);
    expect(listWaiting(cluster)).toEqual([]);
  });
});

it('is not stopped by a pod whose image no exception can name', async () => {
  const cluster = await startCluster();
  await cluster.deploy('odd', { kind: 'Pod', containers: [{ name: 'app', image: 'NOT AN IMAGE' }] });
  await monitor(cluster);
  await round(cluster);
  expect(listWaiting(cluster)).toEqual(['odd']);
});

it('neither adds nor ends an exception for a deleted workload, and prints how to end one', async () => {
  const { cluster, old, web } = await startScene();
  web.exec(...shell('date'));
  await cluster.untilQuiet();
  await web.delete();
  expect(await round(cluster)).toContain('shop/web (not found)');
  await old.delete();
  const output = await round(cluster);
  expect(listWaiting(cluster)).toEqual(['old']);
  for (const command of findCommands(output, 'policy protect')) await cluster.run(command);
  expect(exceptionsIn(cluster)).toEqual([]);
});

it('needs a new start after an adoption, which deletes the violations of the trial', async () => {
  const { cluster, old } = await startScene();
  await round(cluster);
  await cluster.run('protect cluster --deny /usr/bin/apt');
  await cluster.advance('2s');
  await old.rollOut();
  old.exec('/usr/bin/apt');
  await round(cluster, 'protect cluster --mode protect');
  await round(cluster);
  expect(old.exec('/usr/bin/apt')).toBe('reported');
});

it('is reported by admission as a loss if somebody writes its reason for a protected workload', async () => {
  const { cluster } = await startScene();
  await round(cluster);
  const exceptions = exceptionsIn(cluster).map((each) => ({
    ...each,
    workload: { kind: 'Deployment', name: 'web' },
  }));
  const warnings = await cluster.apply(toEdited(cluster, { exceptions }));
  expect(warnings.join()).toContain('lowers protection');
});

describe('nothing is written', () => {
  async function expectRefusal(
    cluster: MemoryCluster,
    line: string,
    message: string | RegExp,
  ): Promise<void> {
    const before = cluster.clusterPolicy('only-images')?.['spec'];
    await expect(cluster.run(line)).rejects.toThrow(message);
    expect(cluster.clusterPolicy('only-images')?.['spec']).toEqual(before);
  }

  it.each([
    ['protect cluster --ready-after 7d', 'requires --mode protect'],
    ['protect cluster --mode protect --ready-after soon', 'invalid duration'],
    ['protect cluster --mode protect --ready-after 1w', 'such as 90s, 1h30m or 7d'],
    [`${ROUND} -l stage=live`, 'with --selector or --convert first'],
    [`${ROUND} --deny /usr/bin/apt`, 'has not yet monitored the workloads under these rules'],
    [`${ROUND} --name other`, 'has not yet monitored the workloads under these rules'],
  ])('by "%s"', async (line, message) => {
    await expectRefusal((await startScene()).cluster, line, message);
  });

  it('with a trial', async () => {
    const { cluster } = await startScene();
    await round(cluster);
    await cluster.run('protect cluster --deny /usr/bin/apt');
    await expectRefusal(cluster, ROUND, 'has a trial');
  });

  it('if the policy changes after the preview', async () => {
    const { cluster } = await startScene();
    function answer(): string {
      const path = `/apis/${API_VERSION}/clusterworkloadpolicies/only-images`;
      cluster.api.put(path, toEdited(cluster, { mode: 'protect' }));
      return 'y';
    }
    await expect(cluster.run(ROUND, { answer })).rejects.toThrow('was changed after the preview');
    expect(exceptionsIn(cluster)).toEqual([]);
  });

  it.each(['pods', 'cronjobs', 'workloadpolicyproposals'])(
    'if the list of %s is forbidden',
    async (plural) => {
      const { cluster } = await startScene();
      cluster.api.intercept = (_, { path }, username) => {
        if (username === 'alice' && path.endsWith(`/${plural}`)) throw new ApiError(path, 403, {});
      };
      await expectRefusal(cluster, ROUND, `you may not list ${plural}`);
    },
  );

  it('beyond the limit of exceptions', async () => {
    const { cluster } = await startScene();
    for (let index = 0; index < 1_000; index++) {
      const template = { spec: { containers: [{ name: 'app', image: 'report:1' }] } };
      cluster.api.put(`/apis/batch/v1/namespaces/shop/cronjobs/report-${index}`, {
        spec: { jobTemplate: { spec: { template } } },
      });
    }
    await expectRefusal(cluster, ROUND, /would have 1001 exceptions.*among several cluster policies/s);
  });
});
