import { defineConfig } from 'vitest/config';
import { WITH_PROGRAMS } from '../../harness/runner/vitest-options.ts';

export default defineConfig({
  test: {
    ...WITH_PROGRAMS,
    include: ['test/node/nri/**/*.nri.test.ts'],
  },
});
