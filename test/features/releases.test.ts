// A team releases a service into a protected cluster whose policy is in git: through staging, through an opening, and
// unprepared. That cluster policy denies shells, so its administrator must allow the service's shell commands.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findBlockedWorkload } from '@runtime-enforcer/kubectl-plugin/advice/unprepared-release';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createStoredDefault } from '@runtime-enforcer/kubectl-plugin/testing/namespace-default';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { policyOf } from '../../kubectl-plugin/src/cluster/objects.ts';
import { groupViolations } from '../../kubectl-plugin/src/ui/server/violation-groups.ts';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { documentBlocks } from '../harness/checks/document-blocks.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';
import { adviseNow } from '../../kubectl-plugin/src/advice/present-advice.ts';

const SHELL = '/usr/bin/dash';
const OPEN =
  'policy monitor only-images --workload deploy/orders -n shop --for 2h --reason "release 1.0" --wait';
const RECORD =
  "policy set only-images '*' violationArguments=Record --workload deploy/orders -n shop --for 2h --wait";
const GRANT = 'policy allow only-images ns/shop --from-violations';
const CLOSE = 'policy monitor only-images --workload deploy/orders -n shop --for 0 --wait';
const STAGING = {
  namespace: 'shop-staging',
  mode: 'monitor',
  executables: { violationArguments: 'Record' },
  reason: 'staging',
};
const EXPLAIN = `explain deploy/orders ${SHELL}`;
const WAY = 'An attack can look the same';

function readGuide(name: string): string {
  return readFileSync(join(REPOSITORY, 'docs/guides', name), 'utf8');
}

function commandsIn(text: string): string[] {
  return text.match(/(?<=kubectl runtime-enforcer ).*/g) ?? [];
}

function exceptionsIn(page: string): object[] {
  return parse(documentBlocks(page).find(({ language }) => language === 'yaml')?.text ?? '') as object[];
}

function toPolicy(exceptions: readonly object[] = []): KubeObject {
  const spec = {
    mode: 'protect',
    executables: { imageFiles: 'All', drift: 'Deny', shells: 'Deny' },
    exceptions,
  };
  const annotations = { 'argocd.argoproj.io/tracking-id': 'policies' };
  return {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'only-images', annotations },
    spec,
  };
}

/** The exceptions of the file that a grant asks to commit. */
function exceptionsToCommit(printed: string): object[] {
  expect(printed).toMatch(/^spec:/m);
  const [spec = ''] = /^spec:\n(?: .*\n)+/m.exec(printed) ?? [];
  return (parse(spec) as { spec: { exceptions: object[] } }).spec.exceptions;
}

async function sync(cluster: MemoryCluster, exceptions?: readonly object[]): Promise<void> {
  await cluster.apply(toPolicy(exceptions));
  await cluster.untilQuiet();
}

async function startProtected(exceptions?: readonly object[]): Promise<MemoryCluster> {
  const cluster = await startCluster();
  await sync(cluster, exceptions);
  return cluster;
}

function shell(place: Pick<MemoryWorkload, 'exec'>, text: string): string {
  return place.exec(SHELL, { command: ['sh', '-c', text] });
}

/** Starts the service and sends requests. Returns false at the first denial, which ends the process. */
function serve(orders: MemoryWorkload, items = ['tea', 'rice', 'salt', 'milk']): boolean {
  const texts = [
    'mkdir -p /tmp/orders',
    'ls /app > /tmp/orders/files',
    ...items.map((item) => `echo Ordered ${item}`),
  ];
  return texts.every((text) => shell(orders, text) !== 'denied');
}

async function expectProtectedService(cluster: MemoryCluster, orders: MemoryWorkload): Promise<void> {
  await orders.rollOut();
  expect(serve(orders, ['bread'])).toBe(true);
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toEqual([]);
  expect(shell(orders, 'echo Ordered bread;id')).toBe('denied');
}

