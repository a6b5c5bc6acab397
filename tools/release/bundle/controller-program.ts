import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import type { Program } from './program-bundle.ts';

export const CONTROLLER: Program = {
  name: 'controller',
  // The first flag enlarges V8's young generation. If few objects survive, V8 keeps it at 1 MiB, which fills up 50
  // times a second when all agents report. The second flag keeps V8 from optimizing WebAssembly, which would take 17
  // MiB for undici's HTTP parser.
  nodeFlags: ['--min-semi-space-size=4', '--liftoff-only'],
  // The connection to each agent has 80 KiB of buffers, which are mostly unused. These settings make glibc give each
  // buffer its own memory mapping, so that only the pages in use take up memory.
  environment: { MALLOC_MMAP_THRESHOLD_: '16384', MALLOC_TOP_PAD_: '0' },
  entryPoints: { controller: join(REPOSITORY, 'controller/src/main.ts') },
  builtFiles: [],
};
