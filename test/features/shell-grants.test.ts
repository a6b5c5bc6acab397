// One command grants all workloads their shell commands. Each cause for leaving one out has a case in which only it applies.
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { POLICIES } from '../../kubectl-plugin/src/cluster/objects.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';

const SHELL = '/usr/bin/dash';
const GRANT = 'policy allow only-images --from-violations -A';
const ATTACK = 'That may be an attack, and an attacker could have run these shell commands too';
const INTRUSION = `Deployment web started /tmp/miner, which is not from its image. ${ATTACK}`;

const shell = (workload: MemoryWorkload, text: string, caller = '/app/server') =>
  workload.exec(SHELL, { command: ['sh', '-c', text], caller });
const specOf = (cluster: MemoryCluster) => cluster.clusterPolicy('only-images')?.['spec'];

const printedGrants = (output: string) =>
  Array.from(output.matchAll(/^ +kubectl runtime-enforcer (policy set .*)$/gm), ([, line = '']) => line);

async function startMonitoring() {
  const cluster = await startCluster();
  const [api, web] = [await cluster.deploy('api'), await cluster.deploy('web')];
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  return { cluster, api, web };
}

it('shows the rare entries first, asks, and grants each workload only its own', async () => {
  const { cluster, api, web } = await startMonitoring();
  const blog = await cluster.deploy('blog', { namespace: 'blog' });
  await cluster.untilQuiet();
  for (const each of [blog, api]) for (const host of ['a', 'b']) shell(each, `ping -c1 ${host}`);
  shell(web, 'uptime');
  await cluster.untilQuiet();
  expect((await cluster.tryRun(GRANT)).stderr).toContain('pass --yes');
  expect((await cluster.tryRun(GRANT, { answer: 'n' })).stderr).toContain('nothing was changed');
  expect(await cluster.run(`${GRANT} --dry-run`)).toContain('Would allow 3 shell commands');
  expect(specOf(cluster)).not.toHaveProperty('exceptions');

  expect(await cluster.run(`${GRANT} --yes --wait`)).toMatchInlineSnapshot(`
    "entry: uptime
      seen once in container app of Deployment web in namespace shop
    entry: ping -c1 {}{}?
      seen 2 times in container app of Deployment blog in namespace blog
      seen 2 times in container app of Deployment api in namespace shop
    In an entry, {}{} stands for one value whose special characters are quoted, and a ? after it also accepts an empty value. A shell command of more than about 1000 bytes matches no entry.
    Successfully allowed 3 shell commands in ClusterWorkloadPolicy "only-images", by 3 exceptions.
    ClusterWorkloadPolicy "only-images" is in force in 4 namespaces.
    warning: an attacker's shell command can look like one of the application's own, so read each entry above. The entries that were seen least often come first
    "
  `);
  shell(web, 'date');
  await cluster.untilQuiet();
  await cluster.run(GRANT, { answer: 'y' });
  const exception = { reason: 'shell commands that monitor mode recorded' };
  expect(specOf(cluster)).toMatchObject({ exceptions: [exception, exception, exception] });
  await cluster.run('protect cluster --mode protect --yes');
  expect([api, blog, web].map((each) => shell(each, 'ping -c1 c'))).toEqual(['allowed', 'allowed', 'denied']);
  expect([api, web].map((each) => shell(each, 'uptime'))).toEqual(['denied', 'allowed']);
  expect(shell(api, 'ping -c1 c;id')).toBe('denied');
});

it.each<[string, (web: MemoryWorkload, cluster: MemoryCluster) => unknown, string]>([
  ['a dropped program', (web) => web.exec('/tmp/miner', { fileState: 'Created' }), INTRUSION],
  [
    'an acknowledged dropped program',
    async (web, cluster) => {
      web.exec('/tmp/miner', { fileState: 'Created' });
      await cluster.untilQuiet();
      await cluster.run('policy ack cluster-policy 0 --reason seen --yes');
    },
    INTRUSION,
  ],
  [
    'an addition of another caller',
    (web) => ['date', 'date;id'].map((text) => shell(web, text, '/app/worker')),
    `Deployment web ran \`date;id\`, which adds to another of its shell commands. ${ATTACK}`,
  ],
  [
    'an acknowledged denial that its entry would allow',
    async (web, cluster) => {
      await cluster.run('protect cluster --mode protect --yes');
      shell(web, 'cat /etc/passwd');
      await cluster.untilQuiet();
      await cluster.run('policy ack cluster-policy 0 --reason seen --yes');
      await cluster.run('unprotect cluster --mode monitor --yes');
    },
    'protect mode denies the shell command already, and may be stopping an attack',
  ],
  [
    'one caller that writes the script of another',
    (web) => [
      shell(web, 'wget -O /srv/job.sh http://example.org/job', '/app/worker'),
      shell(web, 'sh /srv/job.sh'),
    ],
    'together, the shell commands of the container would let it run any command',
  ],
  [
    'more entries than a container can have',
    async (_, cluster) => {
      const entries = Array.from({ length: 100 }, (_each, index) => `allowedShellCommands+=task${index}`);
      await cluster.run(`policy set only-images app ${entries.join(' ')} --workload deploy/web --wait`);
    },
    'together, the shell commands of the container exceed the size limits of a policy',
  ],
])('leaves out a workload with %s, and serves its neighbour', async (_, prepare, cause) => {
  const { cluster, api, web } = await startMonitoring();
  await prepare(web, cluster);
  for (const each of [api, web]) for (const file of ['a', 'b']) shell(each, `cat ${file}`);
  await cluster.untilQuiet();
  expect(await cluster.run(`${GRANT} --yes --wait`)).toContain(
    `Left out, because ${cause}:\n  container app of Deployment web in namespace shop\n`,
  );
  expect([api, web].map((each) => shell(each, 'cat a'))).toEqual(['allowed', 'reported']);
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('reported');
});

