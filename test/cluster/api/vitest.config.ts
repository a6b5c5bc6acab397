import { defineConfig } from 'vitest/config';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { WITH_PROGRAMS } from '../../harness/runner/vitest-options.ts';

export default defineConfig({
  test: {
    ...WITH_PROGRAMS,
    include: ['test/cluster/api/**/*.api.test.ts'],
    exclude: IS_WHOLE_SUITE ? [] : ['**/debugger.api.test.ts'],
  },
});
