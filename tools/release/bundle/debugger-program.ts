import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import type { Program } from './program-bundle.ts';

export const DEBUGGER: Program = {
  name: 'debugger',
  entryPoints: { debugger: join(REPOSITORY, 'debugger/src/main.ts') },
  builtFiles: [],
};
