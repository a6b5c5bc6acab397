// A whole cluster in memory: the real plugin, webhooks, controller and agents, on a fake clock. CONTRIBUTING.md shows a
// test, and docs/development/testing.md says what is real and what is played.

import { parseDuration } from '@runtime-enforcer/api/base/duration';
import { CLUSTER_WORKLOAD_POLICY_KIND, PRODUCT } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, EVENTS, LEASES, NAMESPACES, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi, type MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { onTestFinished } from 'vitest';
import { CLUSTER_POLICIES, POLICIES, PROPOSALS } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { NAMESPACE, type PluginResult } from '../../../kubectl-plugin/src/testing/run-plugin.ts';
import { applyObject } from './apply-object.ts';
import { type ClusterParts, formatLogLine, type LogLine } from './cluster-parts.ts';
import { startWorkloadControllers } from './workload-controllers.ts';
import { FakeClock } from './fake-clock.ts';
import { MemoryController } from './memory-controller.ts';
import { MemoryFiles } from './memory-files.ts';
import { MemoryNode } from './memory-node.ts';
import { runCommand, type RunOptions, splitWords } from './memory-plugin.ts';
import { MemoryPod, MemoryWorkload } from './memory-workload.ts';
import type { ObjectLoop } from './object-loop.ts';
import { Replacements } from './replacements.ts';
import { SeededRandom } from './seeded-random.ts';
import { type DeployOptions, toManifest } from './workload-manifest.ts';
import { CLAIMS, listPods, pathOf, REPLICA_SETS, WORKLOAD_RESOURCES } from './workload-objects.ts';

/** Longer than any delay between a cause and its effect, apart from the status interval and from backoffs. */
const QUIET_MS = 8_000;
/** No wait of a test takes longer, in the time of the cluster. */
const LIMIT_MS = 3_600_000;
const ACTIVE_LIMIT_MS = 300_000;
/** The interval of the API server's bookmarks. */
const BOOKMARK_MS = 60_000;
/** The API server also sends a bookmark before it ends a watch, so a watch with a short time limit gets more of them. */
const SHORT_WATCH_SECONDS = 10;
const SHOWN_LINES = 12;

export interface ClusterOptions {
  /** Decides jitter, uids and generated names. */
  readonly seed?: number;
  /** The default is `2s`. The chart's is `30s`. */
  readonly statusInterval?: string;
  /** The default is false. The chart's is true. */
  readonly learning?: boolean;
  readonly agentFlags?: readonly string[];
  readonly controllerFlags?: readonly string[];
}

