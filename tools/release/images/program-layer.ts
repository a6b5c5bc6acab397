import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import { licenseTexts } from '../bundle/licenses.ts';
import { NODE_IN_IMAGE } from './base-layer.ts';
import type { Program } from '../bundle/program-bundle.ts';
import type { TarEntry } from './tar.ts';

const DIRECTORY = 'opt/runtime-enforcer';
const DOCUMENTS = 'usr/share/doc/runtime-enforcer';
const OWN_LICENSES = ['LICENSE', 'LICENSES/GPL-2.0-only.txt', 'LICENSES/MIT.txt', 'LICENSES/README.md'];

export function programInImage({ name }: Program): string {
  return `/${DIRECTORY}/${name}.mjs`;
}

/**
 * Returns the files of a program's own image layer: the bundle, a command for `kubectl exec`, the licences, and the
 * bill of materials.
 *
 * @param bundle the bundle's directory
 * @param npmPackages the directories of the bundled packages
 */
export async function createProgramLayer(
  program: Program,
  bundle: string,
  npmPackages: readonly string[],
  bill: string,
): Promise<readonly TarEntry[]> {
  const entries: TarEntry[] = [];
  for (const name of (await readdir(bundle)).toSorted()) {
    const path = join(bundle, name);
    const isExecutable = ((await stat(path)).mode & 0o111) !== 0;
    entries.push(file(`${DIRECTORY}/${name}`, await readFile(path), isExecutable));
  }
  // Node treats this file as CommonJS because it has no extension, so it must load the bundle with a dynamic import.
  const command = `#!${NODE_IN_IMAGE}\nimport('${programInImage(program)}');\n`;
  entries.push(file(`usr/local/bin/${program.name}`, command, true));
  for (const name of OWN_LICENSES) {
    entries.push(file(`${DOCUMENTS}/${name}`, await readFile(join(REPOSITORY, name))));
  }
  entries.push(file(`${DOCUMENTS}/THIRD-PARTY-LICENSES`, await licenseTexts(npmPackages)));
  entries.push(file(`${DOCUMENTS}/${program.name}.cdx.json`, bill));
  return entries;
}

function file(path: string, content: string | Buffer, isExecutable = false): TarEntry {
  const mode = isExecutable ? 0o755 : 0o644;
  return { kind: 'file', path, mode, content: typeof content === 'string' ? Buffer.from(content) : content };
}
