import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { WITH_PROGRAMS } from '../../harness/runner/vitest-options.ts';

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
    ...WITH_PROGRAMS,
    include: ['test/cluster/kubectl/**/*.api.test.ts'],
    exclude: IS_WHOLE_SUITE ? [] : SLOW_FILES.map((name) => `**/${name}.api.test.ts`),
    globalSetup: [join(import.meta.dirname, '../../harness/plugin/package-plugin.ts')],
  },
});
