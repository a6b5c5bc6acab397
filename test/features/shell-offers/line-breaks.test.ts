// A shell text of several lines, as from Airflow's BashOperator.
import { expect, it } from 'vitest';
import { startCluster } from '../../harness/memory-cluster/cluster.ts';

it.each(['', '\n'])('a task of several lines that ends with %j takes one pasted command', async (end) => {
  const cluster = await startCluster();
  const airflow = await cluster.deploy('airflow');
  const run = (day: string) =>
    airflow.exec('/usr/bin/bash', {
      command: ['bash', '-c', `set -e\necho 'it is' "done"\ngzip /data/${day}${end}`],
    });
  await cluster.run('protect cluster --restrict --mode protect --yes');
  await cluster.run('policy set only-images app violationArguments=Record --workload deploy/airflow --wait');
  run('2026-12-24.csv');
  await cluster.untilQuiet();
  const printed = await cluster.run('violations');
  const line = /To allow these shell commands.*\s+kubectl runtime-enforcer (.*)/.exec(printed)?.[1];
  const answer = await cluster.run(`${line ?? expect.fail(printed)} --wait`);
  expect(answer).not.toMatch(/line break|\|-/);
  expect(['2027-01-01.csv', 'a; id', 'a\nid'].map(run)).toEqual(['allowed', 'denied', 'denied']);
});
