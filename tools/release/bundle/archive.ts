import { utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { runHostCommand } from '../../host/host-command.ts';

/** The earliest time that the ZIP format can store. */
const ZIP_EPOCH = new Date('1980-01-01T00:00:00Z');

/** Writes the given members of a directory to a .tar.gz. Times and owners are fixed, so the archive is reproducible. */
export async function writeTarGz(
  archive: string,
  directory: string,
  members: readonly string[],
): Promise<void> {
  const reproducible = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner'];
  const output = ['--use-compress-program=gzip -n', '-f', archive];
  await runHostCommand(['tar', '-c', ...reproducible, ...output, '-C', directory, ...members]);
}

/**
 * Writes the given files of a directory to a ZIP archive. To make the archive reproducible, it first resets the
 * modification times of those files on disk.
 *
 * @param archive the absolute path of the archive
 */
export async function writeZip(archive: string, directory: string, files: readonly string[]): Promise<void> {
  for (const file of files) await utimes(join(directory, file), ZIP_EPOCH, ZIP_EPOCH);
  await runHostCommand(['zip', '-q', '-X', archive, ...files], { cwd: directory, env: { TZ: 'UTC' } });
}
