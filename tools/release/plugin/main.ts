import { createHash } from 'node:crypto';
import { chmod, copyFile, readFile, rm, stat, writeFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { REPOSITORY } from '../../host/repository.ts';
import { COMPLETION_PROGRAM } from '@runtime-enforcer/kubectl-plugin/commands/usage';
import { writeTarGz, writeZip } from '../bundle/archive.ts';
import { bundlePlugin, type Bundle } from './bundle.ts';
import { createExecutable } from './executable.ts';
import { archiveName, createKrewManifest, type PublishedArchive } from './krew-manifest.ts';
import { licenseTexts } from '../bundle/licenses.ts';
import { findNodeRelease } from './node-release.ts';
import { hostPlatform, type Platform, platformName, PLATFORMS, executableName } from './platform.ts';

const OUTPUT = join(REPOSITORY, 'kubectl-plugin/dist');
const MEBIBYTE = 1_048_576;
/** Placeholder. A release passes --release-url. */
const NO_RELEASE_URL = 'https://release.invalid/runtime-enforcer';
const USAGE = `usage: npm run package -- [--release-url URL] [all | PLATFORM...]
Makes the plugin for this machine, or for the platforms named: ${PLATFORMS.map(platformName).join(', ')}.`;

/** The executable acts on the name that it is called by. krew rejects an archive that contains a link. */
const WPGEN_SCRIPT = `#!/usr/bin/env bash
exec -a wpgen "$(dirname "$(readlink -f "$0")")/kubectl-runtime_enforcer" "$@"
`;

/** Writes the archives, their checksums and the krew manifest to kubectl-plugin/dist. */
async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: { 'release-url': { type: 'string', default: NO_RELEASE_URL } },
    allowPositionals: true,
  });
  const named = positionals.flatMap((name) => (name === 'all' ? PLATFORMS.map(platformName) : name));
  const wanted = named.length === 0 ? [platformName(hostPlatform())] : named;
  const platforms = PLATFORMS.filter((platform) => wanted.includes(platformName(platform)));
  if (platforms.length !== new Set(wanted).size) {
    console.error(USAGE);
    return 2;
  }
  await rm(OUTPUT, { recursive: true, force: true });
  const bundle = await bundlePlugin(OUTPUT);
  const archives: PublishedArchive[] = [];
  for (const platform of platforms) archives.push(await packageFor(platform, bundle));
  const sums = archives.map(({ sha256, name }) => `${sha256}  ${name}\n`).join('');
  await writeFile(join(OUTPUT, 'SHA256SUMS'), sums);
  const manifest = createKrewManifest(PRODUCT_VERSION, values['release-url'].replace(/\/$/, ''), archives);
  await writeFile(join(OUTPUT, 'runtime-enforcer.yaml'), manifest);
  return 0;
}

async function packageFor(platform: Platform, bundle: Bundle): Promise<PublishedArchive> {
  const directory = join(OUTPUT, platformName(platform));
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
  const archive = join(OUTPUT, name);
  const files = (await readdir(directory)).toSorted();
  await (platform.os === 'windows' ? writeZip : writeTarGz)(archive, directory, files);
  const sha256 = createHash('sha256')
    .update(await readFile(archive))
    .digest('hex');
  const size = async (path: string) => `${((await stat(path)).size / MEBIBYTE).toFixed(1)} MiB`;
  console.log(`${name}: Node ${node.version}, ${await size(executable)}, archive ${await size(archive)}`);
  return { platform, name, sha256, files };
}

process.exitCode = await main();