describe('a prepared release', () => {
  it('runs with the pull request of the page for developers', async () => {
    const cluster = await startProtected(exceptionsIn(readGuide('for-developers.md')));
    await expectProtectedService(cluster, await cluster.deploy('orders'));
  });

  it('gets its entries from a staging namespace with another name', async () => {
    const cluster = await startProtected([STAGING]);
    expect(serve(await cluster.deploy('orders', { namespace: 'shop-staging' }))).toBe(true);
    await cluster.untilQuiet();
    const granted = exceptionsToCommit(
      await cluster.run(GRANT.replace('shop', 'shop-staging'), { answer: 'y' }),
    );
    await sync(cluster, [...granted, { ...granted.at(-1), namespace: 'shop' }]);
    await expectProtectedService(cluster, await cluster.deploy('orders'));
    expect(serve(await cluster.deploy('other'))).toBe(false);
  });

  it('gets its entries from a staging cluster', async () => {
    const staging = await startProtected();
    await staging.run('unprotect cluster --mode monitor');
    await staging.run("policy set only-images '*' violationArguments=Record -A --wait");
    expect(serve(await staging.deploy('orders'))).toBe(true);
    await staging.untilQuiet();
    const granted = exceptionsToCommit(await staging.run(GRANT, { answer: 'y' }));
    await staging.stop();
    const production = await startProtected(granted);
    await expectProtectedService(production, await production.deploy('orders'));
  });

  it('gets its entries from an opening, although a sync takes the grant back', async () => {
    const cluster = await startProtected();
    for (const command of [OPEN, RECORD]) await cluster.run(command);
    await sync(cluster);
    const orders = await cluster.deploy('orders');
    expect(serve(orders)).toBe(true);
    await cluster.untilQuiet();
    expect(await cluster.alerts()).toMatchObject([{ mode: 'monitor' }]);
    const printed = await cluster.run(GRANT, { answer: 'y' });
    expect(printed).not.toContain('policy ack');
    await cluster.untilQuiet();
    await sync(cluster);
    expect(shell(orders, 'echo Ordered tea')).toBe('reported');
    await sync(cluster, exceptionsToCommit(printed));
    await cluster.run(CLOSE);
    await expectProtectedService(cluster, orders);
  });

  it('gets its entries after the opening has ended, and again after a sync', async () => {
    const cluster = await startProtected();
    for (const command of [OPEN, RECORD]) await cluster.run(command);
    const orders = await cluster.deploy('orders');
    serve(orders);
    await cluster.untilQuiet();
    await cluster.run(CLOSE);
    expect(await cluster.run(GRANT, { answer: 'y' })).toContain('Left out');
    await cluster.run(OPEN);
    const printed = await cluster.run(GRANT, { answer: 'y' });
    await cluster.untilQuiet();
    await sync(cluster);
    await cluster.run(commandsIn(printed).find((each) => each.startsWith('policy set')) ?? '');
    await cluster.run(CLOSE);
    await expectProtectedService(cluster, orders);
  });

  it.each<[string, (orders: MemoryWorkload) => string]>([
    ['a dropped program', (orders) => orders.exec('/tmp/miner', { fileState: 'Created' })],
    [
      'a dropped library',
      (orders) => orders.exec('/tmp/a.so', { fileState: 'Created', loadedAs: 'Library' }),
    ],
    ['a second command', (orders) => shell(orders, 'echo Ordered tea;id')],
    ['a substitution', (orders) => shell(orders, 'echo Ordered $(id)')],
  ])('gives no entry to %s of an intruder during the opening', async (_name, intrude) => {
    const cluster = await startProtected();
    for (const command of [OPEN, RECORD]) await cluster.run(command);
    const orders = await cluster.deploy('orders');
    serve(orders);
    expect(intrude(orders)).toBe('reported');
    await cluster.untilQuiet();
    expect(await cluster.run(GRANT, { answer: 'y' })).toMatch(/Left out, because|left out 1 other violation/);
    await cluster.run(CLOSE);
    expect(intrude(orders)).toBe('denied');
  });
});

