import { join } from 'node:path';
import { REPOSITORY } from '../../host/repository.ts';
import type { Program } from './program-bundle.ts';

/** Describes how the agent is bundled. Its second entry point is the worker thread that parses large policy files. */
export const AGENT: Program = {
  name: 'agent',
  // Limit V8's young generation to save memory. It would otherwise grow to 8 MiB while the modules load.
  // One background thread of V8 is enough for so small a heap.
  nodeFlags: ['--max-semi-space-size=1', '--v8-pool-size=1'],
  // Trust the image's certificate authorities, which are read on first use. Node would parse its own at every start.
  // The host package keeps those of Node, because the place of the authorities differs between distributions.
  environment: { NODE_OPTIONS: '--use-openssl-ca' },
  entryPoints: {
    agent: join(REPOSITORY, 'agent/src/main.ts'),
    'policy-parser-worker': join(REPOSITORY, 'agent/src/standalone/policy-parser-worker.ts'),
  },
  startModules: [
    'commands/command.ts',
    'commands/run.ts',
    'cluster/run-cluster.ts',
    'cluster/collector-export.ts',
    'cluster/serve-observers.ts',
  ].map((file) => join(REPOSITORY, 'agent/src', file)),
  builtFiles: [
    join(REPOSITORY, 'agent/native/build/enforcer_native.node'),
    join(REPOSITORY, 'bpf/build/enforcer.bpf.o'),
    join(REPOSITORY, 'bpf/build/probe.bpf.o'),
  ],
  compiledPackages: ['node-addon-api', 'node-api-headers'],
};
