import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { delimiter } from 'node:path';
import { narration } from '../runner/narration.ts';
import { playSection, quickStartSections, withMergedOutput } from './page-player.ts';
import { startWholeCluster } from './whole-cluster.ts';

const SHELL = '/bin/bash';
const INTERRUPTED_EXIT_CODE = 130;

/**
 * Runs and prints the quick start on a new cluster, in the network namespace that demo-cluster.ts creates.
 */
async function main(withShell: boolean): Promise<void> {
  const narrator = narration((line) => process.stdout.write(`${line}\n`));
  const sections = await quickStartSections();
  narrator.step(
    'A cluster: the control plane on this machine, a node with kubelet and containerd in a guest',
  );
  const cluster = await startWholeCluster('shop');
  const terminal = withMergedOutput(cluster);
  const interrupted = (): void => void cluster.stop().finally(() => process.exit(INTERRUPTED_EXIT_CODE));
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, interrupted);
  try {
    for (const section of sections.slice(0, -1)) await playSection(terminal, section, narrator);
    if (withShell) {
      narrator.print('Opening a shell with kubectl, the plugin and helm. Type `exit` to delete the cluster.');
      await shell(await cluster.user.environment());
    }
    for (const section of sections.slice(-1)) {
      await playSection(terminal, section, narrator).catch((error: unknown) => {
        // The user may already have cleaned up in the shell.
        if (!withShell) throw error;
        const [command = ''] = String(error).split('\n');
        narrator.print(`This cleanup command failed after the shell session: ${command}`);
      });
    }
  } finally {
    await cluster.stop();
  }
  narrator.print('Deleted the cluster, the node and the network.');
}

async function shell(environment: Readonly<Record<string, string>>): Promise<void> {
  const path = [environment['PATH'], process.env['PATH']].join(delimiter);
  const env = { ...process.env, ...environment, PATH: path, PS1: 'demo $ ' };
  const child = spawn(SHELL, ['--norc', '-i'], { env, stdio: 'inherit' });
  await once(child, 'exit');
}

await main(!process.argv.includes('--no-shell'));
