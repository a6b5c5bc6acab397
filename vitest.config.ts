import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: ['{lib,agent,controller,debugger,kubectl-plugin,test,tools}/**/*.test.ts'],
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
  },
});
