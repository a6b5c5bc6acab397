import { readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { build } from 'esbuild';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { Progress } from '../../../tools/host/progress.ts';
import { checkOut } from './released-sources.ts';

/** The commit from which on all that an agent stores must be taken over. Never raised. */
export const FIRST_AGENT_COMMIT = 'fd2c9938a1a403dac9601170fb14d123a1f063b0';
/** To be raised when first-agent-pins.mjs changes. */
const RECIPE = '1';
const PINS_ENTRY = join(import.meta.dirname, 'first-agent-pins.mjs');

/** The agent of {@link FIRST_AGENT_COMMIT}, built from this repository's history. */
export interface FirstAgent {
  /** What is shipped of it: `agent.mjs`, its addon and kernel objects. */
  readonly directory: string;
  /** A program that fills and pins its maps; see first-agent-pins.mjs. */
  readonly pinsProgram: string;
}

/**
 * Builds it once for this machine.
 *
 * @throws Error naming the remedy where the history of this clone does not reach back to it; HostCommandError
 */
export async function firstAgent(progress: Progress): Promise<FirstAgent> {
  const asset: Asset = {
    kind: 'first-agent',
    key: contentKey([RECIPE, FIRST_AGENT_COMMIT]),
    title: `the agent of commit ${FIRST_AGENT_COMMIT.slice(0, 7)}`,
    make: buildFirstAgent,
  };
  const directory = await cachedAsset(asset, progress);
  return { directory: join(directory, 'agent'), pinsProgram: join(directory, 'pins.mjs') };
}

async function buildFirstAgent(directory: string): Promise<void> {
  const sources = await checkOut(FIRST_AGENT_COMMIT, directory);
  await runHostCommand(['npm', 'run', '--silent', 'build'], { cwd: sources });
  await build({
    stdin: { contents: await readFile(PINS_ENTRY, 'utf8'), resolveDir: sources, loader: 'js' },
    outfile: join(directory, 'pins.mjs'),
    bundle: true,
    platform: 'node',
    format: 'esm',
    logLevel: 'silent',
  });
  await rename(join(sources, 'agent/dist'), join(directory, 'agent'));
  await rm(sources, { recursive: true });
}