describe('policy monitor --for', () => {
  it('opens only that workload, is extended with its reason, and ends', async () => {
    const cluster = await startProtected();
    const printed = await cluster.run(OPEN);
    expect(printed).toContain('No pod belongs to the workload deployment/orders');
    await cluster.run(commandsIn(printed)[0] ?? '');
    const orders = await cluster.deploy('orders');
    expect(serve(await cluster.deploy('other'))).toBe(false);
    const again = 'policy monitor only-images --workload deploy/orders --wait --for';
    expect(await cluster.run(`${again} 1h`)).not.toMatch(/No pod|To record|warning/);
    expect(await cluster.run(`${again} 4h`)).toContain('To record');
    expect((await cluster.run('policy exceptions')).match(/release 1\.0/g)).toHaveLength(1);
    await cluster.skip('3h');
    expect(serve(orders)).toBe(true);
    await cluster.skip('61m');
    expect(serve(orders)).toBe(false);
  });

  it.each([OPEN, 'doctor', 'unprotect namespace shop --for 0'])(
    'closes an absent workload as printed by %s',
    async (line) => {
      const cluster = await startProtected();
      await cluster.run(OPEN);
      const { stdout, stderr } = await cluster.tryRun(line);
      const closing = commandsIn(stdout + stderr).find((each) => each.endsWith('--for 0'));
      expect(await cluster.run(`${closing} --wait`)).toContain('Ended the temporary monitor mode');
      expect(await cluster.run(CLOSE)).toContain('no temporary monitor mode is active there.');
      expect(serve(await cluster.deploy('orders'))).toBe(false);
    },
  );

  it('closes the opening of a deleted namespace as doctor prints', async () => {
    const cluster = await startProtected();
    await cluster.run(OPEN);
    await cluster.deleteNamespace('shop');
    await cluster.untilQuiet();
    await expect(cluster.run(OPEN)).rejects.toThrow('does not apply');
    const { stdout } = await cluster.tryRun('doctor');
    const closing = commandsIn(stdout).find((each) => each.endsWith('--for 0'));
    expect(await cluster.run(`${closing} --wait`)).toContain('Ended the temporary monitor mode');
    await expect(cluster.run(CLOSE)).rejects.toThrow('does not apply');
    cluster.createNamespace('shop');
    await cluster.untilQuiet();
    expect(serve(await cluster.deploy('orders'))).toBe(false);
  });

  it('names another policy that still denies, with the command that opens it', async () => {
    const cluster = await startProtected();
    await cluster.run('protect namespace shop --restrict --mode protect --yes');
    const printed = await cluster.run(OPEN);
    const orders = await cluster.deploy('orders');
    expect(serve(orders)).toBe(false);
    expect(await cluster.run(`${commandsIn(printed)[0]} --wait`)).not.toContain('still denies');
    expect(serve(orders)).toBe(true);
  });

  it("names the namespace's default policy if it still denies programs in a pod of the workload", async () => {
    const cluster = await startCluster();
    await cluster.deploy('orders');
    await cluster.apply(createStoredDefault('protect'));
    await cluster.untilQuiet();
    await cluster.run('protect cluster --mode protect --yes');
    expect(await cluster.run(OPEN)).toContain('policy namespace-default still denies programs');
  });

  it('writes nothing for bad input or a dry run', async () => {
    const cluster = await startProtected();
    const before = cluster.clusterPolicy('only-images');
    const monitor = 'policy monitor only-images';
    for (const [line, error] of [
      [`${monitor} --for 1h --reason a`, '--for requires --workload'],
      [`${monitor} --workload deploy/orders --for 1h`, '--for requires --reason'],
      [`${monitor} --workload deploy/orders --reason a`, '--reason requires --for'],
      [`${monitor} --workload deploy/orders --for soon --reason a`, '--for'],
      [`${OPEN} --container app`, 'switches a whole workload to monitor mode'],
      [`${OPEN} --image shop/orders`, 'switches a whole workload to monitor mode'],
      [OPEN.replace('shop', 'absent'), 'does not apply in namespace "absent"'],
      ['unprotect deploy/orders --for 1h --reason a --yes', 'not found'],
    ] as const)
      await expect(cluster.run(line)).rejects.toThrow(new RegExp(`\\n.*${error}`));
    expect(await cluster.run(`${OPEN} --dry-run`)).toContain('Would switch');
    expect(cluster.clusterPolicy('only-images')).toEqual(before);
  });
});

