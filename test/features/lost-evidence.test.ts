// 24 workloads of one namespace start five shells each, which is more than its status holds.
import { expect, it } from 'vitest';
import type { ListedWorkload } from '../../kubectl-plugin/src/output/workload-row.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';

const COMMANDS = ['git describe', 'uname -r', 'hostname', 'nproc', 'locale -a'];
const EXECS = COMMANDS.map((command) => ({ command: ['sh', '-c', command] }));
const GRANT = 'policy allow only-images --from-violations -A --reason start --yes';
const ROUND = 'protect cluster --mode protect --ready-after 1d --yes';

const runTasks = (workload: MemoryWorkload) => EXECS.map((exec) => workload.exec('/bin/sh', exec));
const isProtected = ({ pod }: MemoryWorkload) =>
  pod.decide('/tmp/x', { fileState: 'Created' }).verdict === 'denied';

it('remembers a loss for days and across leaders, until the workload has started again', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run(`policy set only-images '*' violationArguments=Record -A --wait`);
  await cluster.untilQuiet();
  const quiet = await cluster.deploy('quiet');
  const crowd = await Promise.all(Array.from({ length: 24 }, (_, index) => cluster.deploy(`app-${index}`)));
  for (const workload of crowd) runTasks(workload);
  await cluster.untilQuiet();
  await cluster.run(GRANT);
  await cluster.skip('3d');
  await cluster.controller.restart();
  await cluster.advance('3m');
  expect(await cluster.run('violations -A')).toContain('No violations found');

  const lacking = crowd.filter(({ pod }) =>
    EXECS.some((exec) => pod.decide('/bin/sh', exec).verdict !== 'allowed'),
  );
  expect(lacking).toHaveLength(20);
  const preview = await cluster.run('protect cluster --mode protect --dry-run');
  expect(
    crowd.filter(({ name }) => new RegExp(`shop/${name}\\b`).test(preview)).map(({ name }) => name),
  ).toEqual(lacking.map(({ name }) => name));
  await cluster.run(ROUND);
  expect([isProtected(quiet), lacking.some(isProtected)]).toEqual([true, false]);

  await Promise.all(lacking.map((workload) => workload.rollOut()));
  for (const workload of lacking) runTasks(workload);
  await cluster.untilQuiet();
  await cluster.run(GRANT);
  await cluster.untilQuiet();
  const [row] = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
  expect(row?.readiness?.verdict).toBe('ready');
  expect(row?.readiness?.reason).toMatch(/lost one of its violations at .*, before its last start/);
  await cluster.run(ROUND);
  expect(crowd.every(isProtected)).toBe(true);
  expect(new Set(crowd.flatMap(runTasks))).toEqual(new Set(['allowed']));
}, 120_000);
