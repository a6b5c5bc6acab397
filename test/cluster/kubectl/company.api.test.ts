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

async function succeed(command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.plugin(command);
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

it('shows the few proposals that need a look', async () => {
  const rows = (await succeed('proposal list -A --no-headers')).trim().split('\n');
  const cells = rows.map((row) => row.split(/ {3,}/));
  expect(cells.filter((row) => row[6] !== '-').map((row) => [row[0], row[1], row[6]])).toEqual([
    ['analytics', 'sts-db', 'no start seen'],
    ['marketing', 'deploy-web', 'dangerous, only from kubectl exec'],
    ['support', 'deploy-worker', 'in a world-writable directory'],
  ]);
});

it('plans for all workloads, and leaves out those with gaps or violations', async () => {
  expect(await succeed('protect workloads -A --dry-run')).toContain(
    '121 workloads: 47 to change, 9 left out, 65 with nothing to do.',
  );
  const plan = await succeed('protect workloads -n billing --mode protect --dry-run');
  expect(plan).toMatch(/deployment\/api +protect mode would deny \/usr\/bin\/wkhtmltopdf /);
  expect(plan).toContain('8 workloads: 6 to change, 2 left out, 0 with nothing to do.');
});

it('has a next step that the API server accepts for each state of the company', async () => {
  const rows = JSON.parse(await succeed('workloads -A -o json')) as Record<'state' | 'nextStep', string>[];
  const kinds = new Map(
    rows.map(({ state, nextStep }) => [`${state} ${nextStep.split(' ')[0] ?? ''}`, nextStep]),
  );
  const steps = [...kinds.values()].filter((step) => step !== '');
  expect(steps.length).toBeGreaterThanOrEqual(6);
  for (const step of steps) {
    const { code, stdout, stderr } = await shell.plugin(
      /^(protect|bind) /.test(step) ? `${step} --dry-run` : step,
    );
    expect(code, `${step}: ${stdout}${stderr}`).toBe(step.startsWith('proposal review') ? 3 : 0);
  }
});

it('prints the binding of a workload that the company keeps in git', async () => {
  await shell.kubectl(['annotate', 'deploy/api', '-n', 'reviews', 'argocd.argoproj.io/tracking-id=api']);
  const { stdout, stderr } = await shell.plugin('protect deploy/api -n reviews --dry-run');
  expect(stdout).toContain('managed by Argo CD');
  expect(stderr).toMatch(
    /The change belongs in git:\n.*\+ +runtimeenforcer.kubewarden.io\/policy: deploy-api/s,
  );
});

it('acknowledges the sessions and probes of all namespaces together', async () => {
  await succeed('policy ack -A --origin exec --reason audit');
  const annotated =
    '{.items[?(@.metadata.annotations.runtimeenforcer\\.kubewarden\\.io/acknowledge-0)].metadata.namespace}';
  const { stdout } = await shell.kubectl(['get', 'wp', '-A', '-o', `jsonpath=${annotated}`]);
  expect(stdout).toBe('billing catalog checkout identity search');
});
