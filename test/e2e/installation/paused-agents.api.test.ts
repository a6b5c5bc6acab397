// Stops the agents with a node selector that no node matches, and brings them back with the command that doctor prints.

import { dirname } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { type FakeKubelets, startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { AGENTS, CONTROLLERS, NAMESPACE, RELEASE } from '../../harness/whole-cluster/installation.ts';
import { STARTS } from '../../harness/whole-cluster/kubectl-user.ts';

const UPGRADE = `helm upgrade --install ${RELEASE} charts/runtime-enforcer -n ${NAMESPACE} --create-namespace`;
const PAUSE = { 'example.org/paused': 'true' };
const PAUSING_AFFINITY = {
  nodeAffinity: {
    requiredDuringSchedulingIgnoredDuringExecution: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: 'example.org/paused', operator: 'Exists' }] }],
    },
  },
};
const OF_AFFINITY = /node affinity matches no node.*keep their rules/;

describe.each([3, 4] as const)('Helm %d', (major) => {
  let plane: ControlPlane;
  let user: PluginRunner;
  let kubelets: FakeKubelets;
  let env: Record<string, string>;

  async function succeed(line: string): Promise<string> {
    const { code, stdout, stderr } = await user.command(line, { env });
    expect(code, `${line}: ${stderr}`).toBe(0);
    return stdout;
  }

  async function expectAgents(count: number): Promise<void> {
    const phases = `kubectl get pods -l app.kubernetes.io/component=agent -o 'jsonpath={..phase}'`;
    const expected = Array(count).fill('Running').join(' ');
    await eventually(
      `${count} agent pods exist, and run`,
      async () => (await succeed(phases)) === expected || undefined,
    );
    await succeed(`kubectl rollout status deployment/${CONTROLLERS} ${STARTS}`);
  }

  const findingsOfAgents = async () =>
    (await createDoctorRunner(user).diagnose()).filter(({ check }) => check === 'agents');

  async function expectRepair(
    cause = /requires example.org\/paused=true, which no node has.*keep their rules/,
  ): Promise<void> {
    await expectAgents(0);
    const findings = await findingsOfAgents();
    expect(findings.map(({ message }) => message)).toEqual([expect.stringMatching(cause)]);
    await succeed(findings[0]?.repair ?? 'false');
    await expectAgents(2);
    expect(await findingsOfAgents()).toEqual([]);
    expect(
      await succeed(`kubectl get daemonset ${AGENTS} -o 'jsonpath={.spec.template.spec.nodeSelector}'`),
    ).toBe('{"kubernetes.io/os":"linux"}');
  }

  beforeAll(async () => {
    // Calls to the webhooks fail at once, because the fake pods have no addresses.
    plane = await startControlPlane({ apiServerArguments: ['--enable-aggregator-routing=true'] });
    await plane.startControllers();
    kubelets = await startFakeKubelets(plane.admin.client, ['node-1', 'node-2']);
    user = await createPluginRunner(plane, NAMESPACE);
    const { PATH = '' } = await user.environment();
    env = { PATH: `${dirname(await helmBinary(major))}:${PATH}` };
    expect(await succeed('helm version --short')).toMatch(`v${major}.`);
    await succeed(`${UPGRADE} --set certificates.mode=generated`);
    await expectAgents(2);
  });
  afterAll(async () => {
    await Promise.all([kubelets.stop(), user.stop()]);
    await plane.stop();
  });

  it("repairs a label in the chart's values", async () => {
    await succeed(
      `${UPGRADE} --reset-then-reuse-values --set-json 'agent.nodeSelector=${JSON.stringify(PAUSE)}'`,
    );
    await expectRepair();
  });

  it('repairs a patched DaemonSet, and Helm can upgrade it afterwards', async () => {
    const patch = JSON.stringify({ spec: { template: { spec: { nodeSelector: PAUSE } } } });
    await succeed(`kubectl patch daemonset ${AGENTS} --type merge -p '${patch}'`);
    await expectRepair();
    await succeed(`${UPGRADE} --reset-then-reuse-values --set agent.logLevel=debug`);
    await expectAgents(2);
  });

  it("repairs an affinity in the chart's values", async () => {
    await succeed(
      `${UPGRADE} --reset-then-reuse-values --set-json 'agent.affinity=${JSON.stringify(PAUSING_AFFINITY)}'`,
    );
    await expectRepair(OF_AFFINITY);
  });

  it('repairs a patched affinity, and Helm can upgrade the DaemonSet afterwards', async () => {
    const patch = JSON.stringify({ spec: { template: { spec: { affinity: PAUSING_AFFINITY } } } });
    await succeed(`kubectl patch daemonset ${AGENTS} --type merge -p '${patch}'`);
    await expectRepair(OF_AFFINITY);
    await succeed(`${UPGRADE} --reset-then-reuse-values --set agent.logLevel=info`);
    await expectAgents(2);
  });

  // Kubernetes records kubectl as an owner of the whole selector. The page on emergencies names the flag for Helm 4.
  it('lets Helm change the selector after the repair', async () => {
    const change = `${UPGRADE} --reset-then-reuse-values --set agent.nodeSelector.pool=a`;
    const { code, stderr } = await user.command(change, { env });
    expect(code === 0 ? 'changed' : stderr).toContain(major === 3 ? 'changed' : 'conflict');
    if (major === 4) await succeed(`${change} --force-conflicts`);
    await expectAgents(0);
  });
});
