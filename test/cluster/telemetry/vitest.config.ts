import { defineConfig } from 'vitest/config';
import { WITH_PROGRAMS } from '../../harness/runner/vitest-options.ts';

export default defineConfig({
  test: {
    ...WITH_PROGRAMS,
    include: ['test/cluster/telemetry/**/*.telemetry.test.ts'],
  },
});
