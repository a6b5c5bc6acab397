import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { HostCommandError, runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/** Build inputs that are not part of the commit. */
const BUILD_PACKAGES = ['esbuild', '@esbuild', 'node-addon-api', 'node-api-headers'];

/** Returns a directory below `output` with the sources of a commit and the dependencies of its lock file. */
export async function checkOut(commit: string, output: string): Promise<string> {
  const sources = join(output, 'sources');
  const archive = join(sources, 'sources.tar');
  await mkdir(sources);
  try {
    await runHostCommand(['git', 'archive', `--output=${archive}`, commit], { cwd: REPOSITORY });
  } catch (cause) {
    if (!(cause instanceof HostCommandError)) throw cause;
    const remedy = 'fetch the whole history: git fetch --unshallow';
    throw new Error(`commit ${commit} cannot be read; ${remedy}\n${cause.message}`, { cause });
  }
  await runHostCommand(['tar', '-xf', archive], { cwd: sources });
  const install = ['ci', '--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
  await runHostCommand(['npm', ...install], { cwd: sources });
  for (const name of BUILD_PACKAGES) {
    await symlink(join(REPOSITORY, 'node_modules', name), join(sources, 'node_modules', name));
  }
  return sources;
}
