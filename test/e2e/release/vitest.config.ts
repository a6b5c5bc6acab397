import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: ['test/e2e/release/*.image.test.ts'],
    testTimeout: 1_800_000,
    hookTimeout: 300_000,
    maxWorkers: 1,
  },
});
