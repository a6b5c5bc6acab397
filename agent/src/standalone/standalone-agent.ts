import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { RunOptions } from '../options/run-options.ts';
import { createFileLearner } from '../learning/learner.ts';
import type { AgentMetrics } from '../base/metrics.ts';
import type { AgentStatus } from '../node/agent-status.ts';
import type { KernelHandles } from '../node/kernel-side.ts';
import { NodeAgent } from '../node/node-agent.ts';
import type { LineFile } from '../violations/line-file.ts';
import type { NodeViolation } from '../violations/node-violation.ts';
import { toViolationLine } from '../violations/violation-file.ts';
import { createViolationSource, createViolationTracker } from '../violations/violation-tracker.ts';
import { createDirectorySource } from './directory-source.ts';
import { createKnownPods } from './known-pods.ts';
import { createPolicyDirectory } from './policy-directory.ts';
import { createPolicyLoader } from './policy-loader.ts';
import { createPolicyParser } from './policy-parser.ts';
import { createPolicySet } from './policy-set.ts';
import { createPolicyStore } from './policy-store.ts';

export interface StandaloneAgent {
  /**
   * Loads the policies, connects to the container runtime, and resolves when the running containers are bound. If this
   * method rejects, call `stop`.
   */
  start(): Promise<void>;
  /** Stops the agent and writes its pending output. The BPF program and its maps are left for the caller to close. */
  stop(): Promise<void>;
  status(): Promise<AgentStatus>;
}

/** Creates an agent with policies from a directory. */
export function createStandaloneAgent(parts: {
  options: RunOptions;
  kernel: KernelHandles;
  /** The violations that the previous agent wrote to the violations file. Their counts are continued. */
  recovered: readonly NodeViolation[];
  file: LineFile | undefined;
  writeOut: (line: string) => boolean;
  log: Logger;
  metrics: AgentMetrics;
}): StandaloneAgent {
  const { options, kernel, recovered, file, writeOut, log, metrics } = parts;
  const { counters } = metrics;
  const { nodeName } = options;
  const policies = createPolicySet();
  const parser = createPolicyParser();

  const tracker = createViolationTracker({
    nodeName,
    source: createViolationSource({
      enforcer: kernel.enforcer,
      counters,
      policy: (key) => policies.policy(key),
    }),
    write: (violation) => {
      const text = toViolationLine(violation, new Date().toISOString());
      if (!writeOut(`${text}\n`)) counters.add('violation_lines_dropped_stdout');
      file?.write(text);
    },
    log,
    counters,
  });
  tracker.recover(recovered);

  const source = createDirectorySource(policies);
  const learner =
    options.learnDirectory === undefined
      ? undefined
      : createFileLearner({
          directory: options.learnDirectory,
          nodeName,
          isPromoted: (namespace, proposal) => policies.isPromoted(namespace, proposal),
          log,
          counters,
          learnCommands: options.learnCommands,
          learnsLoads: kernel.loadLearning?.covers,
          readRunning: async (container) => (await kernel.binder.running(container)).programs,
        });

  const node = new NodeAgent({
    options,
    kernel,
    tracker,
    learner,
    log,
    metrics,
    podSource: createKnownPods({
      stateDirectory: options.stateDirectory,
      hasImplicitPolicy: (namespace) => kernel.binder.implicit.keys(namespace).length > 0,
      log,
      failures: metrics.failures,
    }),
    policies: source,
  });
  const directory =
    options.policyDirectory === undefined
      ? undefined
      : createPolicyDirectory({
          directory: options.policyDirectory,
          onChanges: (changes) => loader.load(changes),
          onScanned: () => loader.start(),
          log,
          counters,
        });
  const store = createPolicyStore({
    dataDirectory: options.dataDirectory ?? options.stateDirectory,
    policyDirectory: options.policyDirectory ?? '',
    policiesOf: (name) => policies.inForceFor(name),
    log,
    failures: metrics.failures,
  });
  const loader = createPolicyLoader({
    store,
    parser,
    policies,
    log,
    counters,
    directory: options.policyDirectory ?? '',
    applier: node.applier,
  });

  return {
    async start() {
      await kernel.loadLearning?.attach();
      await learner?.start();
      await directory?.start();
      kernel.table.complete();
      node.observe();
      await node.start();
    },
    async stop() {
      await directory?.stop();
      await node.stop();
      await learner?.stop();
      await parser.stop();
      await store.stop();
    },
    status: async () => ({ ...(await node.status()), rejectedFiles: loader.rejectedFiles() }),
  };
}
