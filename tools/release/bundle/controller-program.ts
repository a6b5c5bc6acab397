import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import type { Program } from './program-bundle.ts';

export const CONTROLLER: Program = {
  name: 'controller',
  // The first flag enlarges V8's young generation, so that it is collected less often when the agents report. The
  // second flag saves memory, by keeping V8 from optimizing the WebAssembly of undici's HTTP parser.
  nodeFlags: ['--min-semi-space-size=4', '--liftoff-only'],
  // These settings make glibc prefer a separate memory mapping for each large buffer, such as those of the connections
  // to the agents. Pages of such a mapping take up memory only once they are used.
  environment: { MALLOC_MMAP_THRESHOLD_: '16384', MALLOC_TOP_PAD_: '0' },
  entryPoints: { controller: join(REPOSITORY, 'controller/src/main.ts') },
  builtFiles: [],
};
