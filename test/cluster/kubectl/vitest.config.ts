import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';

/** The files that run only when the suite is named. */
const SLOW_FILES = [
  'company*',
  'connection',
  'doctor',
  'exceptions',
  'excluded-nodes',
  'helm',
  'manual',
  'shells',
  'usual-cluster',
  'workload-names',
];

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['test/cluster/kubectl/**/*.api.test.ts'],
    exclude: IS_WHOLE_SUITE ? [] : SLOW_FILES.map((name) => `**/${name}.api.test.ts`),
    globalSetup: [join(import.meta.dirname, '../../harness/plugin/package-plugin.ts')],
    // Every command starts two programs, on a machine that may be busy.
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // Each worker has its own, mostly idle, control plane.
    maxWorkers: 3,
    // Saves loading the modules again for each file.
    isolate: false,
  },
});
