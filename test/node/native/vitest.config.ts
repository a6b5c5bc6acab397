import { defineConfig } from 'vitest/config';
import { WITH_PROGRAMS } from '../../harness/runner/vitest-options.ts';

export default defineConfig({
  test: {
    ...WITH_PROGRAMS,
    include: ['{agent,controller,lib,test,tools}/**/*.native.test.ts'],
    exclude: ['**/{node_modules,build}/**'],
  },
});
