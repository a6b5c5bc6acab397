import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/cluster/chart/**/*.chart.test.ts'],
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // Files that wait for a control plane can overlap with those that run helm.
    maxWorkers: 2,
    // Saves loading the modules again for each file.
    isolate: false,
  },
});
