import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import { bundleProgram } from './program-bundle.ts';
import { AGENT } from './agent-program.ts';

// Bundles the agent into agent/dist. To run the agent, a node needs only that directory, Node.js and libbpf.
await bundleProgram(AGENT, join(REPOSITORY, 'agent/dist'));
