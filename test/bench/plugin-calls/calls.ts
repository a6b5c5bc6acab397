// Compares the processor time of the plugin, called through kubectl, with that of `kubectl get ds,pods`.
import { EXIT_FINDING, EXIT_OK } from '../../../kubectl-plugin/src/base/exit-code.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { setup } from '../../harness/plugin/package-plugin.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { createReport, type Measured, type Report } from '../figure.ts';
import { measureChildren } from '../processor-time.ts';
import { createTenants } from './tenants.ts';

/** The kernel reports processor time in steps of 10 ms, so the short commands of the small cluster need more runs. */
const CLUSTERS = {
  small: { size: { namespaces: 1, workloads: 1, nodes: 1 }, runs: 30 },
  large: { size: { namespaces: 20, workloads: 40, nodes: 3 }, runs: 3 },
};

/** The first command is the baseline. Each must exit with `code` and print `prints`, or its time would mean nothing. */
const COMMANDS = [
  { name: 'kubectl', line: 'get ds,pods -A', code: EXIT_OK, prints: 'daemonset.apps/app-0' },
  { name: 'workloads', line: 'runtime-enforcer workloads -A', code: EXIT_OK, prints: 'monitored' },
  { name: 'violations', line: 'runtime-enforcer violations -A', code: EXIT_OK, prints: '/tmp/tool' },
  {
    name: 'explain',
    line: 'runtime-enforcer explain ds/app-0 /tmp/tool',
    code: EXIT_FINDING,
    prints: '/tmp/tool',
  },
];

export async function benchPluginCalls(report: (measured: Measured) => void): Promise<void> {
  await setup();
  for (const [name, { size, runs }] of Object.entries(CLUSTERS)) {
    const plane = await startControlPlane();
    try {
      await installCustomResources(plane.admin.client);
      await createTenants(plane.admin.client, size);
      const shell = await createPluginRunner(plane, 'tenant-0');
      try {
        await compare(shell, runs, createReport(`plugin.${name}`, report));
      } finally {
        await shell.stop();
      }
    } finally {
      await plane.stop();
    }
  }
}

/** Runs the commands in turns, so that a busy machine slows all of them alike, and reports their mean times. */
async function compare(shell: PluginRunner, runs: number, emit: Report): Promise<void> {
  const totals = new Map<string, number>();
  for (let run = 0; run <= runs; run++) {
    for (const { name, line, code, prints } of COMMANDS) {
      const seconds = await measureChildren(async () => {
        const result = await shell.kubectl(line.split(' '));
        if (result.code !== code || !result.stdout.includes(prints))
          throw new Error(`kubectl ${line} exited with ${result.code}: ${result.stdout}${result.stderr}`);
      });
      // The first run fills kubectl's cache of the API's resources, and does not count.
      if (run > 0) totals.set(name, (totals.get(name) ?? 0) + seconds);
    }
  }
  for (const [name, total] of totals) {
    emit(`${name}_cpu_ms`, Math.round((1_000 * total) / runs), 'ms');
    if (name !== 'kubectl') emit(`${name}_ratio`, total / (totals.get('kubectl') ?? Number.NaN), 'times');
  }
}
