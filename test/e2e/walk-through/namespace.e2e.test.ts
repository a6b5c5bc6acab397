import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  MODE_LABEL,
  POLICY_LABEL,
  PRODUCT,
  PRODUCT_LABEL,
  REQUIRE_POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import { createStoredDefault } from '@runtime-enforcer/kubectl-plugin/testing/namespace-default';
import { describe, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { narration } from '../../harness/runner/narration.ts';
import { APPLICATIONS } from '../../harness/images/application-clients.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { playSection, quickStartSections } from '../../harness/whole-cluster/page-player.ts';
import { STARTS, STARTS_MS, createKubectlUser } from '../../harness/whole-cluster/kubectl-user.ts';
import { SHELL, SLEEP } from '../../harness/whole-cluster/workload.ts';

const POLICY = 'namespace-default';
const COPY = '/tmp/id';
const RUN_COPY = `/usr/bin/cp /usr/bin/id ${COPY} && ${COPY}; echo exit code $?`;
/** How a shell reports an exec that failed with EPERM. */
const DENIED = 'exit code 126';
const TENANT_RESOURCES = 'pods,pods/ephemeralcontainers,configmaps,workloadpolicies';
const WITHIN = { timeout: 120_000, interval: 1_000 };
/** The last section uninstalls the product. */
const QUICK_START = (await quickStartSections()).slice(0, -1);
const started = useCluster('other');
const shop = () => createKubectlUser(started().cluster, 'shop');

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

describe('under the cluster policy of the quick start', () => {
  const team = () => createKubectlUser(started().cluster, 'team');
  /** The tenant has every right in the namespace. kubectl takes flags only before `--`. */
  const asTenant = (args: string) => args.replace(' ', ' --as tenant ');
  const logOf = async (target: string) =>
    await eventually(
      `${target} has tried the copy`,
      async () => {
        const { stdout } = await started().cluster.user.kubectl(['logs', '-n', 'team', ...target.split(' ')]);
        return stdout.includes('exit code') ? stdout : undefined;
      },
      STARTS_MS,
    );

  it('covers a Job that is applied together with its namespace, from its first exec', async () => {
    const containers = [{ name: 'first', image: TOOLBOX_IMAGE, command: [SHELL, '-c', RUN_COPY] }];
    const objects = [
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } },
      {
        apiVersion: 'batch/v1',
        kind: 'Job',
        metadata: { name: 'first' },
        spec: { template: { spec: { restartPolicy: 'Never', containers } } },
      },
    ];
    await team().kubectl('apply -f -', objects.map((object) => JSON.stringify(object)).join('\n'));
    expect(await logOf('job/first')).toContain(DENIED);
    expect(await team().kubectl('get events')).not.toContain('ContainerBoundLate');
  });

  it('lets no tenant weaken it: by a policy, the mode label, a container name or a debug container', async () => {
    await team().kubectl(`create role all --verb=* --resource=${TENANT_RESOURCES}`);
    await team().kubectl('create rolebinding tenant --role=all --user=tenant');
    const anything = { executables: { allowed: [COPY], allowedPatterns: ['/bin/*', '/usr/bin/*'] } };
    const policies = {
      weak: {
        mode: 'monitor',
        rulesByContainer: { named: anything },
        allowPodMonitorUntil: '2099-01-01T00:00:00Z',
      },
      wide: { mode: 'monitor', defaultRules: anything, binding: { allPods: true } },
    };
    for (const [name, spec] of Object.entries(policies)) {
      const policy = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec };
      await team().kubectl(asTenant('create -f -'), JSON.stringify(policy));
    }
    const labels = {
      [POLICY_LABEL]: 'weak',
      [MODE_LABEL]: 'monitor',
      [REQUIRE_POLICY_LABEL]: 'exempt',
      [PRODUCT_LABEL]: PRODUCT,
    };
    const command = [SHELL, '-c', `${RUN_COPY}; ${SLEEP} 3600`];
    const containers = ['named', 'unnamed'].map((name) => ({ name, image: TOOLBOX_IMAGE, command }));
    const spec = { terminationGracePeriodSeconds: 0, containers };
    await team().kubectl(
      asTenant('create -f -'),
      JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'weak', labels }, spec }),
    );
    for (const { name } of containers) expect(await logOf(`weak -c ${name}`)).toContain(DENIED);
    const debug = [
      'debug',
      '-n',
      'team',
      '--as',
      'tenant',
      'weak',
      `--image=${TOOLBOX_IMAGE}`,
      '--container=debug',
    ];
    expect(await started().cluster.user.kubectl([...debug, '--', ...command])).toMatchObject({ code: 0 });
    expect(await logOf('weak -c debug')).toContain(DENIED);
    await expect
      .poll(async () => await team().plugin('status --pods'), WITHIN)
      .toMatch(/weak .* weak,wide,cluster-policy +protect +yes/);
  });

  it('lets no tenant edit or delete the managed policy', async () => {
    const managed = `workloadpolicy ${POLICY_COPY_NAME}`;
    for (const change of [
      `patch ${managed} --type merge -p {"spec":{"mode":"monitor"}}`,
      `label ${managed} ${CLUSTER_POLICY_LABEL}-`,
      `delete ${managed}`,
    ])
      expect(await team().refusal(asTenant(change))).toContain('only-images');
    await team().refusal(asTenant('runtime-enforcer unprotect cluster --yes'));
    expect((await team().exec('weak', '-c', 'named', '--', SHELL, '-c', RUN_COPY)).text).toContain(DENIED);
  });

  it('runs a probe from a ConfigMap and tools from a read-only volume, without a pattern', async () => {
    await team().kubectl(asTenant('create configmap health --from-literal=ready.sh=#!/bin/sh'));
    const tools = { name: 'tools', mountPath: '/tools' };
    const spec = {
      terminationGracePeriodSeconds: 0,
      initContainers: [
        {
          name: 'install',
          image: TOOLBOX_IMAGE,
          command: ['/usr/bin/cp', SLEEP, '/tools/sleep'],
          volumeMounts: [tools],
        },
      ],
      containers: [
        {
          name: 'app',
          image: TOOLBOX_IMAGE,
          command: ['/tools/sleep', '3600'],
          readinessProbe: { exec: { command: ['/health/ready.sh'] }, timeoutSeconds: 60 },
          volumeMounts: [
            { ...tools, readOnly: true },
            { name: 'health', mountPath: '/health' },
          ],
        },
      ],
      volumes: [
        { name: 'tools', emptyDir: {} },
        { name: 'health', configMap: { name: 'health', defaultMode: 0o755 } },
      ],
    };
    await team().kubectl(
      asTenant('create -f -'),
      JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'tools' }, spec }),
    );
    await team().kubectl(`wait pod/tools --for condition=Ready ${STARTS}`);
  });

  it("ends with unprotect cluster, and a namespace's own policy takes its place", async () => {
    const copy = async () => (await team().exec('tools', '-c', 'app', '--', SHELL, '-c', RUN_COPY)).text;
    await team().plugin('unprotect cluster --yes');
    await team().plugin('unprotect namespace team --yes');
    await expect.poll(copy, WITHIN).toContain('exit code 0');
    expect(await team().plugin('protect namespace team --mode protect')).toContain(
      'is in force on the only node',
    );
    expect(await copy()).toContain(DENIED);
    // Neither a cluster policy in monitor mode nor a pod's own policy makes a denied program run.
    await team().plugin('protect cluster -l kubernetes.io/metadata.name=team');
    expect(await copy()).toContain(DENIED);
    expect((await team().exec('weak', '-c', 'named', '--', SHELL, '-c', RUN_COPY)).text).toContain(DENIED);
    await team().kubectl('delete namespace team --wait=false');
  });
});

it('starts ordinary applications and a probe from a ConfigMap, also where a policy is required', async () => {
  await shop().kubectl('create -f -', JSON.stringify(createStoredDefault('protect', ['/health/**'])));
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

it('guards the default against deletion, and releases the pods after a conversion', async () => {
  expect(await shop().refusal(`delete workloadpolicy ${POLICY}`)).toContain('spec.binding.namespaceDefault');
  await shop().plugin('protect namespace shop --convert');
  await shop().plugin('unprotect namespace shop --yes');
  expect(await shop().get('workloadpolicy', POLICY)).toBeUndefined();
  await expect
    .poll(async () => (await shop().exec('tools', '/tmp/miner')).text, WITHIN)
    .toContain('marker: ran');
});
