import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buildGuestPrograms } from '../guest-programs/build.ts';
import { withFileLock } from '../../../tools/host/file-lock.ts';
import { cacheDirectory } from '../../../tools/host/cache.ts';
import type { PayloadItem } from '../vm/guest-initramfs.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const AGENT_IN_GUEST = '/run/payload/agent';

/** Builds the shipped agent and returns its files for a guest, with the marker program. */
export async function agentPayload(): Promise<readonly PayloadItem[]> {
  printProgress('building the agent');
  const files = await withFileLock(join(cacheDirectory(), 'locks', 'build'), buildAndRead, () =>
    printProgress('waiting for another process that builds'),
  );
  const { marker } = await buildGuestPrograms();
  return [...files, { path: '/run/payload/marker', source: marker }];
}

/** Reads the files into memory, because another suite's build can replace them before the guest starts. */
async function buildAndRead(): Promise<readonly PayloadItem[]> {
  await runHostCommand(['npm', 'run', '--silent', 'build'], { cwd: REPOSITORY });
  const dist = join(REPOSITORY, 'agent', 'dist');
  const read = async (name: string): Promise<PayloadItem> => ({
    path: `${AGENT_IN_GUEST}/${name}`,
    source: await readFile(join(dist, name)),
  });
  return await Promise.all((await readdir(dist)).map(read));
}
