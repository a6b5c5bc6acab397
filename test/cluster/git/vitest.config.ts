import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/cluster/git/*.api.test.ts'],
    globalSetup: [join(import.meta.dirname, '../../harness/plugin/package-plugin.ts')],
    // Each attempt starts a program.
    expect: { poll: { timeout: 120_000, interval: 1_000 } },
    testTimeout: 600_000,
    hookTimeout: 300_000,
    maxWorkers: 2,
  },
});
