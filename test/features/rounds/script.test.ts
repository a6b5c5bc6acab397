// Runs the commands of "Run in production" as a script with `set -e` does: without a terminal, and until one fails.
import { mkdtempDisposable, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { startCluster } from '../../harness/memory-cluster/cluster.ts';
import { pass, shell } from './scene.ts';

const GUIDE = await readFile(join(REPOSITORY, 'docs/guides/production.md'), 'utf8');
const [, PROCEDURE = '', ALTERNATIVES = ''] = GUIDE.split(/^## (?:Report|Protect all workloads at once)$/m);
const PLUGIN = 'kubectl runtime-enforcer ';

/** Plays a part of the guide beside the example's web server, and returns whether an injected command then runs. */
async function play(part: string): Promise<string> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'policies-'));
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  const greet = (name: string) => web.exec(...shell(`echo Hello ${name}`, { isForked: true }));
  for (const [, command = ''] of part.matchAll(/^\$ (.*)/gm)) {
    for (const name of ['Cairo', 'Lima', 'Oslo', 'Tokyo']) expect(greet(name), command).not.toBe('denied');
    await cluster.untilQuiet();
    if (command.includes('rollout restart')) await web.rollOut();
    if (command.endsWith('--ready-after 7d')) await pass(cluster, '8d');
    if (!command.startsWith(PLUGIN)) continue;
    const line = command.slice(PLUGIN.length).replace('policies/', directory.path);
    // The guide shows this command with its question, and tells the authors of scripts to add the option.
    await cluster.run(line.endsWith('--from-violations -A --wait') ? `${line} --yes` : line);
  }
  await cluster.untilQuiet();
  return greet('world;id');
}

it('ends the procedure with a protected web server', async () => {
  expect(await play(PROCEDURE)).toBe('denied');
});

it('ends the alternatives without a rule against shells', async () => {
  expect(await play(ALTERNATIVES)).toBe('allowed');
});
