import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { createCompany } from '../../harness/plugin/company.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';

let plane: ControlPlane;
let shell: PluginRunner;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  await createCompany(plane.admin.client);
  shell = await createPluginRunner(plane, 'payments');
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

it('lists the workloads of a company by state', async () => {
  const { stdout, stderr } = await shell.plugin('workloads -A -o jsonpath={[*].state}');
  const states = Map.groupBy(stdout.trim().split(' '), (state) => state);
  expect(Object.fromEntries(Array.from(states, ([state, each]) => [state, each.length])), stderr).toEqual({
    withoutPolicy: 16,
    learning: 40,
    monitored: 32,
    protected: 32,
    exempt: 1,
  });
});