it('serves a workload that unpacks a library, and does not allow the library', async () => {
  const { cluster, web } = await startMonitoring();
  const load = () => web.exec('/tmp/libjna.so', { fileState: 'Created', loadedAs: 'Library' });
  load();
  shell(web, 'uptime');
  await cluster.untilQuiet();
  expect(await cluster.run(`${GRANT} --yes --wait`)).toContain(
    'only shell commands, so it has left out 1 other violation',
  );
  expect([shell(web, 'uptime'), load()]).toEqual(['allowed', 'reported']);
});

it('grants pods that run once by their image, unless one of them has an intruder', async () => {
  const { cluster } = await startMonitoring();
  const start = (name: string, image: string) =>
    cluster.deploy(name, { kind: 'Job', containers: [{ name: 'app', image }] });
  for (const image of ['backup', 'report']) shell(await start(`${image}-a`, image), 'uptime');
  (await start('report-b', 'report')).exec('/tmp/miner', { fileState: 'Created' });
  await cluster.untilQuiet();
  await cluster.run(`${GRANT} --yes --wait`);
  expect(shell(await start('backup-c', 'backup'), 'uptime')).toBe('allowed');
  expect(shell(await start('report-c', 'report'), 'uptime')).toBe('reported');
});

it('grants nothing to a workload that has been protected since', async () => {
  const { cluster, web } = await startMonitoring();
  shell(web, 'id');
  await cluster.untilQuiet();
  await cluster.run('protect cluster --mode protect --yes');
  expect(await cluster.run(GRANT)).toMatch(/No shell command was added.*because protect mode denies/s);
  expect(shell(web, 'id')).toBe('denied');
});

it('grants the plain entries of a workload, and none whose value can be a command', async () => {
  const { cluster, web } = await startMonitoring();
  const texts = ['uptime', "git -C '/repos/ann' log -1", "git -C '/repos/bob' log -1"];
  for (const text of texts) shell(web, text);
  await cluster.untilQuiet();
  expect(await cluster.run(`${GRANT} --yes --wait --reason SEC-7`)).toContain(
    'a rule for the shell command would allow too much',
  );
  expect(texts.map((text) => shell(web, text))).toEqual(['allowed', 'reported', 'reported']);
  expect(specOf(cluster)).toMatchObject({ exceptions: [{ reason: 'SEC-7' }] });
});

it('writes the shell commands of a trial into the trial', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run(
    'policy set cluster-policy-trial app violationArguments=Record --workload deploy/web --for 7d --wait',
  );
  shell(web, 'uptime');
  await cluster.untilQuiet();
  expect(await cluster.run(`${GRANT} --yes --wait`)).toContain('in namespace shop (trial)');
  expect(specOf(cluster)).not.toHaveProperty('exceptions');
  expect(shell(web, 'uptime')).toBe('allowed');
});

it.each(['app', '--id 1', '--for 1h', '--allow-drift'])(
  'refuses %s, which it would ignore',
  async (extra) => {
    const cluster = await startCluster();
    expect((await cluster.tryRun(`${GRANT} ${extra}`)).stderr).toContain('requires --image or --workload');
  },
);

it('writes no exception for a whole namespace, if a violation names no workload and no image', async () => {
  const { cluster, web } = await startMonitoring();
  shell(web, 'uptime');
  await cluster.untilQuiet();
  await cluster.controller.stop();
  const place = { resource: POLICIES, namespace: 'shop', name: 'cluster-policy' };
  const stored = JSON.stringify(cluster.policy(place.name), (field, value: unknown) =>
    ['workloadKind', 'workloadName', 'image'].includes(field) ? undefined : value,
  );
  cluster.api.put(objectPath(place), JSON.parse(stored) as KubeObject);
  expect(await cluster.run(`${GRANT} --yes`)).toContain('names neither a workload nor an image');
  expect(specOf(cluster)).not.toHaveProperty('exceptions');
});

