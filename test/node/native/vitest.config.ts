import { defineConfig } from 'vitest/config';
import { REPOSITORY } from '../../../tools/host/repository.ts';

export default defineConfig({
  test: {
    root: REPOSITORY,
    include: ['{agent,controller,lib,test,tools}/**/*.native.test.ts'],
    exclude: ['**/{node_modules,build}/**'],
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 180_000,
    hookTimeout: 180_000,
    maxWorkers: 3,
    isolate: false,
  },
});
