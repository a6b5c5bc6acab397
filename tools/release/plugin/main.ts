import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { REPOSITORY } from '../../host/repository.ts';
import { runScript } from '../command-line.ts';
import { buildPluginArchives } from './archives.ts';
import { hostPlatform, platformName, PLATFORMS, platformsNamed } from './platform.ts';

const OUTPUT = join(REPOSITORY, 'kubectl-plugin/dist');
const USAGE = `usage: npm run package -- [--release-url URL] [all | PLATFORM...]
Makes the plugin for this machine, or for the platforms named: ${PLATFORMS.map(platformName).join(', ')}.`;

await runScript('package', USAGE, async () => {
  const { values, positionals } = parseArgs({
    options: { 'release-url': { type: 'string' } },
    allowPositionals: true,
  });
  const platforms = positionals.length === 0 ? [hostPlatform()] : platformsNamed(positionals);
  await rm(OUTPUT, { recursive: true, force: true });
  const archives = await buildPluginArchives(platforms, OUTPUT, values['release-url']);
  await writeFile(
    join(OUTPUT, 'SHA256SUMS'),
    archives.map(({ sha256, name }) => `${sha256}  ${name}\n`).join(''),
  );
});
