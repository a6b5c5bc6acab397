// An exception names a container, but the shell commands of a workload must outlast a new name of that container.
import { expect, it } from 'vitest';
import type { MemoryCluster } from '../harness/memory-cluster/cluster.ts';
import { MESH_LABEL, MESH_SIDECAR } from '../harness/memory-cluster/workload-objects.ts';
import { ALLOW, exceptionsIn, findCommands, shell, startRecording } from './rounds/scene.ts';

const APP = { name: 'app', image: 'shop/web:1' };
const RENAMED = { name: 'storefront', image: 'shop/web:2' };
const HELPER = { name: 'helper', image: 'shop/helper:1' };
const SET = 'policy set only-images app allowedShellCommands+=date --workload deploy/web --wait';
const EXPLAIN = 'explain deploy/web /usr/bin/dash -c storefront --caller /app/server';

async function startAllowed(line: string, containers = [APP]) {
  const cluster = await startRecording();
  const web = await cluster.deploy('web', { labels: { [MESH_LABEL]: 'true' } });
  await web.changeTemplate({ spec: { containers } });
  web.exec(...shell('date'));
  await cluster.untilQuiet();
  await cluster.run(line);
  await cluster.run('protect cluster --mode protect --yes');
  await cluster.untilQuiet();
  return { cluster, web };
}

async function runMove(cluster: MemoryCluster, printed: string): Promise<void> {
  const [line = ''] = findCommands(printed.slice(printed.indexOf('was renamed')), 'policy set');
  for (const each of line.split(' && kubectl runtime-enforcer ')) await cluster.run(each);
  await cluster.untilQuiet();
}

it.each([ALLOW, SET, 'policy allow only-images --from-violations --wait'])(
  'keeps the shell commands of "%s" through a rename, in one exception',
  async (line) => {
    const { cluster, web } = await startAllowed(line);
    expect(exceptionsIn(cluster)).toHaveLength(1);
    await web.changeTemplate({ spec: { containers: [RENAMED] } });
    expect(web.exec(...shell('date', { container: RENAMED.name }))).toBe('allowed');
    expect(web.exec(...shell('id', { container: RENAMED.name }))).toBe('denied');
    expect(web.exec(...shell('date', { container: MESH_SIDECAR.name }))).toBe('allowed');
    expect(web.exec(...shell('id', { container: MESH_SIDECAR.name }))).toBe('denied');
  },
);

it('keeps the shell commands if the image moves to another registry', async () => {
  const { web } = await startAllowed(ALLOW);
  await web.changeTemplate({ spec: { containers: [{ ...APP, image: 'mirror.example/shop/web:1' }] } });
  expect(web.exec(...shell('date'))).toBe('allowed');
});

it('gives a second container with the same image nothing', async () => {
  const { web } = await startAllowed(ALLOW, [APP, { ...APP, name: 'worker' }]);
  expect(web.exec(...shell('date', { container: 'worker' }))).toBe('denied');
});

it.each([
  SET.replace('+=', '-='),
  'policy set only-images app allowedShellCommands-=date --wait',
  `${SET} --for 0`,
  `${SET} --for 1h`,
])('leaves nothing allowed after "%s"', async (line) => {
  const { cluster, web } = await startAllowed(ALLOW);
  await cluster.run(line);
  await cluster.advance('61m');
  expect(web.exec(...shell('date'))).toBe('denied');
  expect(exceptionsIn(cluster)).toEqual([]);
});

it.each(['', ' -- sh -c date'])(
  'names an exception that no longer matches in "explain%s", and moves it',
  async (command) => {
    const { cluster, web } = await startAllowed(ALLOW, [APP, HELPER]);
    await web.changeTemplate({ spec: { containers: [RENAMED, HELPER] } });
    await cluster.untilQuiet();
    expect(await cluster.run(`${EXPLAIN} -- sh -c id`, { exitCode: 3 })).not.toContain('was renamed');
    const printed = await cluster.run(EXPLAIN + command, { exitCode: 3 });
    expect(printed).toContain('The exception for container app of Deployment web allows shell commands');
    expect(web.exec(...shell('date', { container: RENAMED.name }))).toBe('denied');
    await runMove(cluster, printed);
    expect(web.exec(...shell('date', { container: RENAMED.name }))).toBe('allowed');
    expect(exceptionsIn(cluster)).toMatchObject([{ container: RENAMED.name }]);
  },
);

it('does not take the exception of another container for a renamed one', async () => {
  const { cluster } = await startAllowed(ALLOW, [APP, HELPER]);
  const line = `${EXPLAIN.replace(RENAMED.name, HELPER.name)} -- sh -c date`;
  expect(await cluster.run(line, { exitCode: 3 })).not.toContain('was renamed');
});

it('names the container for every rule other than a shell command', async () => {
  const { cluster, web } = await startAllowed(SET.replace('+=date', '+=date allowedDrift+=/tmp/tool'));
  expect(exceptionsIn(cluster).map(({ container, executables }) => [container, executables])).toMatchObject([
    [undefined, { allowedShellCommands: ['date'] }],
    [APP.name, { allowedDrift: ['/tmp/tool'] }],
  ]);
  expect(exceptionsIn(cluster)[0]?.executables).not.toHaveProperty('allowedDrift');
  expect(web.exec(...shell('date'))).toBe('allowed');
});

it('repeats and renews a stored exception that names the only container', async () => {
  const { cluster, web } = await startAllowed(SET, [APP, HELPER]);
  await web.changeTemplate({ spec: { containers: [APP] } });
  expect(await cluster.run(SET)).toContain('No changes required');
  await cluster.run(`${SET} --for 1h`);
  await cluster.advance('61m');
  expect(web.exec(...shell('date'))).toBe('denied');
});

it.each([
  [APP.name, HELPER.name],
  [HELPER.name, APP.name],
])(
  'removes a shell command from %s after a second container was added, and leaves it to %s',
  async (one, other) => {
    const { cluster, web } = await startAllowed(SET);
    await web.changeTemplate({ spec: { containers: [APP, HELPER] } });
    const removeFrom = (name: string) =>
      cluster.run(SET.replace('app allowedShellCommands+', `${name} allowedShellCommands-`));
    const decide = () => [one, other].map((container) => web.exec(...shell('date', { container })));
    expect(await removeFrom(one)).toContain('every container of Deployment web');
    expect(decide()).toEqual(['denied', 'allowed']);
    await removeFrom(other);
    expect(decide()).toEqual(['denied', 'denied']);
    expect(exceptionsIn(cluster)).toEqual([]);
  },
);

it('does not restrict a sidecar that may start any shell', async () => {
  const { cluster, web } = await startAllowed(
    SET.replace('app allowedShellCommands+=date', `${MESH_SIDECAR.name} shells=Allow`),
  );
  await cluster.run(SET);
  expect(web.exec(...shell('id', { container: MESH_SIDECAR.name }))).toBe('allowed');
  expect(web.exec(...shell('id'))).toBe('denied');
});
