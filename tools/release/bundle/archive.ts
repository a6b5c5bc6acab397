import { utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { runHostCommand } from '../../host/host-command.ts';

/** The earliest time of the format. */
const ZIP_EPOCH = new Date('1980-01-01T00:00:00Z');

/** Archives members of a directory reproducibly. */
export async function writeTarGz(
  archive: string,
  directory: string,
  members: readonly string[],
): Promise<void> {
  const reproducible = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner'];
  const output = ['--use-compress-program=gzip -n', '-f', archive];
  await runHostCommand(['tar', '-c', ...reproducible, ...output, '-C', directory, ...members]);
}

/** Archives files of a directory reproducibly, and resets their times for that. @param archive an absolute path */
export async function writeZip(archive: string, directory: string, files: readonly string[]): Promise<void> {
  for (const file of files) await utimes(join(directory, file), ZIP_EPOCH, ZIP_EPOCH);
  await runHostCommand(['zip', '-q', '-X', archive, ...files], { cwd: directory, env: { TZ: 'UTC' } });
}
