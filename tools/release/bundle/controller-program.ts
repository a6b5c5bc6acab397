import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import type { Program } from './program-bundle.ts';

export const CONTROLLER: Program = {
  name: 'controller',
  // If few objects survive, V8 keeps a 1 MiB young generation, which fills 50 times a second when all agents report.
  // Optimizing undici's HTTP parser, which is WebAssembly, takes 17 MiB.
  nodeFlags: ['--min-semi-space-size=4', '--liftoff-only'],
  // Each agent's connection has 80 KiB of buffers, mostly unused. As mappings of their own, only the used pages are resident.
  environment: { MALLOC_MMAP_THRESHOLD_: '16384', MALLOC_TOP_PAD_: '0' },
  entryPoints: { controller: join(REPOSITORY, 'controller/src/main.ts') },
  builtFiles: [],
};
