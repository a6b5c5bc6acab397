import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { it, onTestFinished } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { archiveName } from '../../../tools/release/plugin/krew-manifest.ts';
import { hostPlatform } from '../../../tools/release/plugin/platform.ts';
import { PLUGIN_DIRECTORY } from '../../harness/plugin/package-plugin.ts';
import { expectWorkingPlugin } from './installed-plugin.ts';

it('runs from the archive for this machine', async () => {
  const unpacked = await mkdtemp(join(tmpdir(), 'runtime-enforcer with space-'));
  onTestFinished(async () => await rm(unpacked, { recursive: true }));
  const archive = join(PLUGIN_DIRECTORY, '..', archiveName(PRODUCT_VERSION, hostPlatform()));
  await runHostCommand(['tar', '-xzf', archive, '-C', unpacked]);
  await expectWorkingPlugin(`${unpacked}:/usr/bin:/bin`);
});
