import { glob } from 'node:fs/promises';
import { basename } from 'node:path';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/** The directories of .gitignore. */
const IGNORED: ReadonlySet<string> = new Set(['node_modules', 'build', 'dist', 'coverage']);

/** The sorted paths that match a glob, relative to the checkout. Needs no git, so it also works in a source archive. */
export async function sourceFiles(pattern: string): Promise<string[]> {
  const exclude = (path: string): boolean => IGNORED.has(basename(path));
  const found: string[] = [];
  for await (const path of glob(pattern, { cwd: REPOSITORY, exclude })) found.push(path);
  return found.sort();
}
