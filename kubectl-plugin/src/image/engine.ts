import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { PluginError } from '../base/plugin-error.ts';

const INSPECT_TIMEOUT_MS = 30_000;

export type Engine = 'docker' | 'podman';

/**
 * Returns whether Docker or Podman has an image locally. Returns false if the engine is not installed or not running.
 */
export function hasEngineImage(engine: Engine, image: string): boolean {
  const options = { stdio: 'ignore', timeout: INSPECT_TIMEOUT_MS } as const;
  return spawnSync(engine, ['image', 'inspect', '--', image], options).status === 0;
}

/**
 * Streams a local image as an archive. It runs the `docker` or `podman` command, because that command already knows how
 * to reach its engine through contexts, sockets and virtual machines.
 */
export async function* saveEngineImage(engine: Engine, image: string): AsyncGenerator<Buffer> {
  const child = spawn(engine, ['image', 'save', '--', image], { stdio: ['ignore', 'pipe', 'pipe'] });
  await once(child, 'spawn');
  const ended = Promise.all([text(child.stderr), once(child, 'close')]);
  try {
    yield* child.stdout;
    const [errors] = await ended;
    if (child.exitCode !== 0) throw new PluginError(`${engine} image save failed: ${errors.trim()}`);
  } finally {
    child.kill();
  }
}
