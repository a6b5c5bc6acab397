// A pod's start shows that a workload can run under a policy only if the policy had its present rules at that time.
import { API_VERSION, EVIDENCE_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';

const WARNING = '1 workload has not started under these rules';
const RULES = { allowed: ['/app/server', '/usr/bin/id'] };

async function sync(cluster: MemoryCluster, executables: object, spec = {}, annotations = {}): Promise<void> {
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', annotations },
    spec: { mode: 'monitor', rulesByContainer: { app: { executables } }, ...spec },
  });
  await cluster.untilQuiet();
}

async function startScene() {
  const cluster = await startCluster();
  await sync(cluster, RULES);
  const web = await cluster.deploy('web', { policy: 'web' });
  await cluster.untilQuiet();
  return { cluster, web, preview: () => cluster.run('protect deploy/web --mode protect --dry-run') };
}

it.each([
  ['adds a rule', { ...RULES, shells: 'Deny' }],
  ['removes a path', { allowed: ['/app/server'] }],
])('counts only the pods that start after git %s', async (_, stricter) => {
  const { cluster, web, preview } = await startScene();
  await sync(cluster, stricter);
  expect(await preview()).toContain(WARNING);

  await cluster.controller.restart();
  await cluster.untilQuiet();
  expect(await preview()).toContain(WARNING);

  await web.rollOut();
  await cluster.untilQuiet();
  expect(await preview()).not.toContain(WARNING);
});

it('notices a rule that was added while no controller ran', async () => {
  const { cluster, preview } = await startScene();
  cluster.api.webhooks = [];
  await cluster.controller.stop();
  await sync(cluster, { ...RULES, shells: 'Deny' });
  await cluster.controller.start();
  await cluster.untilQuiet();
  expect(await preview()).toContain(WARNING);
});

it.each([
  ['mode', { mode: 'protect' }],
  ['exceptions', { exceptions: [{ container: 'app', executables: { allowed: ['/usr/bin/env'] } }] }],
])('keeps counting a start if only the %s changed while no controller ran', async (_, spec) => {
  const { cluster, preview } = await startScene();
  cluster.api.webhooks = [];
  await cluster.controller.stop();
  await sync(cluster, RULES, spec);
  await cluster.controller.start();
  await cluster.untilQuiet();
  await sync(cluster, RULES, { ...spec, mode: 'monitor' });
  expect(await preview()).not.toContain(WARNING);
});

it('notices a rule that the plugin adds', async () => {
  const { cluster, preview } = await startScene();
  await cluster.run('policy set web app shells=Deny');
  await cluster.untilQuiet();
  expect(await preview()).toContain(WARNING);
});

it('keeps counting a start after edits that make nothing stricter, and after a new leader', async () => {
  const { cluster, preview } = await startScene();
  const exceptions = [{ container: 'app', executables: { allowed: ['/usr/bin/env'] } }];
  await sync(cluster, RULES);
  await sync(cluster, RULES, { mode: 'protect' });
  await sync(cluster, RULES);
  await sync(cluster, RULES, { exceptions });
  await sync(cluster, { allowed: [...RULES.allowed, '/usr/bin/du'] }, { exceptions });
  await cluster.run('policy allow web app /usr/bin/gdb --for 1m --reason debugging');
  await cluster.advance('90s');
  await cluster.controller.restart();
  await cluster.untilQuiet();
  expect(await preview()).not.toContain(WARNING);
});

it.each([
  ['protect mode', ['protect cluster']],
  ['an adoption', ['protect cluster --mode protect', 'protect cluster --deny /usr/bin/wget']],
])('does not count a start from before further rules of a cluster policy for %s', async (_, lines) => {
  const cluster = await startCluster();
  const preview = () => cluster.run('protect cluster --mode protect --dry-run');
  for (const line of lines) await cluster.run(line);
  await cluster.untilQuiet();
  await cluster.deploy('web');
  await cluster.untilQuiet();
  expect(await preview()).not.toContain('started before');
  await cluster.run('protect cluster --deny /usr/bin/apt');
  await cluster.untilQuiet();
  expect(await preview()).toContain('Deployment shop/web: its pods started before the current rules applied');
});

it('reads the time that an earlier plugin has stored in an annotation', async () => {
  const { cluster, preview } = await startScene();
  await sync(cluster, RULES, {}, { [`${EVIDENCE_ANNOTATION}-since`]: new Date().toISOString() });
  expect(await preview()).toContain(WARNING);
});
