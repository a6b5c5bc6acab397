import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import { bundleProgram } from './program-bundle.ts';
import { AGENT } from './agent-program.ts';

// A node needs this directory, Node and libbpf.
await bundleProgram(AGENT, join(REPOSITORY, 'agent/dist'));
