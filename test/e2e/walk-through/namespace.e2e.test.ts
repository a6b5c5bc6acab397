import { REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import { expect, it } from 'vitest';
import { narration } from '../../harness/runner/narration.ts';
import { APPLICATIONS } from '../../harness/images/application-clients.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { pageSections, playSection } from '../../harness/whole-cluster/page-player.ts';
import { STARTS, createPerson } from '../../harness/whole-cluster/kubectl-user.ts';
import { SHELL } from '../../harness/whole-cluster/workload.ts';

const POLICY = 'namespace-default';
const WITHIN = { timeout: 120_000, interval: 1_000 };
/** The last section uninstalls the product. */
const QUICK_START = (await pageSections('start/quick-start.md')).slice(0, -1);
const started = useCluster('other');
const shop = () => createPerson(started().cluster, 'shop');

function pod(name: string, container: object, volumes: readonly object[] = []): string {
  const spec = { terminationGracePeriodSeconds: 0, containers: [{ name, ...container }], volumes };
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { test: 'namespace' } },
    spec,
  });
}

it.each(QUICK_START)('quick start: $title', async (section) => {
  await playSection(
    started().cluster,
    section,
    narration(() => undefined),
  );
});

it('starts ordinary applications and a probe from a ConfigMap, also where a policy is required', async () => {
  await shop().kubectl(`label namespace shop ${REQUIRE_POLICY_LABEL}=deny`);
  await shop().kubectl('create configmap health --from-literal=ready.sh=#!/bin/sh');
  const tools = {
    image: TOOLBOX_IMAGE,
    command: ['/bin/busybox', 'httpd', '-f', '-p', '127.0.0.1:8099', '-h', '/opt/test'],
    readinessProbe: { exec: { command: ['/health/ready.sh'] }, timeoutSeconds: 60 },
    volumeMounts: [{ name: 'health', mountPath: '/health' }],
  };
  await shop().kubectl(
    'create -f -',
    pod('tools', tools, [{ name: 'health', configMap: { name: 'health', defaultMode: 0o755 } }]),
  );
  expect(await shop().plugin('protect-namespace shop')).toContain('/health/**');
  for (const { name, image, port } of APPLICATIONS)
    await shop().kubectl('create -f -', pod(name, { image, readinessProbe: { tcpSocket: { port } } }));
  await shop().kubectl(`wait pod -l test=namespace --for condition=Ready ${STARTS}`);
  expect(await shop().plugin('status --pods')).toMatch(/tools .*namespace-default/);
});

it('denies a downloaded program, and reports nothing of the applications', async () => {
  const download =
    '/bin/busybox wget -q -O /tmp/miner http://127.0.0.1:8099/marker && chmod +x /tmp/miner && /tmp/miner';
  expect((await shop().exec('tools', SHELL, '-c', download)).text).toMatch(/miner: operation not permitted/i);
  const violations = await shop().until('workloadpolicy', POLICY, (policy) => {
    const records = statusOf(policy).violations.filter(({ podName }) => !podName.startsWith('web-'));
    return records.some(({ executablePath }) => executablePath === '/tmp/miner') ? records : undefined;
  });
  expect(violations).toMatchObject([
    { podName: 'tools', action: 'protect', reason: 'Changed', fileState: 'Created' },
  ]);
});

it('guards the default against deletion, and releases the pods with unprotect-namespace', async () => {
  expect(await shop().refusal(`delete workloadpolicy ${POLICY}`)).toContain('unprotect-namespace');
  await shop().plugin('unprotect-namespace shop');
  expect(await shop().get('workloadpolicy', POLICY)).toBeUndefined();
  await expect
    .poll(async () => (await shop().exec('tools', '/tmp/miner')).text, WITHIN)
    .toContain('marker: ran');
});
