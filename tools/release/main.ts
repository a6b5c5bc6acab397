import { copyFile, mkdir, mkdtempDisposable, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { ARCHITECTURES } from '../host/architecture.ts';
import { fileDigest } from '../host/cache.ts';
import { printProgress } from '../host/progress.ts';
import { REPOSITORY } from '../host/repository.ts';
import { findHelm, pushChart } from './chart.ts';
import { runScript } from './command-line.ts';
import { buildHostPackages, LOCAL_MAINTAINER } from './host-package/host-package.ts';
import { IMAGE_PROGRAMS } from './images/programs.ts';
import { pushImages } from './images/push.ts';
import { buildPluginArchives } from './plugin/archives.ts';
import { type Platform, platformsNamed } from './plugin/platform.ts';
import { checkPush } from './push-check.ts';
import { chartRepository, parseRegistryPath, withRegistryLogin } from './registry.ts';
import { openSigner } from './signing.ts';
import { checkVersion } from './version.ts';

const CHECKSUMS = 'SHA256SUMS';
/**
 * The subdirectory of the output that holds the files until the release is complete. The output must otherwise be
 * empty, so this lets the command run again after a failure.
 */
const UNFINISHED = '.unfinished';
const USAGE = `usage: npm run release -- --registry REGISTRY/PATH [--plain-http] [--key COSIGN-KEY] [--output DIRECTORY]
         [--release-url URL] [--runbook-url URL] [--maintainer "NAME <ADDRESS>"] [--platform PLATFORM]...
Pushes the images and the chart, writes the files of a release, and signs them if cosign is installed.`;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      registry: { type: 'string' },
      'plain-http': { type: 'boolean', default: false },
      key: { type: 'string' },
      output: { type: 'string', default: join(REPOSITORY, 'dist/release') },
      'release-url': { type: 'string' },
      'runbook-url': { type: 'string', default: '' },
      maintainer: { type: 'string', default: LOCAL_MAINTAINER },
      platform: { type: 'string', multiple: true, default: ['all'] },
    },
  });
  if (values.registry === undefined) throw new UsageError('--registry is required');
  const registry = parseRegistryPath('--registry', values.registry, { isPlainHttp: values['plain-http'] });
  const platforms = platformsNamed(values.platform);
  const output = resolve(values.output);
  await checkVersion(REPOSITORY);
  await mkdir(output, { recursive: true });
  if ((await readdir(output)).some((name) => name !== UNFINISHED)) {
    throw new Error(`${output} is not empty; delete it, or choose another --output`);
  }
  await checkPush(registry, [
    ...IMAGE_PROGRAMS.map(({ program }) => program.name),
    chartRepository(registry),
  ]);
  const signer = await openSigner(values.key);
  const helm = await findHelm();
  const directory = join(output, UNFINISHED);
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory);

  // Build the plugin and the host packages before pushing, so that nothing is pushed if one of those builds fails.
  await writePluginFiles(platforms, directory, values['release-url']);
  for (const architecture of ARCHITECTURES) {
    printProgress(`packaging the agent for ${architecture.name}`);
    await buildHostPackages({ architecture, directory, maintainer: values.maintainer });
  }
  await withRegistryLogin(registry, async (loginFile) => {
    const options = { registry, loginFile, directory };
    const images = await pushImages(IMAGE_PROGRAMS, options);
    const chart = await pushChart(images, { ...options, helm, runbookUrl: values['runbook-url'] });
    const pushed = [...images, chart].map(({ repository, digest }) => `${repository}@${digest}`);
    await writeFile(join(directory, 'digests.txt'), `${pushed.join('\n')}\n`);
    await writeChecksums(directory);
    await signer?.signReferences(pushed, options);
    await signer?.signFile(join(directory, CHECKSUMS));
    for (const name of await readdir(directory)) await rename(join(directory, name), join(output, name));
    await rm(directory, { recursive: true });
    console.log(`${pushed.join('\n')}\n${output}\n\nTo install it:
  helm install runtime-enforcer oci://${chart.repository} --version ${PRODUCT_VERSION} -n runtime-enforcer --create-namespace --set certificates.mode=generated${registry.isPlainHttp ? ' --plain-http' : ''}`);
  });
  if (signer === undefined)
    console.error('warning: the release is not signed, because cosign is not on PATH');
  if (values['release-url'] === undefined) {
    console.error("warning: without --release-url, krew's manifest works only with --archive");
  }
}

/**
 * Builds the kubectl plugin, and copies only its archives, their bills of materials and the krew manifest to
 * `directory`.
 */
async function writePluginFiles(
  platforms: readonly Platform[],
  directory: string,
  releaseUrl: string | undefined,
): Promise<void> {
  await using work = await mkdtempDisposable(join(tmpdir(), 'runtime-enforcer-plugin-'));
  await buildPluginArchives(platforms, work.path, releaseUrl);
  for (const name of await readdir(work.path)) {
    if (/\.(tar\.gz|zip|cdx\.json|yaml)$/.test(name))
      await copyFile(join(work.path, name), join(directory, name));
  }
}

async function writeChecksums(directory: string): Promise<void> {
  let text = '';
  for (const name of (await readdir(directory)).toSorted()) {
    text += `${await fileDigest(join(directory, name))}  ${name}\n`;
  }
  await writeFile(join(directory, CHECKSUMS), text);
}

await runScript('release', USAGE, main);
