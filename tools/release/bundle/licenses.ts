import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

const LICENSE_FILE = /^(licen[cs]e|copying|notice)/i;

/** Concatenates the licences of the packages in `directories`. Throws if a package declares none. */
export async function licenseTexts(directories: readonly string[]): Promise<string> {
  const texts = await Promise.all(directories.map(textOf));
  return texts.join('\n');
}

/** Reads the fields of an npm package's package.json that licence notices and bills of materials need. */
export async function readPackageManifest(directory: string) {
  const text = await readFile(join(directory, 'package.json'), 'utf8');
  return JSON.parse(text) as { readonly name: string; readonly version: string; readonly license?: string };
}

async function textOf(directory: string): Promise<string> {
  const { name, version, license } = await readPackageManifest(directory);
  const files = (await readdir(directory)).filter((file) => LICENSE_FILE.test(file)).toSorted();
  if (files.length === 0 && license === undefined) throw new Error(`${name} declares no licence`);
  const bodies = await Promise.all(files.map(async (file) => await readFile(join(directory, file), 'utf8')));
  return `${name} ${version} (${license ?? 'see below'})\n${'='.repeat(72)}\n${bodies.join('\n')}\n`;
}
