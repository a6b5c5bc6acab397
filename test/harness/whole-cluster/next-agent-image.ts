import { cp, readFile, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { ImageTar } from '../vm/image-import.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const IMAGES = 'test.local/runtime-enforcer-next';
const HEADER = 'bpf/abi.h';
const VERSION = /^#define ABI_VERSION (\d+)$/m;
/** Excluded from the copy because they are large or not needed. */
const NOT_COPIED = ['node_modules', '.git'];

/** The chart's values for {@link createNextAgentImage}. */
export const NEXT_AGENT = { repository: `${IMAGES}/agent` };

/**
 * Builds the agent with a different ABI version, to simulate a release that must replace the pinned maps.
 *
 * @param directory receives the image and a copy of the sources
 */
export async function createNextAgentImage(directory: string): Promise<ImageTar> {
  const sources = join(directory, 'next');
  const filter = (path: string): boolean => !NOT_COPIED.includes(basename(path));
  await cp(REPOSITORY, sources, { recursive: true, preserveTimestamps: true, filter });
  await symlink(join(REPOSITORY, 'node_modules'), join(sources, 'node_modules'));
  const header = await readFile(join(sources, HEADER), 'utf8');
  const next = header.replace(VERSION, (_, version: string) => `#define ABI_VERSION ${Number(version) + 1}`);
  if (next === header)
    throw new Error(`${HEADER} does not define ABI_VERSION as a number in a line of its own`);
  await writeFile(join(sources, HEADER), next);
  const run = async (...argv: readonly [string, ...string[]]): Promise<string> =>
    await runHostCommand(argv, { cwd: sources });
  await run(process.execPath, 'agent/src/kernel/generate-abi.ts');
  await run('make', '-s', '-C', 'bpf');
  const printed = await run(
    process.execPath,
    'tools/release/images/main.ts',
    '--repository',
    IMAGES,
    '--output',
    directory,
    'agent',
  );
  const [ref = '', , , tarPath = ''] = printed.split('\n');
  return { ref, tarPath: tarPath.trim() };
}
