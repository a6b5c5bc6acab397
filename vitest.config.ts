import { defineConfig } from 'vitest/config';
import { NATIVE_IMPORTS } from './test/harness/runner/vitest-options.ts';

/** These tests replace the clock and the random numbers of their process, so they share it with no other test. */
const CLUSTER_IN_MEMORY = 'test/{features,harness/memory-cluster}/**/*.test.ts';
/** Each of these tests needs a process that runs no other test, or Vite's loader, which the other tests do not use. */
const ISOLATED = [
  // `vi.mock` replaces only a module that is not loaded yet, and affects later tests.
  'agent/src/cluster/init-runs.test.ts',
  'agent/src/kernel/file-checks.test.ts',
  'agent/src/policies/interrupted-edit.test.ts',
  'kubectl-plugin/src/forecast/readiness.test.ts',
  'agent/src/nri/credential-candidates.test.ts',
  'kubectl-plugin/src/cluster/compressed-response.test.ts',
  // Only Vite can load JSX.
  'kubectl-plugin/src/ui/page/components/workloads.test.ts',
  // In a shared process, an earlier test file could leave a call of `urgently` pending, which would delay this test's work.
  'agent/src/base/event-loop.test.ts',
  // Node reads the system's certificate authorities once in a process.
  'lib/kube/src/pooled-config.test.ts',
  // This test makes the next file read of the process fail. In a shared process, that could be a read of another test.
  'agent/src/standalone/directory-scan.test.ts',
  // This test collects everything that the process prints with `console.error`, which includes Node's warnings.
  'test/bench/agents-process.test.ts',
];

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
      // The longest of these tests computes for more than a minute on an idle core.
      {
        extends: true,
        test: { name: 'features', include: [CLUSTER_IN_MEMORY], testTimeout: 600_000, ...NATIVE_IMPORTS },
      },
      { extends: true, test: { name: 'isolated', include: ISOLATED, isolate: true } },
      {
        extends: true,
        test: {
          name: 'parts',
          include: ['{lib,agent,controller,debugger,kubectl-plugin,test,tools}/**/*.test.ts'],
          exclude: [CLUSTER_IN_MEMORY, ...ISOLATED],
          ...NATIVE_IMPORTS,
        },
      },
    ],
  },
});
