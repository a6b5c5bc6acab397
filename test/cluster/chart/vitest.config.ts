import { defineConfig } from 'vitest/config';
import { WITH_PROGRAMS } from '../../harness/runner/vitest-options.ts';

export default defineConfig({
  test: {
    ...WITH_PROGRAMS,
    include: ['test/cluster/chart/**/*.chart.test.ts'],
    // Files that wait for a control plane can overlap with those that run helm.
    maxWorkers: 2,
  },
});
