import { defineConfig } from 'vitest/config';

/** These tests replace the clock and the random numbers of their process, so they share it with no other test. */
const CLUSTER_IN_MEMORY = 'test/{features,harness/memory-cluster}/**/*.test.ts';
/** These tests replace modules with `vi.mock`, which needs a process that has not loaded them and loads no other test. */
const WITH_MOCKS = ['agent/src/cluster/init-runs.test.ts', 'agent/src/policies/interrupted-edit.test.ts'];

export default defineConfig({
  test: {
    exclude: [
      '**/node_modules/**',
      '**/build/**',
      // Tests of other suites have a suffix such as `.guest`, `.api` or `.chart`.
      '**/*.*.test.ts',
    ],
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 180_000,
    hookTimeout: 180_000,
    // Tests wait half of the time.
    maxWorkers: 3,
    // Loading the modules again for each file would take a third of the CPU time.
    isolate: false,
    projects: [
      { extends: true, test: { name: 'features', include: [CLUSTER_IN_MEMORY] } },
      { extends: true, test: { name: 'mocks', include: WITH_MOCKS, isolate: true } },
      {
        extends: true,
        test: {
          name: 'parts',
          include: ['{lib,agent,controller,debugger,kubectl-plugin,test,tools}/**/*.test.ts'],
          exclude: [CLUSTER_IN_MEMORY, ...WITH_MOCKS],
        },
      },
    ],
  },
});
