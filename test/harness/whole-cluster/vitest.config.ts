import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/e2e/**/*.e2e.test.ts'],
    // One cluster at a time. The tests of a file depend on their order.
    fileParallelism: false,
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 900_000,
    hookTimeout: 600_000,
  },
});
