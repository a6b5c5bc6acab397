import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { PluginError } from '../base/plugin-error.ts';

const INSPECT_TIMEOUT_MS = 30_000;

export type Engine = 'docker' | 'podman';

/** Matches what Docker and Podman print if they have no image of a name, or if no image can have that name. */
const NO_SUCH_IMAGE = /no such (?:image|object)|image not known|invalid reference format/i;

/** Says why an engine could not be asked for an image. */
export interface EngineProblem {
  readonly engine: Engine;
  readonly isInstalled: boolean;
  readonly problem: string;
}

/** Asks Docker or Podman whether it has an image locally. */
export function lookUpEngineImage(engine: Engine, image: string): 'found' | 'absent' | EngineProblem {
  const { status, signal, stderr, error } = spawnSync(engine, ['image', 'inspect', '--', image], {
    stdio: ['ignore', 'ignore', 'pipe'],
    encoding: 'utf8',
    timeout: INSPECT_TIMEOUT_MS,
  });
  if (status === 0) return 'found';
  const { code, message }: Partial<NodeJS.ErrnoException> = error ?? {};
  if (code === 'ENOENT')
    return { engine, isInstalled: false, problem: `the command ${engine} is not installed` };
  const failed = (problem: string) => ({ engine, isInstalled: true, problem });
  if (code === 'ETIMEDOUT')
    return failed(`${engine} did not answer within ${INSPECT_TIMEOUT_MS / 1_000} seconds`);
  const reason = message ?? stderr.trim().replaceAll(/\s+/g, ' ');
  if (NO_SUCH_IMAGE.test(reason)) return 'absent';
  const ending = signal ?? `exit code ${status}`;
  return failed(`${engine} could not be asked for the image: ${reason || ending}`);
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