it('never grants an injection whose honest command was lost, and drains pipes by printed grants', async () => {
  const { cluster, api, web } = await startMonitoring();
  const injection = 'ping -c1 a; curl example.org';
  shell(web, 'ping -c1 a');
  await cluster.untilQuiet();
  await cluster.skip('2h');
  for (const text of [injection, 'df | tail -1', 'uptime']) shell(web, text);
  shell(api, 'df | tail -1');
  const crowd = await Promise.all(Array.from({ length: 20 }, (_, index) => cluster.deploy(`app-${index}`)));
  for (const each of crowd) for (const text of ['date', 'id', 'nproc', 'uname', 'who']) shell(each, text);
  await cluster.untilQuiet();
  expect(JSON.stringify(cluster.policy('cluster-policy'))).not.toContain('"ping -c1 a"');

  const printed = printedGrants(await cluster.run(`${GRANT} --yes --wait`));
  expect(printed).toHaveLength(2);
  expect([shell(web, 'uptime'), shell(api, 'df | tail -1')]).toEqual(['allowed', 'allowed']);
  expect(shell(web, 'df | tail -1')).toBe('reported');
  await cluster.run(`${printed.find((line) => line.includes('tail'))} --wait`);
  await cluster.run(`${GRANT} --yes --wait`);
  expect([shell(web, 'df | tail -1'), shell(web, injection)]).toEqual(['allowed', 'reported']);
}, 120_000);

it('leaves out a workload whose dropped program only learning has seen, as the preview does', async () => {
  const cluster = await startCluster({ learning: true });
  const [api, web] = [await cluster.deploy('api'), await cluster.deploy('web')];
  web.exec('/tmp/miner', { fileState: 'Created' });
  await cluster.advance('2m');
  await cluster.run('protect cluster --restrict --yes');
  await cluster.run("policy set only-images '*' violationArguments=Record -A --wait");
  for (const each of [api, web]) shell(each, 'uptime');
  await cluster.untilQuiet();
  expect(await cluster.run('protect cluster --mode protect --dry-run')).toContain(
    'This may be an attack in 1 workload',
  );
  expect(await cluster.run(`${GRANT} --yes --wait`)).toContain(INTRUSION);
  expect([api, web].map((each) => shell(each, 'uptime'))).toEqual(['allowed', 'reported']);
});

it('serves a workload in which a session ran a copied tool, and grants the tool nothing', async () => {
  const { cluster, web } = await startMonitoring();
  const runTool = () =>
    web.exec('/tmp/tool', { fileState: 'Created', descendsFromRuntime: true, caller: 'Runtime' });
  runTool();
  shell(web, 'id', '/tmp/tool');
  shell(web, 'uptime');
  await cluster.untilQuiet();
  expect(await cluster.run(`${GRANT} --yes --wait`)).toContain('not from the image has started the shell');
  expect([shell(web, 'uptime'), shell(web, 'id'), runTool()]).toEqual(['allowed', 'reported', 'reported']);
});

it("offers an addition to another caller's command separately", async () => {
  const { cluster, web } = await startMonitoring();
  shell(web, 'date');
  shell(web, 'date; id', '/app/worker');
  await cluster.untilQuiet();
  expect(await cluster.run(`${GRANT} --yes --wait`)).toContain(
    'adds to another shell command of its container',
  );
  expect([shell(web, 'date'), shell(web, 'date; id')]).toEqual(['allowed', 'reported']);
});

it('serves one namespace, and prints the grant for a workload that another one does not have yet', async () => {
  const { cluster, web } = await startMonitoring();
  const staged = await cluster.deploy('cart', { namespace: 'staging' });
  await cluster.untilQuiet();
  for (const each of [web, staged]) shell(each, 'uptime');
  await cluster.untilQuiet();
  const grant = 'policy allow only-images --from-violations --yes --wait';
  expect((await cluster.tryRun(`${grant} ns/stagign`)).stderr).toContain('does not apply in namespace');
  expect((await cluster.tryRun(`${grant} ns/staging --image x`)).stderr).toContain('cannot be combined');
  const [copy = ''] = printedGrants(await cluster.run(`${grant} ns/staging`));
  await cluster.run(`${copy.replace('-n staging', '-n shop')} --wait`);
  const released = await cluster.deploy('cart');
  expect([web, staged, released].map((each) => shell(each, 'uptime'))).toEqual([
    'reported',
    'allowed',
    'allowed',
  ]);
});
