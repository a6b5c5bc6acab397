// The node with the bundled agent. Its runtime is played, and each container is a new cgroup with a sleeping process.
import { hash } from 'node:crypto';
import { mkdir, rmdir, writeFile } from 'node:fs/promises';
import { openCgroupTree } from '@runtime-enforcer/agent/containers/cgroup-tree';
import { loadNative } from '@runtime-enforcer/agent/kernel/addon';
import { NRI_CODECS } from '@runtime-enforcer/agent/nri/messages';
import {
  type FakeRuntime,
  type FakeRuntimePlugin,
  podToMessage,
} from '@runtime-enforcer/agent/testing/fake-runtime';
import { serveAgent } from '../../harness/host-agent/host-agent.ts';
import type { HostContainer } from '../../harness/host-agent/host-containers.ts';
import type { RunningPod } from './workloads.ts';

export const REAL_NODE = 'real-node';

interface Started extends HostContainer {
  /** Whose process it has borrowed. Starting a process for each container would take longer than all else. */
  readonly lender: HostContainer;
}

export class RealNode {
  readonly #cgroupRoot = openCgroupTree(loadNative()).root;
  readonly #spare: HostContainer[];
  readonly #running = new Map<RunningPod, Started>();
  #plugin: FakeRuntimePlugin | undefined;
  #started = 0;
  /** Starts and ends run in order, in the background: the kernel takes long to move a process. */
  #turn: Promise<void> = Promise.resolve();

  /** @param processes as many as containers run at once */
  constructor(processes: readonly HostContainer[]) {
    this.#spare = [...processes];
  }

  /** The containers so far. */
  get started(): number {
    return this.#started;
  }

  /** Accepts the next agent, and sends it the running containers. */
  async serve(runtime: FakeRuntime): Promise<void> {
    const running = [...this.#running.values()];
    this.#plugin = await serveAgent(
      runtime,
      running.map(({ pod }) => pod),
      running.map(({ container }) => ({ ...container, state: 'running' })),
    );
  }

  start(running: RunningPod): void {
    this.#enqueue(() => this.#start(running));
  }

  end(running: RunningPod): void {
    this.#enqueue(() => this.#end(running));
  }

  /** Rejects if a start or an end has failed. */
  settled(): Promise<void> {
    return this.#turn;
  }

  /** Removes its cgroups. The agent need not run. */
  async stop(): Promise<void> {
    await this.#turn.catch(() => undefined);
    this.#plugin = undefined;
    for (const running of this.#running.keys()) await this.#end(running);
  }

  #enqueue(work: () => Promise<void>): void {
    this.#turn = this.#turn.then(work);
    // `settled` reports it.
    this.#turn.catch(() => undefined);
  }

  async #start(running: RunningPod): Promise<void> {
    const lender = this.#spare.pop();
    if (lender === undefined) throw new Error(`${REAL_NODE} has no process left for another container`);
    const { name, namespace = '', uid = '', labels = {} } = running.object.metadata;
    const id = hash('sha256', uid);
    const pod = {
      ...lender.pod,
      id: `pod-${id}`,
      name,
      namespace,
      uid,
      labels: new Map(Object.entries(labels)),
    };
    const cgroupsPath = `${lender.container.cgroupsPath}-${id}`;
    const container = { ...lender.container, id, podSandboxId: pod.id, cgroupsPath, image: running.image };
    await mkdir(`${this.#cgroupRoot}${cgroupsPath}`);
    this.#running.set(running, { pod, container, lender });
    this.#started++;
    await this.#plugin?.call('RunPodSandbox', NRI_CODECS.runPodSandbox.encode({ pod: podToMessage(pod) }));
    await this.#moveInto(container);
    await this.#plugin?.createContainer(pod, container);
    await this.#plugin?.startContainer(pod, container);
  }

  async #end(running: RunningPod): Promise<void> {
    const started = this.#running.get(running);
    if (started === undefined) return;
    const { pod, container, lender } = started;
    this.#running.delete(running);
    await this.#moveInto(lender.container);
    await rmdir(`${this.#cgroupRoot}${container.cgroupsPath}`);
    await this.#plugin?.removeContainer(pod, container);
    this.#spare.push(lender);
  }

  async #moveInto({ cgroupsPath, pid }: HostContainer['container']): Promise<void> {
    await writeFile(`${this.#cgroupRoot}${cgroupsPath}/cgroup.procs`, String(pid));
  }
}
