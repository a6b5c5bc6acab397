import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/cluster/plugin-output/**/*.api.test.ts'],
    exclude: IS_WHOLE_SUITE ? [] : ['**/escapes.api.test.ts'],
    globalSetup: [join(import.meta.dirname, '../../harness/plugin/package-plugin.ts')],
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // Each worker has its own, mostly idle, control plane.
    maxWorkers: 3,
    // Saves loading the modules again for each file.
    isolate: false,
  },
});
