// What `explain` tells the person on call first, after a release whose shell commands are denied.
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { findCommands, pass, shell } from './rounds/scene.ts';

const ATTACK_FIRST = /If this is an attack:[^]*If the workload needs it:/;
const NEED_FIRST = /If the workload needs it:[^]*If this is an attack:/;
const withImage = (image: string) => ({ spec: { containers: [{ name: 'app', image }] } });

async function startProtected(workload: string, listed: string): Promise<MemoryCluster> {
  const cluster = await startCluster();
  await cluster.run('protect namespace shop --restrict --record --mode protect --yes');
  await cluster.run(
    `policy set only-images '*' 'allowedShellCommands+=${listed}' --workload ${workload} --wait`,
  );
  return cluster;
}

async function explain(cluster: MemoryCluster, workload: string): Promise<string> {
  await cluster.untilQuiet();
  return await cluster.run(`explain ${workload} /usr/bin/dash`, { exitCode: 3 });
}

it('begins with the new image, the new command and a pause that works, and suspects no familiar pipe', async () => {
  const cluster = await startProtected('cronjob/nightly', 'dump shop | gzip');
  const nightly = await cluster.deploy('nightly', { kind: 'CronJob', ...withImage('shop/nightly:1').spec });
  expect((await nightly.trigger()).exec(...shell('dump shop | gzip'))).toBe('allowed');
  await pass(cluster, '1d');
  await cluster.request({
    method: 'PATCH',
    path: '/apis/batch/v1/namespaces/shop/cronjobs/nightly',
    patchType: 'application/merge-patch+json',
    body: { spec: { jobTemplate: { spec: { template: withImage('shop/nightly:2') } } } },
  });
  const pod = await nightly.trigger();
  const changed = shell('dump shop blog | gzip');
  expect(pod.exec(...changed)).toBe('denied');

  const printed = await explain(cluster, 'cronjob/nightly');
  const [image, command, pause = ''] = printed.split('\n').slice(2);
  expect(image).toMatch(
    /^Image: +shop\/nightly:2, which replaced shop\/nightly:1 at \S+ The first violation came \d+s later/,
  );
  expect(command).toMatch(/^Command: .*dump shop blog \| gzip.*new since this image/);
  expect(printed).toMatch(NEED_FIRST);
  expect(printed).not.toContain('Sign of an attack');
  const [, line = ''] = /^Pause: .*kubectl runtime-enforcer (.*)/.exec(pause) ?? expect.fail(printed);
  await cluster.run(line);
  expect(pod.exec(...changed)).toBe('reported');
});

it('shows an injection among many commands, names only its pod, and has a rule for each new command', async () => {
  const cluster = await startProtected('deploy/web', 'ping {}');
  const web = await cluster.deploy('web', withImage('shop/web:1').spec);
  const attacked = web.pod.name;
  web.exec(...shell('ping 1;id'));
  await pass(cluster, '2h');
  await web.changeTemplate(withImage('shop/web:2'));
  web.exec(...shell('uptime'));
  await cluster.untilQuiet();
  for (const city of ['Cairo', 'Lima', 'Oslo', 'Quito', 'Accra', 'Hanoi'])
    web.exec(...shell(`forecast ${city}`));

  const printed = await explain(cluster, 'deploy/web');
  expect(printed).toMatch(
    /^Image: +shop\/web:2, which replaced shop\/web:1 .* The first new violation came/m,
  );
  expect(printed).toMatch(/^Command: .*ping 1;id.*may be an injection/m);
  expect(printed).toMatch(/^ +sh -c uptime .*new since this image/m);
  expect(printed).toMatch(new RegExp(`^Suspected: .* in ${attacked}$`, 'm'));
  expect(printed).toMatch(/^Pause: +A pause would also let the suspected exec run/m);
  expect(printed).toMatch(ATTACK_FIRST);
  for (const output of [printed, await cluster.run('violations')])
    expect(output).not.toMatch(new RegExp(`kubectl (?:delete pod|logs) .*${web.pod.name}`));

  for (const line of findCommands(printed, 'policy')) await cluster.run(`${line} --wait`);
  const verdicts = ['uptime', 'forecast Paris', 'ping 1;id'].map((text) => web.exec(...shell(text)));
  expect(verdicts).toEqual(['allowed', 'allowed', 'denied']);
});

it('says that the image is not new, and offers no pause in monitor mode', async () => {
  const cluster = await startProtected('deploy/web', 'date');
  const web = await cluster.deploy('web');
  await cluster.run('unprotect deploy/web --for 1h --reason release');
  web.exec(...shell('uptime'));
  const printed = await explain(cluster, 'deploy/web');
  expect(printed).toMatch(/^Image: .* No earlier image is known/m);
  expect(printed).not.toMatch(/^Pause:|new since this image/m);
});

it('does not say that something was added to a shell command that is only too long', async () => {
  const cluster = await startProtected('deploy/web', 'notify {}{} done');
  const web = await cluster.deploy('web');
  web.exec(...shell(`notify '${'a word '.repeat(200)}' done`));
  await cluster.untilQuiet();
  const printed = await cluster.run('violations');
  expect(printed).toContain('a shell command was too long to record in full');
  expect(printed).not.toContain('something added');
});
