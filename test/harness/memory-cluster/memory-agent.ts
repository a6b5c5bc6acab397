// The real agent of one node, from its policy watch to its maps. It is assembled as `ownership-period.ts` and
// `kernel-side.ts` do, on the kernel in memory.

import { type AgentMetrics, startMetrics } from '@runtime-enforcer/agent/base/metrics';
import { createClusterAgent } from '@runtime-enforcer/agent/cluster/cluster-agent';
import { createNodeHealth } from '@runtime-enforcer/agent/cluster/node-health';
import { ContainerSlots } from '@runtime-enforcer/agent/containers/container-slots';
import { KernelBinder } from '@runtime-enforcer/agent/containers/kernel-binder';
import { createKernelReadings } from '@runtime-enforcer/agent/containers/kernel-bindings';
import type { KernelEnforcer } from '@runtime-enforcer/agent/kernel/enforcer';
import { PATH_BYTES_MAX } from '@runtime-enforcer/agent/kernel/gen/abi';
import { createGracePeriod } from '@runtime-enforcer/agent/kernel/grace-period';
import { createLoadLearning } from '@runtime-enforcer/agent/kernel/load-learning';
import { pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { createRunningEnforcer } from '@runtime-enforcer/agent/kernel/load/running-enforcer';
import type { Native } from '@runtime-enforcer/agent/kernel/native';
import type { OpenKernelHandles } from '@runtime-enforcer/agent/node/kernel-side';
import { readRunOptions, type RunOptions } from '@runtime-enforcer/agent/options/run-options';
import { createPolicyTable } from '@runtime-enforcer/agent/policies/policy-table';
import { createObserverService } from '@runtime-enforcer/agent/server/observer-server';
import { NO_READERS } from '@runtime-enforcer/agent/testing/memory-maps';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import type { NodeViolation } from '@runtime-enforcer/agent/violations/node-violation';
import { PRODUCT } from '@runtime-enforcer/api/resources/api-names';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { AgentEndpoint } from './agent-endpoint.ts';
import type { ApiConnection } from './api-connection.ts';
import { type ClusterParts, createLogger, putProductPod } from './cluster-parts.ts';
import type { MemoryKernel } from './memory-kernel.ts';
import type { MemoryRuntime } from './memory-runtime.ts';

const HOST_MOUNT_NAMESPACE = 4_026_531_841;
const ROOT_DEVICE = 64;
/** No container has a writable mount of a read-only volume. */
const PROBE = {
  namespaceSerial: (pid: number) => pid,
  mountFacts: () => ({ writableMounts: [] }),
  executableState: () => undefined,
};
/** The kernel in memory checks libraries without further programs. */
const FILE_CHECKS = {
  require: () => undefined,
  reconcile: () => Promise.resolve(),
  prepare: () => Promise.resolve(),
  adopt: () => Promise.resolve(),
  start: () => undefined,
  takeEnforcedHooks: () => new Set<never>(),
  probedHooks: () => [],
  probeProblem: undefined,
  leaveProbes: () => Promise.resolve(),
  stop: () => Promise.resolve(),
};

export interface AgentHost {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  readonly kernel: MemoryKernel;
  readonly runtime: MemoryRuntime;
  readonly connection: ApiConnection;
  readonly endpoint: AgentEndpoint;
}

export class MemoryAgent {
  readonly #cluster: ClusterParts;
  readonly #host: AgentHost;
  readonly #options: RunOptions;
  readonly #log: Logger;
  /** It outlives the process, as the log on disk does. */
  readonly #violations;
  #process: { readonly metrics: AgentMetrics; readonly stop: () => Promise<void> } | undefined;
  #hasRun = false;

  constructor(cluster: ClusterParts, host: AgentHost, flags: readonly string[]) {
    this.#cluster = cluster;
    this.#host = host;
    this.#log = createLogger(cluster.log, host.name);
    this.#violations = new KeptLog<NodeViolation>({ incarnation: host.name });
    const paths = [`--state-dir=${host.directory}/state`, `--nri-socket-path=${host.runtime.socketPath}`];
    this.#options = readRunOptions(['--kubeconfig=none', '--grpc-mtls-enabled=false', ...paths, ...flags], {
      NODE_NAME: host.name,
    });
    cluster.files.makeDirectory(this.#options.stateDirectory);
  }

  get isRunning(): boolean {
    return this.#process !== undefined;
  }

  /** Resolves when the running containers are bound. With `isFirst`, the node plays one that has just joined. */
  async start({ isFirst = false } = {}): Promise<void> {
    if (!this.isRunning) await this.#cluster.finish(this.#start(isFirst ? Date.now() : undefined));
  }

  /** The maps stay, and continue to enforce. */
  async stop(): Promise<void> {
    const running = this.#process;
    this.#process = undefined;
    if (running !== undefined) await this.#cluster.finish(running.stop());
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  /** In Prometheus' text format. Empty while the agent is stopped. */
  async metrics(): Promise<string> {
    return await this.#cluster.finish(this.#process?.metrics.text() ?? Promise.resolve(''));
  }

  async #start(firstAgentAtMs: number | undefined): Promise<void> {
    const { name: nodeName, address: podIP, connection, endpoint } = this.#host;
    const options = this.#options;
    if (options.cluster === undefined) throw new Error('the flags of the agent select standalone mode');
    const setReady = (isReady: boolean): void => {
      if (!connection.isCut)
        putProductPod(this.#cluster.api, { component: 'agent', nodeName, podIP, isReady });
    };
    const metrics = startMetrics();
    const kernel = await this.#openKernel(metrics);
    const agent = createClusterAgent({
      options,
      cluster: options.cluster,
      client: connection,
      kernel,
      firstAgentAtMs,
      violations: this.#violations,
      health: createNodeHealth().subjects,
      log: this.#log,
      metrics,
      onNodeChange: () => service.nodeChanged(),
      onViolation: () => undefined,
    });
    const service = createObserverService(agent.sources);
    endpoint.serve(service.handlers);
    const running = {
      metrics,
      async stop() {
        setReady(false);
        endpoint.serve(undefined);
        service.stop();
        await agent.stop();
        await kernel.close({ release: false });
        metrics.stop();
      },
    };
    this.#process = running;
    await agent.start();
    void agent.policiesLoaded.then(() => (this.#process === running ? setReady(true) : undefined));
  }

  async #openKernel({ failures: countFailure }: AgentMetrics): Promise<OpenKernelHandles> {
    const { files } = this.#cluster;
    const { kernel, runtime, directory } = this.#host;
    const { maps } = kernel;
    const native = {
      ...NO_READERS,
      cgroupId: (path: string) => BigInt(files.inodeOf(path)),
      startReader: kernel.startReader.bind(kernel),
      pinnedProgram: () => ({ id: 0, info: () => ({ recursionMisses: 0n }) }),
    };
    const common = { native, maps, log: this.#log, countFailure };
    const pins = pinDirectory(`${directory}/pins`, 1);
    files.makeDirectory(pins.path);
    const enforcer: KernelEnforcer = {
      ...createRunningEnforcer({
        ...common,
        native: native as unknown as Native,
        attachment: {
          programs: ['check_lsm'],
          kind: 'lsm',
          reason: 'the BPF LSM is active.',
          kernel: '6.12.0',
          pathBytesMax: PATH_BYTES_MAX,
          adopted: this.#hasRun ? 'adopted' : 'fresh',
        },
        fileChecks: FILE_CHECKS,
        pins,
        pinRoot: `${directory}/pins`,
        commit: undefined,
        close: () => undefined,
      }),
      attached: () => Promise.resolve(true),
      selfTest: () => Promise.resolve(undefined),
      recursionMisses: () => 0n,
      missesByProgram: () => new Map(),
    };
    this.#hasRun = true;
    const learning = this.#options.cluster?.learningSelector !== undefined;
    const tree = { root: runtime.cgroupRoot, version: 2, hiddenLevelsMax: 0 } as const;
    const table = await createPolicyTable({ ...common, fileChecks: FILE_CHECKS });
    const grace = createGracePeriod(native);
    const slots = new ContainerSlots({
      ...common,
      probe: { ...PROBE, rootDevice: () => (runtime.hasOverlayRoots ? ROOT_DEVICE : 0) },
      grace,
      hostMountNamespace: HOST_MOUNT_NAMESPACE,
    });
    const binder = new KernelBinder({
      ...common,
      tree,
      slots,
      table,
      settings: enforcer.settings,
      probe: PROBE,
      learning,
      learnCommands: this.#options.learnCommands,
      own: { podUid: undefined, namespace: PRODUCT },
    });
    return {
      enforcer,
      table,
      binder,
      tree,
      readings: createKernelReadings(native, tree, maps, HOST_MOUNT_NAMESPACE),
      loadLearning: learning ? createLoadLearning(FILE_CHECKS) : undefined,
      pinDirectory: pins.path,
      async close(options) {
        table.stop();
        await slots.settled();
        await table.settled();
        await enforcer.stop(options);
      },
    };
  }
}
