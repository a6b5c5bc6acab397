// Runs the commands of the guides for a cluster policy as a script with `set -e` does: without a terminal, and until one
// fails. Each command must print the lines that its guide shows.
import { mkdtempDisposable, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import {
  missingLine,
  parseSections,
  type PlayedCommand,
} from '../../harness/whole-cluster/played-document.ts';
import { ALLOW, pass, type Start } from './scene.ts';

const PLUGIN = 'kubectl runtime-enforcer ';
const PRODUCTION = await readGuide('production.md');
const RESTRICTION = await readGuide('restrict-a-cluster.md');
/** The table at the top of "Deny shells in a whole cluster". */
const STEPS = Array.from(
  RESTRICTION.matchAll(/^\| \d +\| `(.*?)` +\| `(.*?)`/gm),
  ([, ofNamespace = '', ofCluster = '']) => ({ ofNamespace, ofCluster }),
);

const PROTECTED = { hadOutage: false, normal: 'allowed', injection: 'denied' };

function readGuide(name: string): Promise<string> {
  return readFile(join(REPOSITORY, 'docs/guides', name), 'utf8');
}

function commandsOf(guide: string, ...titles: readonly string[]): PlayedCommand[] {
  return parseSections(guide)
    .filter(({ title }) => titles.length === 0 || titles.includes(title))
    .flatMap(({ parts }) => parts.filter((part) => typeof part !== 'string'));
}

/** Returns the command as the guide tells the readers who protect a namespace to type it. */
function forNamespace({ command }: PlayedCommand): PlayedCommand {
  const step = STEPS.find(({ ofCluster }) => command.includes(ofCluster));
  const adapted =
    step === undefined
      ? command.replace(' -A', ' -n shop')
      : command.replace(step.ofCluster, step.ofNamespace);
  return { command: adapted, expected: [] };
}

function greeting(name: string): Start {
  return ['/usr/bin/dash', { command: ['/bin/sh', '-c', `echo Hello ${name}`], isForked: true }];
}

/**
 * Plays commands beside the example's web server. Returns whether any command left a normal request denied, and what
 * happens at the end to a normal request and to an injection.
 */
async function play(cluster: MemoryCluster, commands: readonly PlayedCommand[]) {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'policies-'));
  const web = await cluster.deploy('web');
  const greet = (name: string) => web.exec(...greeting(name));
  let hadOutage = false;
  for (const { command, expected } of commands) {
    await cluster.untilQuiet();
    hadOutage ||= web.pods.some((pod) => pod.decide(...greeting('Rome')).verdict === 'denied');
    const names = /^for name in (.*); do /.exec(command)?.[1] ?? /\/proxy\/(.*)'$/.exec(command)?.[1];
    for (const name of names?.split(' ') ?? []) greet(name.replaceAll("'", ''));
    if (command.includes('rollout restart')) await web.rollOut();
    if (command.endsWith('--ready-after 7d --dry-run')) await pass(cluster, '8d');
    if (!command.startsWith(PLUGIN)) continue;
    // The guide shows `policy allow` with its question, and tells the authors of scripts to add the option.
    const line = command.slice(PLUGIN.length).replace(/--from-violations.*/, '$& --yes');
    const { code, stdout, stderr } = await cluster.tryRun(line.replace('policies/', directory.path));
    const shown = `$ ${command}\n${stdout}${stderr}`;
    expect(code, shown).toBe(line.startsWith('explain ') ? 3 : 0);
    // The pods in memory are numbered, while Kubernetes gives them random names.
    const printed = stdout.replace(directory.path, 'policies/').replaceAll(/-xxxx\d/g, '-x2x4l');
    expect(missingLine(expected, printed, stderr), shown).toBeUndefined();
  }
  await cluster.untilQuiet();
  return { hadOutage, normal: greet('world'), injection: greet('world;id') };
}

it('ends "Run in production" with a protected web server, and a cluster policy that knows no shell command', async () => {
  const cluster = await startCluster();
  expect(await play(cluster, commandsOf(PRODUCTION))).toEqual(PROTECTED);
  const spec = cluster.clusterPolicy('only-images')?.['spec'];
  expect(spec).toMatchObject({ mode: 'protect' });
  expect(JSON.stringify(spec)).not.toMatch(/shell|Record/i);
});

it('ends "Run in production" for a single namespace with a protected web server', async () => {
  const cluster = await startCluster();
  const commands = commandsOf(PRODUCTION).map(({ command }) => ({
    command: command.replace('protect cluster', 'protect namespace shop').replace(' -A', ' -n shop'),
    expected: [],
  }));
  expect(await play(cluster, commands)).toEqual(PROTECTED);
  expect(cluster.policy('only-images')?.['spec']).toMatchObject({ mode: 'protect' });
  expect(cluster.clusterPolicy('only-images')).toBeUndefined();
});

it('shows the four commands of the table in the examples', () => {
  const typed = commandsOf(RESTRICTION).map(({ command }) => command.replace(' --wait', ''));
  expect(STEPS).toHaveLength(4);
  for (const { ofCluster } of STEPS) expect(typed).toContain(`${PLUGIN}${ofCluster}`);
});

it('ends the procedure for the cluster with a protected web server', async () => {
  expect(await play(await startCluster(), commandsOf(RESTRICTION))).toEqual(PROTECTED);
});

it('ends the procedure for a namespace with a protected web server', async () => {
  const cluster = await startCluster();
  expect(await play(cluster, commandsOf(RESTRICTION).map(forNamespace))).toEqual(PROTECTED);
  expect(cluster.clusterPolicy('only-images')).toBeUndefined();
});

it('ends the changes of a cluster policy without a rule against shells', async () => {
  const commands = commandsOf(await readGuide('change-a-cluster-policy.md'));
  expect(await play(await startCluster(), commands)).toEqual({ ...PROTECTED, injection: 'allowed' });
});

it('allows the normal shell commands after a denial, and not the injection', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --record --mode protect');
  const titles = ['Read the evidence', 'If the workload needs it', 'Acknowledge a violation'];
  const commands = commandsOf(await readGuide('respond-to-a-denial.md'), ...titles);
  expect(await play(cluster, commands)).toEqual({ ...PROTECTED, hadOutage: true });
});

it('ends the suspicion of a workload with the command of the guide', async () => {
  const guide = await readGuide('respond-to-a-denial.md');
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --record');
  await cluster.advance('1s');
  const web = await cluster.deploy('web');
  for (const name of ['Oslo;id', 'Cairo', 'Lima', 'Oslo', 'Tokyo']) {
    web.exec(...greeting(name));
    await cluster.untilQuiet();
  }
  expect(await cluster.run(ALLOW)).not.toContain('Successfully allowed');
  const [command = ''] = /policy ack .*--harmless.*/.exec(guide) ?? [];
  await cluster.run(command.replace('--id ID', '--id 0'));
  await cluster.run(ALLOW);
  expect(['world', 'Oslo;id'].map((name) => web.exec(...greeting(name)))).toEqual(['allowed', 'reported']);
});
