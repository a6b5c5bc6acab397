import { globSync, lstatSync, readlinkSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { runHostCommand } from '../../../tools/host/host-command.ts';

/** Runs a shell script in a root file system, with its own /proc and without a network. */
export async function runInRoot(root: string, script: string, ...args: readonly string[]): Promise<string> {
  const namespaces = ['--mount', '--pid', '--net', '--fork', '--mount-proc', `--root=${root}`];
  return await runHostCommand(['unshare', ...namespaces, '/bin/sh', '-ec', script, 'sh', ...args], {
    env: { PATH: '/usr/sbin:/usr/bin', LC_ALL: 'C', TMPDIR: '/tmp' },
  });
}

/** Writes files by relative path. Scripts get an execute bit. */
export async function writeFiles(root: string, files: Readonly<Record<string, string>>): Promise<void> {
  for (const [path, content] of Object.entries(files)) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), content, { mode: content.startsWith('#!') ? 0o755 : 0o644 });
  }
}

/** The files of a root file system that match the globs, and the shared libraries that they need. */
export async function selectFiles(root: string, globs: readonly string[]): Promise<ReadonlySet<string>> {
  const files = globs.flatMap((glob) => {
    const found = globSync(glob, { cwd: root });
    if (found.length === 0) throw new Error(`no file of the Debian packages matches ${glob}`);
    return found;
  });
  const linked = await runInRoot(
    root,
    'for file; do /lib64/ld-linux-x86-64.so.2 --list "/$file" 2>&1 || true; done',
    ...files.filter((file) => /bin\/|\.so$/.test(file)),
  );
  for (const [, path = ''] of linked.matchAll(/=> (?:\/usr)?\/(lib\/x86_64-linux-gnu\/\S+)/g)) {
    const library = `usr/${path}`;
    files.push(library);
    if (lstatSync(join(root, library)).isSymbolicLink())
      files.push(join(dirname(library), readlinkSync(join(root, library))));
  }
  return new Set(files);
}

/** Archives files with their parent directories, modes and owners. */
export async function archiveFiles(root: string, files: ReadonlySet<string>): Promise<Buffer> {
  const members = new Set(files);
  for (const member of members) if (member.includes('/')) members.add(dirname(member));
  const [list, archive] = [join(root, 'layer.list'), join(root, 'layer.tar')];
  await writeFile(list, [...members].toSorted().join('\n'));
  await runHostCommand(['tar', '-C', root, '--numeric-owner', '--no-recursion', '-cf', archive, '-T', list]);
  return await readFile(archive);
}
