import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/cluster/api/**/*.api.test.ts'],
    exclude: IS_WHOLE_SUITE ? [] : ['**/debugger.api.test.ts'],
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    // A control plane each, which waits most of the time.
    maxWorkers: 3,
    hookTimeout: 300_000,
    // Saves loading the modules again for each file.
    isolate: false,
  },
});
