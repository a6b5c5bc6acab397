import { join } from 'node:path';
import { POLICY_LABEL, REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { createHelmRunner, type HelmRunner } from '../../harness/chart/helm-runner.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { joinNode, type FakeKubelets, startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import { AGENTS, CONTROLLERS, NAMESPACE, RELEASE } from '../../harness/whole-cluster/installation.ts';
import { createKubectlUser, type KubectlUser, STARTS } from '../../harness/whole-cluster/kubectl-user.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { extractRelease } from '../../harness/released/released-sources.ts';
import { UNTAGGED_RELEASES } from '../../harness/released/releases.ts';
import { CHART } from '../../../tools/host/repository.ts';

const GENERATED = { certificates: { mode: 'generated' } };

describe.each([3, 4] as const)('Helm %d', (major) => {
  let plane: ControlPlane;
  let helm: HelmRunner;
  let user: PluginRunner;
  let operator: KubectlUser;
  let kubelets: FakeKubelets;

  beforeAll(async () => {
    // Calls to the webhooks fail at once, because the fake pods have no addresses.
    plane = await startControlPlane({ apiServerArguments: ['--enable-aggregator-routing=true'] });
    await plane.startControllers();
    kubelets = await startFakeKubelets(plane.admin.client, ['node-1']);
    helm = await createHelmRunner(plane, NAMESPACE, major);
    user = await createPluginRunner(plane, NAMESPACE);
    operator = createKubectlUser({ user }, NAMESPACE);
    await operator.kubectl(`create namespace ${NAMESPACE}`);
  });
  afterAll(async () => {
    await Promise.all([kubelets.stop(), helm.stop(), user.stop()]);
    await plane.stop();
  });

  async function rolledOut(): Promise<void> {
    for (const workload of [`daemonset/${AGENTS}`, `deployment/${CONTROLLERS}`])
      await operator.kubectl(`rollout status ${workload} ${STARTS}`);
  }

  it('names cert-manager before anything is installed, but not without asking the cluster', async () => {
    expect(await helm.run(['version', '--short'])).toMatch(`v${major}.`);
    await expect(helm.run(['install', RELEASE, CHART])).rejects.toThrow(
      'Install both first, or set certificates.mode=generated',
    );
    expect(await helm.run(['template', RELEASE, CHART])).toContain('kind: Issuer');
    await installForeignResources(plane.admin.client);
  });

  it('installs into a baseline namespace, where the notes and doctor name the label', async () => {
    await operator.kubectl(`label namespace ${NAMESPACE} pod-security.kubernetes.io/enforce=baseline`);
    const command = `kubectl label namespace ${NAMESPACE} pod-security.kubernetes.io/enforce=privileged --overwrite`;
    expect(await helm.run(['install', RELEASE, CHART], GENERATED)).toContain(command);
    const doctor = createDoctorRunner(user);
    const { repair = '' } = await doctor.found('enforces the Pod Security level baseline');
    expect(repair).toContain(command);
    expect((await user.command(repair)).code).toBe(0);
    await rolledOut();
    expect((await doctor.diagnose()).map(({ check }) => check)).not.toContain('pod-security');
  });

  it('upgrades, and a new node gets its agent, while all namespaces require a policy', async () => {
    await operator.kubectl(`label namespace --all ${REQUIRE_POLICY_LABEL}=deny`);
    await expect
      .poll(() => operator.refusal('run other --image=x --dry-run=server'))
      .toContain('must name a WorkloadPolicy');
    await joinNode(plane.admin.client, 'node-2');
    await expect
      .poll(() => operator.kubectl(`get daemonset ${AGENTS} -o jsonpath={.status.numberReady}`))
      .toBe('2');
    await helm.run(['upgrade', RELEASE, CHART], {
      ...GENERATED,
      global: { logLevel: 'debug', priorityClassName: 'system-node-critical' },
      agent: { maxSurge: 0 },
      controller: { hostNetwork: true, webhook: { port: 9_443 } },
      monitoring: { serviceMonitor: { enabled: true } },
    });
    await rolledOut();
  });

  it("creates a token that may read metrics for the controller's monitor", async () => {
    const secret = await operator.kubectl('get servicemonitors -o jsonpath={..credentials.name}');
    await expect.poll(() => operator.kubectl(`get secret ${secret} -o jsonpath={.data.token}`)).not.toBe('');
    expect(
      await operator.kubectl(`auth can-i get /metrics --as=system:serviceaccount:${NAMESPACE}:${secret}`),
    ).toBe('yes\n');
  });

  it('installs the binding of Jobs that kubectl creates from a CronJob', async () => {
    const tenant = createKubectlUser({ user }, 'default');
    await tenant.kubectl(
      'apply -f -',
      JSON.stringify(createPolicyObject('cronjob-backup', {}, { binding: { autoBind: true } })),
    );
    await tenant.kubectl('create cronjob backup --image=x --schedule=@yearly');
    const create = 'create job now --from=cronjob/backup';
    await expect.poll(() => tenant.kubectl(`${create} --dry-run=server -o json`)).toContain(POLICY_LABEL);
    await tenant.kubectl(create);
    await expect
      .poll(() => tenant.kubectl(`get pods -l ${POLICY_LABEL}=cronjob-backup -o name`))
      .toContain('pod/now-');
  });

  it('uninstalls everything except the CRDs, also after crds.enabled=false', async () => {
    await helm.run(['upgrade', RELEASE, CHART], { ...GENERATED, crds: { enabled: false } });
    await helm.run(['uninstall', RELEASE]);
    const kinds = 'all,clusterroles,validatingwebhookconfigurations,mutatingadmissionpolicies';
    await expect
      .poll(() => operator.kubectl(`get ${kinds} -l app.kubernetes.io/instance=${RELEASE} -o name`))
      .toBe('');
    expect(await operator.kubectl('get workloadpolicies -A')).toContain('cronjob-backup');
  });

  it('upgrades the first release with --reuse-values, which hides new defaults', async () => {
    await extractRelease(UNTAGGED_RELEASES[0], user.directory, ['charts']);
    await operator.kubectl(`label namespace --all ${REQUIRE_POLICY_LABEL}-`);
    await helm.run(['install', RELEASE, join(user.directory, 'charts/runtime-enforcer')], GENERATED);
    await helm.run(['upgrade', RELEASE, CHART, '--reuse-values']);
    await rolledOut();
    expect(await operator.kubectl(`get deployment ${CONTROLLERS} -o jsonpath={..containerPort}`)).toBe(
      '10250 8443 8081',
    );
    expect(await helm.run(['get', 'manifest', RELEASE])).toContain('kind: CustomResourceDefinition');
  });
});
