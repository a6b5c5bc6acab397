import { chmod, copyFile, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { COMPLETION_PROGRAM } from '@runtime-enforcer/kubectl-plugin/commands/usage';
import { fileDigest } from '../../host/cache.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { writeTarGz, writeZip } from '../bundle/archive.ts';
import { licenseTexts } from '../bundle/licenses.ts';
import { createBillOfMaterials } from '../images/bill-of-materials.ts';
import { type Bundle, bundlePlugin } from './bundle.ts';
import { createExecutable } from './executable.ts';
import { archiveName, createKrewManifest, type PublishedArchive } from './krew-manifest.ts';
import { findNodeRelease } from './node-release.ts';
import { executableName, type Platform, platformName } from './platform.ts';

const MEBIBYTE = 1_048_576;
/**
 * The dummy URL that the krew manifest gets if no release URL is given. Such a manifest works only with `--archive`.
 */
const NO_RELEASE_URL = 'https://release.invalid/runtime-enforcer';

/**
 * The script that starts the plugin's executable under the name `wpgen`, which selects that command. A symbolic link
 * would do the same, but krew rejects an archive that contains a link.
 */
const WPGEN_SCRIPT = `#!/usr/bin/env bash
exec -a wpgen "$(dirname "$(readlink -f "$0")")/kubectl-runtime_enforcer" "$@"
`;

/**
 * Writes the krew manifest and, for each platform, the plugin's archive, its unpacked contents and its bill of
 * materials.
 *
 * @param output the absolute path of the output directory
 * @param releaseUrl the URL under which the archives will be published, without the final `/vVERSION/FILE`
 */
export async function buildPluginArchives(
  platforms: readonly Platform[],
  output: string,
  releaseUrl = NO_RELEASE_URL,
): Promise<readonly PublishedArchive[]> {
  const bundle = await bundlePlugin(output);
  const archives: PublishedArchive[] = [];
  for (const platform of platforms) archives.push(await packageFor(platform, bundle, output));
  const manifest = createKrewManifest(PRODUCT_VERSION, releaseUrl.replace(/\/$/, ''), archives);
  await writeFile(join(output, 'runtime-enforcer.yaml'), manifest);
  return archives;
}

async function packageFor(platform: Platform, bundle: Bundle, output: string): Promise<PublishedArchive> {
  const directory = join(output, platformName(platform));
  const node = await findNodeRelease(platform);
  const executable = join(directory, executableName('kubectl-runtime_enforcer', platform));
  await copyFile(await createExecutable(bundle.file, join(directory, 'build'), platform, node), executable);
  await rm(join(directory, 'build'), { recursive: true });
  if (platform.os === 'windows') await copyFile(executable, join(directory, 'wpgen.exe'));
  else {
    const scripts = { 'kubectl_complete-runtime_enforcer': COMPLETION_PROGRAM, wpgen: WPGEN_SCRIPT };
    for (const [file, text] of Object.entries(scripts)) {
      await writeFile(join(directory, file), text);
      await chmod(join(directory, file), 0o755);
    }
  }
  await copyFile(join(REPOSITORY, 'LICENSE'), join(directory, 'LICENSE'));
  const licenses = await licenseTexts([...bundle.packages, node.licensePackage]);
  await writeFile(join(directory, 'THIRD-PARTY-LICENSES'), licenses);
  const name = archiveName(PRODUCT_VERSION, platform);
  const archive = join(output, name);
  const files = (await readdir(directory)).toSorted();
  await (platform.os === 'windows' ? writeZip : writeTarGz)(archive, directory, files);
  const bill = await createBillOfMaterials('kubectl-runtime_enforcer', PRODUCT_VERSION, {
    kind: 'package',
    architecture: platform.arch,
    nodeVersion: node.version,
    npmPackages: [...new Set(bundle.packages)],
  });
  await writeFile(archive.replace(/\.(tar\.gz|zip)$/, '.cdx.json'), bill);
  const size = async (path: string) => `${((await stat(path)).size / MEBIBYTE).toFixed(1)} MiB`;
  console.log(`${name}: Node ${node.version}, ${await size(executable)}, archive ${await size(archive)}`);
  return { platform, name, sha256: await fileDigest(archive), files };
}
