// The options that the vitest configurations of several suites share.

import { REPOSITORY } from '../../../tools/host/repository.ts';

/** Node loads the sources itself. Vite's loader would transform each file first, and slow down each use of an import. */
export const NATIVE_IMPORTS = { experimental: { viteModuleRunner: false, nodeLoader: false } };

/** The options of a suite whose tests start servers and other programs. */
export const WITH_PROGRAMS = {
  root: REPOSITORY,
  // These limits allow for a busy machine.
  expect: { poll: { timeout: 60_000 } },
  testTimeout: 300_000,
  hookTimeout: 300_000,
  // A worker waits for its programs most of the time.
  maxWorkers: 3,
  // Saves loading the modules again for each file.
  isolate: false,
  ...NATIVE_IMPORTS,
};
