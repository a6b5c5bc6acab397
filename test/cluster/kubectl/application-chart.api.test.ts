// Helm 3 and Helm 4 take the manual's example chart from its installation to its removal. The webhook that keeps a policy
// from being deleted must let Helm replace the policy of the hook, and remove everything at the end.

import { rm } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createHelmRunner, type HelmRunner } from '../../harness/chart/helm-runner.ts';
import { type SimulatedNode, startSimulatedNode } from '../../harness/plugin/simulated-node.ts';
import { readTemplateLines, ShopChart } from '../../harness/plugin/update-guide.ts';
import { eventually } from '../../harness/runner/eventually.ts';

const NAMESPACE = 'shop';
const LIST_POLICIES = 'get wp -o jsonpath={.items[*].metadata.name}';
/** Helm would fail on this command, or run it as a template, if the plugin printed it as it is. */
const WITH_BRACES = `docker ps --format '{{.Names}}'`;

let node: SimulatedNode;
beforeAll(async () => {
  node = await startSimulatedNode(NAMESPACE);
});
afterAll(() => node.stop());

async function kubectl(line: string): Promise<string> {
  const { stdout, stderr } = await node.shell.kubectl(line.split(' '));
  return (stdout + stderr).trim();
}

async function readCommands(): Promise<unknown> {
  return JSON.parse(
    await kubectl('get wp orders -o jsonpath={.spec.defaultRules.executables.allowedShellCommands}'),
  );
}

describe.each([
  [3, 'background'],
  [4, 'foreground'],
] as const)('Helm %i', (major, cascade) => {
  let helm: HelmRunner;
  let chart: ShopChart;
  beforeAll(async () => {
    helm = await createHelmRunner(node.plane, NAMESPACE, major);
    chart = await ShopChart.copyTo(node.shell.directory);
  });
  afterAll(async () => {
    await helm.stop();
    await rm(chart.directory, { recursive: true });
  });

  /** Installs or upgrades the chart, and ends the pod of its hook as a kubelet would. */
  async function upgrade(phase: 'Succeeded' | 'Failed' = 'Succeeded'): Promise<unknown> {
    const endHook = async () => {
      const pod = await eventually('the hook runs', async () => {
        const found = await kubectl(
          'get pods -l job-name=orders-migration --field-selector status.phase=Running -o name',
        );
        return found.startsWith('pod/') ? found : undefined;
      });
      await kubectl(`patch ${pod} --subresource=status -p {"status":{"phase":"${phase}"}}`);
    };
    return await Promise.all([helm.run(['upgrade', '--install', 'orders', chart.directory]), endHook()]);
  }

  it("installs the chart, and keeps the hook's policy after a hook has failed and after it has succeeded", async () => {
    await upgrade();
    await expect(upgrade('Failed')).rejects.toThrow('pre-upgrade');
    await chart.edit('values.yaml', '  mode: protect', '  mode: monitor');
    await upgrade();
    expect(await kubectl(LIST_POLICIES)).toBe('orders orders-migration orders-report');
    const fields = '{.items[*].spec.mode},{.items[*].spec.defaultRules.executables.violationArguments}';
    expect(await kubectl(`get wp orders orders-migration -o jsonpath=${fields}`)).toBe(
      'protect monitor,Omit Record',
    );
  });

  it('takes the lines that the plugin prints for the template, and rolls them back', async () => {
    const change = `allowedShellCommands+=${WITH_BRACES}`;
    const { stderr } = await node.shell.plugin(['policy', 'set', 'orders', '*', change]);
    await chart.addCommands('web', readTemplateLines(stderr));
    await upgrade();
    expect(await readCommands()).toEqual([WITH_BRACES, 'echo Ordered {}{}']);
    await helm.run(['rollback', 'orders']);
    expect(await readCommands()).toEqual(['echo Ordered {}{}']);
  });

  it(`is uninstalled with --cascade=${cascade}`, async () => {
    expect(await kubectl('delete wp orders-report')).toMatch(
      /still use it: CronJob orders-report\..*Flux.*PruneLast=true/,
    );
    await helm.run(['uninstall', 'orders', `--cascade=${cascade}`]);
    await kubectl('delete wp orders-migration');
    // After a deletion in the foreground, a policy stays until the garbage collector has removed its finalizer.
    await expect.poll(() => kubectl(LIST_POLICIES)).toBe('');
  });
});
