import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: ['test/cluster/packages/*.api.test.ts'],
    // The tests download Node, and compile the agent.
    testTimeout: 1_800_000,
    hookTimeout: 1_800_000,
    maxWorkers: 1,
  },
});
