import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import type { Program } from './program-bundle.ts';

/** The agent as it is bundled: itself, and the thread that reads large policy files. */
export const AGENT: Program = {
  name: 'agent',
  // V8's optimizing compiler takes 5 MiB once it has run. By default, resolving the imports is enough to start it.
  nodeFlags: ['--invocation-count-for-turbofan=30000'],
  entryPoints: {
    agent: join(REPOSITORY, 'agent/src/main.ts'),
    'policy-parser-worker': join(REPOSITORY, 'agent/src/standalone/policy-parser-worker.ts'),
  },
  builtFiles: [
    join(REPOSITORY, 'agent/native/build/enforcer_native.node'),
    join(REPOSITORY, 'bpf/build/enforcer.bpf.o'),
    join(REPOSITORY, 'bpf/build/probe.bpf.o'),
  ],
  compiledPackages: ['node-addon-api', 'node-api-headers'],
};
