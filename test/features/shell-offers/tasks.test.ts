// What is granted for the tasks of a scheduler, and for the new program of a script.
import { expect, it } from 'vitest';
import { startCluster } from '../../harness/memory-cluster/cluster.ts';

const SHELL = '/usr/bin/dash';

const scheduled = (task: string) => ({
  command: ['sh', '-c', `'/usr/bin/php' 'artisan' ${task} > '/dev/null' 2>&1`],
});

it.each([
  [['mail:send', 'cache:warm']],
  [['mail:send', 'cache:warm', 'logs:prune --days=7']],
  [Array.from('abcdefghi', (letter) => `report:${letter}`)],
])('the first round protects a scheduler of %j, and denies another task', async (tasks) => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  const web = await cluster.deploy('web');
  for (const task of [...tasks, ...tasks]) web.exec(SHELL, scheduled(task));
  await cluster.untilQuiet();
  await cluster.run('policy allow only-images --from-violations -A --yes --wait');
  await cluster.untilQuiet();
  await cluster.run('protect cluster --mode protect --ready-after 0 --yes');
  for (const task of tasks) expect(web.exec(SHELL, scheduled(task))).toBe('allowed');
  expect(web.exec(SHELL, scheduled('db:wipe'))).toBe('denied');
});

it("says that the application may start a script's new program, and how to prevent that", async () => {
  const python = '/usr/bin/python3';
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  await cluster.advance('5m');
  await cluster.run('protect deploy/web --yes');
  await cluster.run('protect deploy/web --mode protect --yes');
  await cluster.run(`policy set deploy-web app allowedInScripts+=${SHELL} --wait`);
  await cluster.untilQuiet();
  web.exec(python, { caller: SHELL });
  web.exec('/usr/bin/gzip');
  await cluster.untilQuiet();
  const { stderr } = await cluster.tryRun('policy allow deploy-web --from-violations --wait');
  expect(stderr.match(/once \S+ is allowed, the application may start it too/g)).toEqual([
    expect.stringContaining(python),
  ]);
  expect(web.exec(python)).toBe('allowed');

  await cluster.run(`policy set deploy-web app allowedInScripts+=${python} --wait`);
  expect([web.exec(python, { caller: SHELL }), web.exec(python)]).toEqual(['allowed', 'denied']);
});