/** Starts a cluster with two nodes, which ends with the test. Until then, the process has the cluster's clock. */
export async function startCluster(options: ClusterOptions = {}): Promise<MemoryCluster> {
  const cluster = await MemoryCluster.start(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Where a method takes a namespace, the default is `shop`, which is also that of the plugin's context. */
export class MemoryCluster {
  static #running: MemoryCluster | undefined;

  /** It can hold requests and events back, and fail requests. */
  readonly api: MemoryApi;
  readonly controller: MemoryController;
  readonly nodes: readonly [MemoryNode, MemoryNode];
  /** What the controller and the agents have logged. */
  readonly log: LogLine[] = [];

  readonly #clock = new FakeClock();
  readonly #replacements = new Replacements();
  readonly #parts: ClusterParts;
  readonly #workloadControllers: ObjectLoop;
  #activeAtMs = 0;
  /** How many of the API's requests `#noteWrites` has seen. */
  #seenRequests = 0;

  /** Use {@link startCluster}, unless one test runs many clusters. Only one can run at a time. */
  static async start(options: ClusterOptions): Promise<MemoryCluster> {
    if (MemoryCluster.#running !== undefined)
      throw new Error('another cluster in memory has not been stopped');
    const cluster = new MemoryCluster(options);
    MemoryCluster.#running = cluster;
    try {
      await Promise.all(cluster.nodes.map(({ agent }) => agent.start()));
      await cluster.controller.start();
      await cluster.advance('1s');
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  private constructor(options: ClusterOptions) {
    const {
      seed = 1,
      statusInterval = '2s',
      learning = false,
      agentFlags = [],
      controllerFlags = [],
    } = options;
    const files = new MemoryFiles();
    for (const part of [this.#clock, files, new SeededRandom(seed)]) part.install(this.#replacements);
    this.#replacements.apply();
    try {
      this.api = createMemoryApi();
      this.#parts = {
        api: this.api,
        clock: this.#clock,
        files,
        log: this.log,
        onActivity: () => void (this.#activeAtMs = this.#clock.elapsedMs),
        finish: (work) => this.finish(work),
      };
      setInterval(() => this.api.sendBookmarks(), BOOKMARK_MS);
      setInterval(
        () => this.api.sendBookmarks(({ query }) => Number(query?.['timeoutSeconds']) <= SHORT_WATCH_SECONDS),
        SHORT_WATCH_SECONDS * 1_000,
      );
      for (const name of ['default', 'kube-system', PRODUCT, NAMESPACE]) this.createNamespace(name);
      const selector = { matchExpressions: [{ key: 'kubernetes.io/metadata.name', operator: 'Exists' }] };
      const flags = [
        `--learning-namespace-selector=${learning ? JSON.stringify(selector) : ''}`,
        ...agentFlags,
      ];
      this.nodes = [new MemoryNode(this.#parts, 1, flags), new MemoryNode(this.#parts, 2, flags)];
      this.controller = new MemoryController(
        this.#parts,
        [
          `--wp-status-reconciler-update-interval=${statusInterval}`,
          `--agent-placement=${JSON.stringify({ nodeSelector: { 'kubernetes.io/os': 'linux' } })}`,
          ...controllerFlags,
        ],
        (address) =>
          (this.nodes.find((node) => node.address === address) ?? this.nodes[0]).endpoint.connect(),
      );
      this.#workloadControllers = startWorkloadControllers(this.#parts);
    } catch (error) {
      this.#replacements.restore();
      throw error;
    }
  }

  /** Gives the process its real clock back. @throws if a program has sent a request that the API does not implement */
  async stop(): Promise<void> {
    if (MemoryCluster.#running !== this) return;
    try {
      const stops = [this.controller.stop(), this.finish(this.#workloadControllers.stop())];
      await Promise.all([...stops, ...this.nodes.map((node) => node.stop())]);
    } finally {
      MemoryCluster.#running = undefined;
      this.#replacements.restore();
    }
    if (this.api.unimplemented.length > 0)
      throw new Error(
        `the API in memory does not implement: ${[...new Set(this.api.unimplemented)].join('; ')}`,
      );
  }

  /** Runs `kubectl runtime-enforcer LINE`, and returns its output. @throws unless it exits with 0 */
  async run(line: string | readonly string[], options: RunOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.tryRun(line, options);
    if (code !== (options.exitCode ?? 0))
      throw new Error(`${[line].flat().join(' ')}: exit code ${code}\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  /** Like `run`, for any exit code. Without `await`, the command continues while the test does something else. */
  tryRun(line: string | readonly string[], options: RunOptions = {}): Promise<PluginResult> {
    return runCommand(this.#parts, typeof line === 'string' ? splitWords(line) : line, options);
  }

  /** As `kubectl apply` of a policy or a cluster policy. Returns the warnings of admission. @throws ApiError */
  async apply(object: KubeObject, user = 'git'): Promise<readonly string[]> {
    const warnings: string[] = [];
    const client = this.api.connect({ username: user, onWarning: (text) => void warnings.push(text) });
    const isClusterWide = object.kind === CLUSTER_WORKLOAD_POLICY_KIND;
    const file = isClusterWide
      ? object
      : { ...object, metadata: { namespace: NAMESPACE, ...object.metadata } };
    await this.finish(applyObject(client, isClusterWide ? CLUSTER_POLICIES : POLICIES, file));
    return warnings;
  }

  /** Any other request of an administrator, through admission. */
  request(...[request]: Parameters<ApiClient['request']>): Promise<unknown> {
    return this.finish(this.api.client.request(request));
  }

  /**
   * Creates a workload, and its namespace if necessary. Resolves when the kubelets have tried to start its pods. Many
   * calls are much faster under one `Promise.all`.
   */
  async deploy(name: string, options: DeployOptions = {}): Promise<MemoryWorkload> {
    const { kind = 'Deployment', namespace = NAMESPACE } = options;
    this.createNamespace(namespace);
    const path = collectionPath(WORKLOAD_RESOURCES[kind], namespace);
    await this.request({ method: 'POST', path, body: toManifest(name, options) });
    const workload = new MemoryWorkload(this, namespace, name, kind);
    if (kind !== 'CronJob') await workload.untilStarted();
    return workload;
  }

  createNamespace(name: string, labels: Readonly<Record<string, string>> = {}): void {
    const path = objectPath({ resource: NAMESPACES, name });
    if (this.api.get(path) !== undefined) return;
    const metadata = { labels: { 'kubernetes.io/metadata.name': name, ...labels } };
    this.api.put(path, { apiVersion: 'v1', kind: 'Namespace', metadata, status: { phase: 'Active' } });
  }

  /** As `kubectl delete namespace`. Resolves when its workloads, its policies and the namespace itself are removed. */
  async deleteNamespace(name: string): Promise<void> {
    const path = objectPath({ resource: NAMESPACES, name });
    await this.request({ method: 'DELETE', path });
    for (const resource of [
      ...Object.values(WORKLOAD_RESOURCES),
      REPLICA_SETS,
      CLAIMS,
      POLICIES,
      PROPOSALS,
      EVENTS,
    ]) {
      for (const object of this.api.list(collectionPath(resource, name)))
        this.api.remove(pathOf(resource, object));
    }
    await this.advance('1s');
    this.api.remove(path);
  }

  /** All pods of a namespace, also those that a test has created with `request`. */
  pods(namespace = NAMESPACE): readonly MemoryPod[] {
    return listPods(this.api, namespace).map((pod) => new MemoryPod(this, pod));
  }

  /** The stored WorkloadPolicy. */
  policy(name: string, namespace = NAMESPACE): KubeObject | undefined {
    return this.api.get(objectPath({ resource: POLICIES, namespace, name }));
  }

  /** The stored ClusterWorkloadPolicy. */
  clusterPolicy(name: string): KubeObject | undefined {
    return this.api.get(objectPath({ resource: CLUSTER_POLICIES, name }));
  }

  /** The Events of all namespaces. */
  events(): readonly KubeObject[] {
    return this.api.list(collectionPath(EVENTS));
  }

  /** The labels of the series from which Prometheus makes the alerts about violations. */
  async alerts(): Promise<readonly Readonly<Record<string, string>>[]> {
    const series = await this.controller.series('runtime_enforcer_violation_last_timestamp_seconds');
    return series.map(({ labels }) => labels);
  }

  /**
   * Lets time pass until nothing has been written or reported for ten seconds, or longer with a longer status interval.
   * After an outage, first `advance` beyond the backoff of the program, which is at most a minute.
   */
  async untilQuiet(): Promise<void> {
    const quietMs = QUIET_MS + this.controller.options.status.intervalMs;
    const limitMs = this.#clock.elapsedMs + ACTIVE_LIMIT_MS + quietMs;
    this.#parts.onActivity();
    const isActive = (sinceMs: number): boolean => this.#noteWrites() > sinceMs;
    for (;;) {
      const sinceMs = this.#noteWrites();
      const leftMs = sinceMs + quietMs - this.#clock.elapsedMs;
      if (!(await this.#clock.runUntil(() => isActive(sinceMs), leftMs))) return;
      if (this.#clock.elapsedMs > limitMs) throw this.#describeStall('the cluster does not become quiet');
    }
  }

  /** Lets a duration such as `90s` pass, with every timer. */
  async advance(duration: string): Promise<void> {
    await this.#clock.runUntil(() => false, toMs(duration));
  }

  /** Like `advance`, as if every machine was suspended. It is much faster for hours, and connections time out. */
  async skip(duration: string): Promise<void> {
    this.#clock.jump(toMs(duration));
    await this.#clock.runUntil(() => false, 0);
  }

  /** Lets time pass until the condition holds. @throws after an hour */
  async until(condition: () => boolean): Promise<void> {
    if (!(await this.#clock.runUntil(condition, LIMIT_MS))) throw this.#describeStall('a wait has not ended');
  }

  /** Like `until`, for what may never happen: it gives up after a few seconds. */
  async briefly(condition: () => boolean): Promise<void> {
    await this.#clock.runUntil(condition, QUIET_MS);
  }

  /** Lets time pass until the promise has settled. Time stands still during a plain `await`. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const note = (): void => void (isSettled = true);
    work.then(note, note);
    await this.until(() => isSettled);
    return await work;
  }

  /** Returns the time of the last activity. */
  #noteWrites(): number {
    const { requests } = this.api;
    for (; this.#seenRequests < requests.length; this.#seenRequests++) {
      const request = requests[this.#seenRequests] ?? '';
      if (!request.startsWith('GET ') && !request.includes(`/${LEASES.plural}`)) this.#parts.onActivity();
    }
    return this.#activeAtMs;
  }

  #describeStall(problem: string): Error {
    const requests = this.api.requests.slice(-SHOWN_LINES);
    const lines = this.log.slice(-SHOWN_LINES).map(formatLogLine);
    return new Error(
      [problem, 'last requests:', ...requests, 'last lines of the logs:', ...lines].join('\n  '),
    );
  }
}

function toMs(duration: string): number {
  const ms = parseDuration(duration);
  if (ms === undefined)
    throw new RangeError(`${JSON.stringify(duration)} is not a duration such as 90s or 1h`);
  return ms;
}
