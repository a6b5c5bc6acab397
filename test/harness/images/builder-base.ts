import { cp, realpath, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY } from '../../../tools/host/repository.ts';

/**
 * Creates a replacement for the base image of the builder's Dockerfile, so that no test needs Docker Hub. Like that
 * image, it is Debian 12 with Node and npm, and without certificate authorities. Writes the directory `root`, and
 * `ROOT.tar` for `docker import`.
 */
export async function createBuilderBase(root: string): Promise<void> {
  const architecture = hostArchitecture().name;
  await bootstrapDebian({
    suite: 'bookworm',
    variant: 'minbase',
    architecture,
    packages: ['apt', 'libatomic1'],
    target: root,
  });
  const npm = await realpath((await runHostCommand(['sh', '-c', 'command -v npm'])).trim());
  await cp(dirname(dirname(npm)), join(root, 'usr/local/lib/npm'), { recursive: true });
  await symlink('../lib/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'));
  await cp(NODE_BINARY, join(root, 'usr/local/bin/node'));
  await runHostCommand(['tar', '-C', root, '--exclude=./dev/*', '-cf', `${root}.tar`, '.']);
}