describe('an unprepared release', () => {
  async function passDay(cluster: MemoryCluster): Promise<void> {
    await cluster.skip('1d');
    await cluster.advance('90s');
  }

  /** The shells that were not recorded may have been attacks, so their acknowledgement must not be ready to paste. */
  async function acknowledgeAsQuoted(cluster: MemoryCluster, printed: string): Promise<void> {
    expect(commandsIn(printed).join()).not.toContain('policy ack');
    const [, command = ''] = /may have been attacks.*"(policy ack .*)"/.exec(printed) ?? expect.fail(printed);
    await cluster.run(command, { answer: 'checked in the logs' });
  }

  it.each([EXPLAIN, 'violations --workload orders'])(
    'is repaired as %s prints, and so is the next version',
    async (line) => {
      const cluster = await startProtected();
      const orders = await cluster.deploy('orders');
      for (const runs of [() => serve(orders), () => shell(orders, 'uptime') !== 'denied']) {
        await orders.rollOut();
        expect(runs()).toBe(false);
        await cluster.untilQuiet();
        const [first, second = ''] = (await cluster.tryRun(line)).stderr.split(WAY);
        expect(first).toContain('If the workload needs it:');
        expect(line === EXPLAIN ? second : first).toContain('If this is an attack:');
        // A recording in protect mode would spoil the steps that follow.
        expect(first).not.toContain('violationArguments=Record');
        expect(second).toMatch(/denies nothing[^]*kubectl rollout restart deployment\/orders -n shop/);
        const [open = '', record = '', grant = '', close = ''] = commandsIn(second);
        await cluster.run(open);
        // The kubelet can restart the container between the two commands.
        expect(runs()).toBe(true);
        await cluster.run(record);
        await orders.rollOut();
        expect(runs()).toBe(true);
        await cluster.untilQuiet();
        const printed = await cluster.run(grant, { answer: 'y' });
        await sync(cluster, exceptionsToCommit(printed));
        await cluster.run(close);
        expect(await cluster.alerts()).not.toEqual([]);
        await acknowledgeAsQuoted(cluster, printed);
        expect(runs()).toBe(true);
        await cluster.untilQuiet();
        expect(await cluster.alerts()).toEqual([]);
        await passDay(cluster);
      }
      await expectProtectedService(cluster, orders);
    },
  );

  it.each([EXPLAIN, 'violations --workload orders'])(
    'warns in %s of a restart that stops all pods',
    async (line) => {
      const cluster = await startProtected();
      serve(await cluster.deploy('orders', { replicas: 2, spec: { strategy: { type: 'Recreate' } } }));
      serve(await cluster.deploy('rolling', { replicas: 2 }));
      await cluster.untilQuiet();
      expect((await cluster.tryRun(line)).stderr).toMatch(
        /all pods stop during the rollout.*accept that outage:\n +kubectl rollout restart deployment\/orders -n shop/,
      );
      expect((await cluster.tryRun('violations --workload rolling')).stderr).toMatch(
        /each of its tasks\.\n +kubectl rollout restart deployment\/rolling -n shop/,
      );
    },
  );

  it('prints the acknowledgement after a single grant too, except beside an intruder', async () => {
    const cluster = await startProtected();
    const [orders, other] = [await cluster.deploy('orders'), await cluster.deploy('other')];
    for (const each of [orders, other]) shell(each, 'uptime');
    other.exec('/tmp/miner', { fileState: 'Created' });
    await cluster.untilQuiet();
    const grant = 'policy set only-images app allowedShellCommands+=uptime --workload';
    expect(await cluster.run(`${grant} deploy/other`)).not.toContain('policy ack');
    await acknowledgeAsQuoted(cluster, await cluster.run(`${grant} deploy/orders`));
    await cluster.untilQuiet();
    expect(await cluster.alerts()).toMatchObject([{ workload: 'other' }, { workload: 'other' }]);
    expect(await cluster.run(`${grant} deploy/orders --for 0`)).not.toContain('policy ack');
  });

  it('leads from the browser page to explain', async () => {
    const cluster = await startProtected();
    serve(await cluster.deploy('orders'));
    await cluster.untilQuiet();
    const [group] = groupViolations([policyOf(cluster.policy('cluster-policy') ?? expect.fail())]);
    const [command = ''] = commandsIn(group?.branches[0]?.advice.at(-1)?.commands?.[0] ?? '');
    expect((await cluster.tryRun(command)).stderr).toContain(WAY);
  });

  it('gets an opening for a CronJob only if its run has a new image', async () => {
    const cluster = await startProtected();
    const updated = await cluster.deploy('updated', { kind: 'CronJob' });
    const cronJobs = [updated, await cluster.deploy('unchanged', { kind: 'CronJob' })];
    await passDay(cluster);
    for (const each of cronJobs) await (await each.trigger()).finish();
    await cluster.advance('2s');
    const template = { spec: { containers: [{ name: 'app', image: 'shop/updated:next' }] } };
    await cluster.request({
      method: 'PATCH',
      path: '/apis/batch/v1/namespaces/shop/cronjobs/updated',
      patchType: 'application/merge-patch+json',
      body: { spec: { jobTemplate: { spec: { template } } } },
    });
    for (const each of cronJobs) {
      const pod = await each.trigger();
      shell(pod, 'uptime');
      await pod.finish('Failed');
      await cluster.untilQuiet();
      const { stderr } = await cluster.tryRun(`explain cronjob/${each.name} ${SHELL}`);
      expect(stderr).toContain('If the workload needs it');
      expect(stderr.includes(WAY)).toBe(each === updated);
    }
  });

  it('gets an opening for the busybox of a StatefulSet, beside an intruder in another workload', async () => {
    const cluster = await startProtected();
    const orders = await cluster.deploy('orders', { kind: 'StatefulSet' });
    orders.exec('/bin/busybox', { command: ['/bin/sh', '-c', 'uptime'] });
    (await cluster.deploy('other')).exec('/tmp/miner', { fileState: 'Created' });
    await cluster.untilQuiet();
    expect((await cluster.tryRun('explain sts/orders /bin/busybox')).stderr).toContain(WAY);
  });

  // The kernel in memory has no files outside the container.
  it('takes a file from outside the container for a sign, unless a session has tried it', async () => {
    const cluster = await startProtected();
    serve(await cluster.deploy('orders'));
    await cluster.untilQuiet();
    const stored = policyOf(cluster.policy('cluster-policy') ?? expect.fail());
    const status = stored.status ?? expect.fail();
    const denial = status.violations[0] ?? expect.fail();
    const isOfferedBeside = (facts: Partial<typeof denial>): boolean => {
      const violations = [denial, { ...denial, id: 1, executablePath: '/usr/bin/id', ...facts }];
      const policy = { ...stored, status: { ...status, violations } };
      return adviseNow(policy, [policy], [denial]).some((step) => findBlockedWorkload(step) !== undefined);
    };
    for (const reason of ['ForeignMount', 'OtherMountNamespace'] as const) {
      expect(isOfferedBeside({ reason })).toBe(false);
      expect(isOfferedBeside({ reason, origin: 'exec', matchedUsers: ['alice'] })).toBe(true);
    }
  });

  async function denyOldRevision(cluster: MemoryCluster, orders: MemoryWorkload): Promise<void> {
    await passDay(cluster);
    serve(orders);
    await cluster.untilQuiet();
  }

  it.each<[string, (cluster: MemoryCluster, orders: MemoryWorkload) => unknown]>([
    ['the revision is old', passDay],
    [
      'only the pod and another workload are new',
      async (cluster, orders) => {
        await passDay(cluster);
        orders.pod.delete();
        await cluster.deploy('other');
        await cluster.untilQuiet();
      },
    ],
    [
      'the denials are older than the revision',
      async (cluster, orders) => {
        await denyOldRevision(cluster, orders);
        await orders.rollOut();
      },
    ],
    [
      'those denials are acknowledged',
      async (cluster, orders) => {
        await denyOldRevision(cluster, orders);
        await cluster.run('policy ack --all --reason seen --yes --wait');
        await orders.rollOut();
      },
    ],
    [
      'the pod is older than the revision',
      async (cluster) => {
        await passDay(cluster);
        const ownerReferences = [
          {
            apiVersion: 'apps/v1',
            kind: 'Deployment',
            name: 'orders',
            uid: cluster.api.get('/apis/apps/v1/namespaces/shop/deployments/orders')?.metadata.uid,
          },
        ];
        const body = {
          apiVersion: 'apps/v1',
          kind: 'ControllerRevision',
          metadata: { name: 'next', ownerReferences },
        };
        await cluster.request({
          method: 'POST',
          path: '/apis/apps/v1/namespaces/shop/controllerrevisions',
          body,
        });
      },
    ],
    [
      'the workload has a dropped program',
      (_cluster, orders) => orders.exec('/tmp/miner', { fileState: 'Created' }),
    ],
    [
      'the workload has a dropped library',
      (_cluster, orders) => orders.exec('/tmp/a.so', { fileState: 'Created', loadedAs: 'Library' }),
    ],
    [
      'the workload has tried a denied program',
      async (cluster, orders) => {
        await sync(cluster, [
          { namespace: 'shop', executables: { denied: ['/usr/bin/nc'] }, reason: 'unused' },
        ]);
        expect(orders.exec('/usr/bin/nc')).toBe('denied');
      },
    ],
    [
      'an earlier recording has an addition',
      async (cluster, orders) => {
        await cluster.run(RECORD);
        for (const text of ['echo Ordered tea', 'echo Ordered tea;id']) shell(orders, text);
        await cluster.untilQuiet();
        await cluster.run(RECORD.replace('2h', '0'));
      },
    ],
    ['the command is recorded', (cluster) => cluster.run(RECORD)],
    [
      'the workload is open already',
      async (cluster, orders) => {
        serve(orders);
        await cluster.run(OPEN);
      },
    ],
    [
      'another policy denies too',
      (cluster) => cluster.run('protect namespace shop --restrict --mode protect --yes'),
    ],
  ])('gets no opening if %s', async (_name, prepare) => {
    const cluster = await startProtected();
    const orders = await cluster.deploy('orders');
    await prepare(cluster, orders);
    serve(orders);
    await cluster.untilQuiet();
    for (const line of [EXPLAIN, 'violations --workload orders']) {
      const { stderr } = await cluster.tryRun(line);
      expect(stderr).toContain('If the workload needs it');
      expect(stderr).not.toContain('policy monitor');
    }
  });

  it('gets no opening from a list of several workloads, or for a given command', async () => {
    const cluster = await startProtected();
    for (const name of ['orders', 'other']) serve(await cluster.deploy(name));
    await cluster.untilQuiet();
    expect((await cluster.tryRun(EXPLAIN)).stderr).toContain(WAY);
    for (const line of ['violations', `${EXPLAIN} -- sh -c uptime`])
      expect((await cluster.tryRun(line)).stderr).not.toContain(WAY);
  });
});
