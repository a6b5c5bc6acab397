import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/cluster/telemetry/**/*.telemetry.test.ts'],
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    hookTimeout: 300_000,
  },
});
