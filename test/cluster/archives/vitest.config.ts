import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: ['test/cluster/archives/*.api.test.ts'],
    // The tests download Node, and compile Go tools.
    testTimeout: 1_800_000,
    hookTimeout: 1_800_000,
    maxWorkers: 1,
  },
});
