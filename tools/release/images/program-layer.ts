import { readdir, readFile, stat, mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { type Architecture, hostArchitecture } from '../../host/architecture.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { licenseTexts } from '../bundle/licenses.ts';
import { NODE_IN_IMAGE } from './base-layer.ts';
import { type Program, bundleProgram } from '../bundle/program-bundle.ts';
import { type TarEntry, fileEntry } from './tar.ts';
import { createBillOfMaterials } from './bill-of-materials.ts';
import { ADDON_FILE, withAddonFor } from './cross-build.ts';
import { debianRelease, type UnpackedPackages } from './debian-packages.ts';
import { buildGate, NANOPB_PACKAGE } from './gate-build.ts';
import { packageFiles, packageNotice, packagesOf } from './package-files.ts';
import type { ImageProgram } from './programs.ts';
import { sharedLibraries } from './shared-libraries.ts';

const DIRECTORY = 'opt/runtime-enforcer';
const DOCUMENTS = 'usr/share/doc/runtime-enforcer';
const OWN_LICENSES = ['LICENSE', 'LICENSES/GPL-2.0-only.txt', 'LICENSES/MIT.txt', 'LICENSES/README.md'];

export function programInImage({ name }: Program): string {
  return `/${DIRECTORY}/${name}.mjs`;
}

/**
 * Returns the files of a program's own image layer: the bundle, the gate if the image has it, the libraries of the addon,
 * a command for `kubectl exec`, the licences, and the bill of materials.
 *
 * @param basePackages the Debian packages of the base layer, which the bill of materials lists too
 */
export async function createProgramLayer(
  image: ImageProgram,
  architecture: Architecture,
  packages: UnpackedPackages,
  basePackages: readonly string[],
): Promise<{ readonly entries: readonly TarEntry[]; readonly bill: string }> {
  const program = await withAddonFor(image.program, architecture);
  const gate = image.hasGate === true ? [await buildGate(architecture)] : [];
  const linked = image.hasGate === true ? [NANOPB_PACKAGE] : [];
  await using bundle = await mkdtempDisposable(join(tmpdir(), 'runtime-enforcer-bundle-'));
  const npmPackages = await bundleProgram(
    { ...program, builtFiles: [...program.builtFiles, ...gate] },
    bundle.path,
    {
      isForThisNode: architecture.name === hostArchitecture().name,
    },
  );
  const addons = program.builtFiles.filter((file) => file.endsWith(ADDON_FILE));
  const libraries = await sharedLibraries(addons, architecture, packages);
  const debian = new Set([...basePackages, ...packagesOf(libraries), ...linked]);
  const bill = await createBillOfMaterials(program.name, PRODUCT_VERSION, {
    kind: 'image',
    debian: {
      release: await debianRelease(packages),
      packages: packages.packages.filter(({ name }) => debian.has(name)),
    },
    architecture: architecture.name,
    nodeVersion: process.versions.node,
    npmPackages,
  });

  const entries = [...(await packageFiles(libraries, packages))];
  for (const name of (await readdir(bundle.path)).toSorted()) {
    const path = join(bundle.path, name);
    const isExecutable = ((await stat(path)).mode & 0o111) !== 0;
    entries.push(fileEntry(`${DIRECTORY}/${name}`, await readFile(path), isExecutable ? 0o755 : 0o644));
  }
  // Node treats this file as CommonJS because it has no extension, so it must load the bundle with a dynamic import.
  const command = `#!${NODE_IN_IMAGE}\nimport('${programInImage(program)}');\n`;
  entries.push(fileEntry(`usr/local/bin/${program.name}`, command, 0o755));
  for (const name of OWN_LICENSES) {
    entries.push(fileEntry(`${DOCUMENTS}/${name}`, await readFile(join(REPOSITORY, name))));
  }
  entries.push(fileEntry(`${DOCUMENTS}/THIRD-PARTY-LICENSES`, await licenseTexts(npmPackages)));
  entries.push(fileEntry(`${DOCUMENTS}/${program.name}.cdx.json`, bill));
  for (const name of linked) entries.push(...(await packageNotice(name, packages)));
  return { entries, bill };
}
