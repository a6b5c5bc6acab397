import { join } from 'node:path';
import { REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ServerProcess, startServer } from '../../harness/control-plane/server-process.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { createDoctorRunner, type DoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { certManagerDirectory, CSI_DRIVER_REGISTRY } from '../../harness/whole-cluster/cert-manager.ts';
import { NODE_ADDRESS } from '../../harness/whole-cluster/cluster-network.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { AGENTS, helm, RELEASE, writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { NODE_NAME } from '../../harness/whole-cluster/node-files.ts';
import {
  createKubectlUser,
  type KubectlUser,
  STARTS,
  STARTS_MS,
} from '../../harness/whole-cluster/kubectl-user.ts';
import { agentMetrics, collectorCount, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';
import { CAT, SHELL, SLEEP } from '../../harness/whole-cluster/workload.ts';

const TENANTS = 'shop';
const TAINT = 'dedicated=gpu:NoSchedule';
const MISSING_TOLERATION = `the driver needs a toleration for ${TAINT}`;
const SLOWLY = { timeout: STARTS_MS, interval: 2_000 };

const started = useCluster(TENANTS);
let cluster: WholeCluster;
let operator: KubectlUser;
let tenant: KubectlUser;
let doctor: DoctorRunner;
let certManager: ServerProcess | undefined;

// cert-manager's controllers run on the host, without its webhook. The CSI driver runs on the node, from its own chart.
beforeAll(async () => {
  ({ cluster, operator, tenant } = started());
  doctor = createDoctorRunner(cluster.user);
  const built = await certManagerDirectory();
  const { directory } = cluster.user;
  await operator.kubectl(`taint node ${NODE_NAME} ${TAINT}`);
  await operator.kubectl(`create -f ${join(built, 'crds')}`);
  await operator.kubectl(`wait --for=condition=Established crd --all ${STARTS}`);
  const command = ['env', `KUBECONFIG=${join(directory, 'config')}`, join(built, 'cert-manager')];
  certManager = startServer('cert-manager', command, join(directory, 'cert-manager.log'));
  const flags = [
    '--namespace=cert-manager',
    '--create-namespace',
    `--set=imageRegistry=${CSI_DRIVER_REGISTRY}`,
  ];
  await helm(cluster, 'install', 'csi-driver', join(built, 'chart'), ...flags);
});
afterAll(async () => await certManager?.stop());

describe('the default certificate mode on a tainted node', () => {
  it('names the missing toleration in the notes and in doctor, whose repair makes the agent ready', async () => {
    const values = await writeTestValues(cluster, { certificates: {} });
    const notes = await helm(cluster, 'install', RELEASE, CHART, '--create-namespace', `--values=${values}`);
    expect(notes).toContain('tolerations[0].operator=Exists');
    await operator.kubectl(`wait --for=condition=Ready certificate --all ${STARTS}`);
    // From here on, the pods of the driver and the product start only because they are exempt.
    await operator.kubectl(`label namespace --all ${REQUIRE_POLICY_LABEL}=deny`);
    await doctor.repaired(await doctor.found(MISSING_TOLERATION));
    await waitForAgent(operator);
  });

  it('has webhooks that the API server can call', async () => {
    // The other components need a node without taints.
    await operator.kubectl(`taint node ${NODE_NAME} ${TAINT}-`);
    await operator.kubectl(`wait --for=condition=Available deployment --all ${STARTS}`);
    const checks = async () => (await doctor.diagnose()).filter(({ check }) => check !== 'reboot');
    await expect.poll(checks, SLOWLY).toEqual([]);
  });

  it('names the toleration in an Event on a new agent that waits', async () => {
    const driver = createKubectlUser(cluster, 'cert-manager');
    await operator.kubectl(`taint node ${NODE_NAME} ${TAINT}`);
    await driver.kubectl(
      'patch daemonset cert-manager-csi-driver -p {"spec":{"template":{"spec":{"tolerations":null}}}}',
    );
    await driver.kubectl(`delete pods --all ${STARTS}`);
    await helm(
      cluster,
      'upgrade',
      RELEASE,
      CHART,
      '--reuse-values',
      '--set=agent.violationsFile.enabled=true',
    );
    const events = async () =>
      await operator.kubectl('get events --field-selector=reason=CertificateDriverMissing');
    await expect.poll(events, SLOWLY).toMatch(new RegExp(`pod/${AGENTS}.*${MISSING_TOLERATION}`));
    await operator.kubectl(`taint node ${NODE_NAME} ${TAINT}-`);
    await waitForAgent(operator);
  });
});

describe('a chart with allow-lists', () => {
  const chart = [
    join(import.meta.dirname, 'hook-chart'),
    `--namespace=${TENANTS}`,
    `--set=image=${TOOLBOX_IMAGE},shell=${SHELL}`,
  ];
  const policies = async () =>
    await tenant.kubectl('get workloadpolicies -o jsonpath={.items[*].metadata.name}');

  it('is installed and upgraded with its hook Job', async () => {
    for (const command of ['install', 'upgrade']) await helm(cluster, command, 'web', ...chart, '--wait');
    expect(await policies()).toBe('web');
  });

  it('has its violations reported to the status, the collector and a file on the node', async () => {
    expect((await tenant.exec('deployment/web', CAT)).text).toMatch(/operation not permitted/i);
    await expect
      .poll(() => tenant.kubectl('get workloadpolicy web -o jsonpath={.status}'), SLOWLY)
      .toContain(CAT);
    await expect
      .poll(
        () => collectorCount(operator, 'runtime_enforcer_violations_total', { policy_name: 'web' }),
        SLOWLY,
      )
      .toBe(1);
    const line = await cluster.node.read('tail', '-1', '/var/log/runtime-enforcer/violations.jsonl');
    expect(JSON.parse(line)).toMatchObject({
      event: 'policy_violation',
      executablePath: CAT,
      action: 'protect',
    });
  });

  it('is uninstalled, and its last container stays protected', async () => {
    // The shell ignores SIGTERM, so the pod runs for the whole grace period.
    await tenant.kubectl(
      'patch deployment web -p {"spec":{"template":{"spec":{"terminationGracePeriodSeconds":900}}}}',
    );
    await tenant.kubectl(`rollout status deployment/web ${STARTS}`);
    const pod = await tenant.kubectl(
      'get pods -o jsonpath={.items[?(@.spec.terminationGracePeriodSeconds==900)].metadata.name}',
    );
    await helm(cluster, 'uninstall', 'web', `--namespace=${TENANTS}`);
    expect(await policies()).toBe('');
    await expect.poll(() => agentMetrics(operator), SLOWLY).toContain('policies{state="retained"} 1');
    expect((await tenant.exec(pod, CAT)).text).toMatch(/operation not permitted/i);
    expect((await tenant.exec(pod, SLEEP, '0')).code).toBe(0);
  });

  it('is deleted as one manifest', async () => {
    const manifest = await helm(cluster, 'template', 'plain', ...chart, '--no-hooks');
    await tenant.kubectl('apply -f -', manifest);
    await tenant.kubectl(`rollout status deployment/plain ${STARTS}`);
    expect(await tenant.refusal('delete workloadpolicy plain')).toContain('put the policy last');
    await tenant.kubectl('delete -f -', manifest);
    expect(await policies()).toBe('');
  });
});

it('serves the webhooks from the host network after an upgrade', async () => {
  const values = '--set=controller.hostNetwork=true,controller.webhook.port=9443';
  await helm(cluster, 'upgrade', RELEASE, CHART, '--reuse-values', values);
  await expect
    .poll(() => operator.kubectl('get endpoints runtime-enforcer-controller-webhook'), SLOWLY)
    .toContain(`${NODE_ADDRESS}:9443`);
  await expect
    .poll(async () => (await doctor.diagnose()).map(({ check }) => check), SLOWLY)
    .not.toContain('webhook-call');
});
