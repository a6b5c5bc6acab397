import { copyFile, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { ARCHITECTURES } from '../host/architecture.ts';
import { fileDigest } from '../host/cache.ts';
import { runHostCommand } from '../host/host-command.ts';
import { printProgress } from '../host/progress.ts';
import { REPOSITORY } from '../host/repository.ts';
import { pushChart } from './chart.ts';
import { runScript } from './command-line.ts';
import { buildHostPackages, LOCAL_MAINTAINER } from './host-package/host-package.ts';
import { IMAGE_PROGRAMS } from './images/programs.ts';
import { pushImages, type PushOptions } from './images/push.ts';
import { buildPluginArchives } from './plugin/archives.ts';
import { type Platform, platformsNamed } from './plugin/platform.ts';
import { parseRegistryPath, withRegistryLogin } from './registry.ts';
import { checkVersion } from './version.ts';

const CHECKSUMS = 'SHA256SUMS';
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
  const directory = resolve(values.output);
  await checkVersion(REPOSITORY);
  const hasCosign = await runHostCommand(['cosign', 'version']).then(
    () => true,
    () => false,
  );
  if (!hasCosign && values.key !== undefined) throw new Error('--key needs cosign, which is not on PATH');
  await mkdir(directory, { recursive: true });
  if ((await readdir(directory)).length > 0) {
    throw new Error(`${directory} is not empty; delete it, or choose another --output`);
  }

  // These come first, so that a failed build pushes nothing.
  await writePluginFiles(platforms, directory, values['release-url']);
  for (const architecture of ARCHITECTURES) {
    printProgress(`packaging the agent for ${architecture.name}`);
    await buildHostPackages({ architecture, directory, maintainer: values.maintainer });
  }
  await withRegistryLogin(registry, async (loginFile) => {
    const options = { registry, loginFile, directory };
    const images = await pushImages(IMAGE_PROGRAMS, options);
    const chart = await pushChart(images, values['runbook-url'], options);
    const pushed = [...images, chart].map(({ repository, digest }) => `${repository}@${digest}`);
    await writeFile(join(directory, 'digests.txt'), `${pushed.join('\n')}\n`);
    await writeChecksums(directory);
    if (hasCosign) await sign(pushed, values.key, options);
    console.log(`${pushed.join('\n')}\n${directory}\n\nTo install it:
  helm install runtime-enforcer oci://${chart.repository} --version ${PRODUCT_VERSION} -n runtime-enforcer --create-namespace --set certificates.mode=generated${registry.isPlainHttp ? ' --plain-http' : ''}`);
  });
  if (!hasCosign) console.error('warning: the release is not signed, because cosign is not on PATH');
  if (values['release-url'] === undefined) {
    console.error("warning: without --release-url, krew's manifest works only with --archive");
  }
}

/** Keeps the archives, their bills of materials and the krew manifest. */
async function writePluginFiles(
  platforms: readonly Platform[],
  directory: string,
  releaseUrl: string | undefined,
): Promise<void> {
  const work = await mkdtemp(join(tmpdir(), 'runtime-enforcer-plugin-'));
  try {
    await buildPluginArchives(platforms, work, releaseUrl);
    for (const name of await readdir(work)) {
      if (/\.(tar\.gz|zip|cdx\.json|yaml)$/.test(name))
        await copyFile(join(work, name), join(directory, name));
    }
  } finally {
    await rm(work, { recursive: true });
  }
}

async function writeChecksums(directory: string): Promise<void> {
  let text = '';
  for (const name of (await readdir(directory)).toSorted()) {
    text += `${await fileDigest(join(directory, name))}  ${name}\n`;
  }
  await writeFile(join(directory, CHECKSUMS), text);
}

/**
 * Signs what was pushed, and the checksums. Without a key, cosign uses the OIDC identity of the job and Sigstore's public
 * log. With a key it publishes nothing outside the registry.
 */
async function sign(
  references: readonly string[],
  key: string | undefined,
  { registry, loginFile, directory }: PushOptions,
): Promise<void> {
  printProgress('signing with cosign');
  const identity =
    key === undefined ? [] : ['--key', key, '--use-signing-config=false', '--tlog-upload=false'];
  const env = { DOCKER_CONFIG: dirname(loginFile) };
  const http = `--allow-http-registry=${String(registry.isPlainHttp)}`;
  await runHostCommand(['cosign', 'sign', '--yes', '--recursive', http, ...identity, ...references], { env });
  const checksums = join(directory, CHECKSUMS);
  await runHostCommand([
    'cosign',
    'sign-blob',
    '--yes',
    ...identity,
    `--bundle=${checksums}.sigstore.json`,
    checksums,
  ]);
}

await runScript('release', USAGE, main);
