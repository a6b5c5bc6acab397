// The warning about denials, for the sources and the changes that the drawn clusters of agreement.test.ts do not pin down.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { runAction } from '../../../kubectl-plugin/src/ui/server/run-action.ts';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';

const WILL_DENY = 'protect mode will deny the following';
const CANNOT_START = 'its container could never start again';

it.each(['protect namespace shop --mode protect', 'policy protect only-images'])(
  '"%s" names a program on a volume that only learning has seen, until it is allowed',
  async (line) => {
    const cluster = await startCluster({ learning: true });
    const web = await cluster.deploy('web');
    web.exec('/data/tool', { fileState: 'Volume' });
    await cluster.untilQuiet();
    await cluster.run('protect namespace shop');
    expect(await cluster.run(`${line} --dry-run`)).toContain(
      '  In Deployment shop/web (container app):\n    /data/tool, as learning has seen\n',
    );
    await cluster.run('policy allow only-images app /data/tool --workload deploy/web --wait');
    expect(await cluster.run(line)).not.toContain(WILL_DENY);
  },
);

it("does not doubt the violation of an allow-list if the namespace's policy has monitored the same exec", async () => {
  const cluster = await startCluster();
  const spec = { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'web' }, spec });
  const web = await cluster.deploy('web', { policy: 'web' });
  web.exec('/usr/bin/early');
  await cluster.untilQuiet();
  await cluster.run('protect namespace shop');
  await cluster.untilQuiet();
  web.exec('/usr/bin/curl');
  web.exec('/data/tool', { fileState: 'Volume' });
  await cluster.untilQuiet();
  const preview = await cluster.run('protect namespace shop --mode protect --dry-run');
  expect(preview).toMatch(/protect mode will deny the following.*\n.*\n +\/data\/tool, seen once/);
  expect(preview).not.toContain('/usr/bin/curl');
  expect(preview).toMatch(/it is not known whether.*\n.*\n +\/usr\/bin\/early/);
});

it.each(['policy protect web', 'protect deploy/web --mode protect'])(
  '"%s" says if the shell commands of a workload vary too much for a rule',
  async (line) => {
    const cluster = await startCluster();
    const executables = { imageFiles: 'All', shells: 'Deny', violationArguments: 'Record' };
    const spec = { mode: 'monitor', rulesByContainer: { app: { executables } } };
    await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'web' }, spec });
    const web = await cluster.deploy('web', { policy: 'web' });
    async function previewAfter(...commands: string[]): Promise<string> {
      for (const command of commands) web.exec('/usr/bin/dash', { command: ['sh', '-c', command] });
      await cluster.untilQuiet();
      await cluster.run('policy ack web --all --reason seen --wait');
      return await cluster.run(`${line} --dry-run`);
    }
    const fixed = await previewAfter('df -k');
    expect(fixed).toContain(WILL_DENY);
    expect(fixed).not.toContain('vary');
    expect(await previewAfter(`perl -e 'print "ann"'`, `perl -e 'print "bob"'`)).toContain(
      'Deployment shop/web: these shell commands vary, and no rule can allow them safely',
    );
  },
);

describe('the removal of a path from an allow-list in protect mode', () => {
  async function warnOfRemoval(cluster: MemoryCluster, name: string, executable: string): Promise<string[]> {
    const target = { client: cluster.api.client, signal: new AbortController().signal };
    const entry = { namespace: 'shop', name, container: 'app', list: 'allowed', executable } as const;
    const page = await cluster.finish(
      runAction(target, { kind: 'removeEntry', ...entry }, { kind: 'preview' }),
    );
    return [
      [...page.warnings.flat(), ...page.error].join('\n'),
      await cluster.run(`policy deny ${name} app ${executable} --dry-run`),
    ];
  }

  it('is refused for an entrypoint that learning has seen, and for no other program', async () => {
    const cluster = await startCluster({ learning: true });
    const web = await cluster.deploy('web');
    web.exec('/usr/bin/curl');
    await cluster.untilQuiet();
    await cluster.run('promote deploy-web --mode protect');
    await cluster.run('bind deploy/web deploy-web --yes --wait');
    for (const text of await warnOfRemoval(cluster, 'deploy-web', '/app/server'))
      expect(text).toContain(`${CANNOT_START}: /app/server (container app of Deployment shop/web)`);
    for (const text of await warnOfRemoval(cluster, 'deploy-web', '/usr/bin/curl'))
      expect(text).not.toContain(CANNOT_START);

    await cluster.run('policy deny deploy-web app /app/server --wait --enforce-entrypoints shop');
    await web.rollOut();
    expect(web.pods.every(({ isRunning }) => isRunning)).toBe(false);
  });

  it("is refused for the pod spec's command, unless the policy is in monitor mode or a pattern allows it", async () => {
    const cluster = await startCluster();
    const executables = { allowed: ['/opt/start', '/usr/bin/curl'] };
    const spec = { mode: 'protect', rulesByContainer: { app: { executables } } };
    await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'db' }, spec });
    await cluster.deploy('db', {
      policy: 'db',
      containers: [{ name: 'app', image: 'db:1', command: ['/opt/start'] }],
    });
    for (const text of await warnOfRemoval(cluster, 'db', '/opt/start')) expect(text).toContain(CANNOT_START);
    for (const line of [
      'policy monitor db',
      'policy set db app allowedPatterns+=/opt/**',
      'policy protect db',
    ]) {
      await cluster.run(line);
      for (const text of await warnOfRemoval(cluster, 'db', '/opt/start'))
        expect(text).not.toContain(CANNOT_START);
    }
  });
});
