// The container runtime of a node in memory. A container is a cgroup, a first process in /proc, and a log link. The agent
// hears of it through NRI. As in containerd, a container starts unchecked while no agent is connected.

import { hash } from 'node:crypto';
import type { Socket } from 'node:net';
import { uptime } from 'node:os';
import { CONTAINER_LOG_DIRECTORY } from '@runtime-enforcer/agent/containers/kubelet-discovery';
import { type NriContainer, NRI_CODECS, type NriPodSandbox } from '@runtime-enforcer/agent/nri/messages';
import {
  acceptPlugin,
  type FakeRuntimePlugin,
  podToMessage,
  type RuntimeContainer,
} from '@runtime-enforcer/agent/testing/fake-runtime';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, textOf } from '../../../kubectl-plugin/src/base/kube-types.ts';
import { FIRST_PID, type MemoryFiles } from './memory-files.ts';
import type { Task } from './memory-kernel.ts';
import type { ContainerSpec } from './workload-objects.ts';

/** The fields of /proc/PID/stat after the name, up to the bounds of the environment. */
const STAT_FIELDS = 50;
const START_TICKS_FIELD = 18;

const GVISOR = '/usr/bin/runsc';

export interface RunningContainer extends Task {
  readonly sandbox: NriPodSandbox;
  readonly container: NriContainer;
}

export class MemoryRuntime {
  readonly socketPath: string;
  readonly cgroupRoot: string;
  /** While this is false, containers start and end without an NRI event, as a restored checkpoint does. */
  sendsEvents = true;
  /** While this is true, a container starts although the agent has refused its start, as with CRI-O. */
  ignoresRefusedStarts = false;
  /** The name that the runtime reports for an image, by the name in the pod's spec. CRI-O can report another tag. */
  readonly imageNames = new Map<string, string>();
  /** While this is false, new containers have no overlay as their root, as with CRI-O's storage driver vfs. */
  hasOverlayRoots = true;
  readonly #files: MemoryFiles;
  /** By the uid of the pod. */
  readonly #sandboxes = new Map<string, NriPodSandbox>();
  readonly #containers = new Set<RunningContainer>();
  #plugin: FakeRuntimePlugin | undefined;
  /** A registration and the events of containers exclude each other. */
  #turn: Promise<unknown> = Promise.resolve();
  #created = 0;

  constructor(files: MemoryFiles, directory: string) {
    this.#files = files;
    this.socketPath = `${directory}/nri.sock`;
    this.cgroupRoot = `${directory}/cgroup`;
    files.makeDirectory(`${this.cgroupRoot}/kubepods`);
    files.makeDirectory(CONTAINER_LOG_DIRECTORY);
    files.listen(this.socketPath, (socket) => this.#accept(socket));
  }

  containersOf(podUid: string | undefined): RunningContainer[] {
    return [...this.#containers].filter(({ sandbox }) => sandbox.uid === podUid);
  }

  /** Rejects if the agent refuses the container. */
  startContainer(pod: KubeObject, spec: ContainerSpec): Promise<RunningContainer> {
    return this.#inTurn(async () => {
      const sandbox = await this.#sandboxOf(pod);
      const id = this.#createId();
      const created: RuntimeContainer = {
        id,
        podSandboxId: sandbox.id,
        name: spec.name,
        image: this.imageNames.get(spec.image) ?? spec.image,
        state: 'created',
        labels: new Map(),
        annotations: new Map(),
        args: [],
        env: (spec.env ?? []).map(({ name, value = '' }) => `${name}=${value}`),
        cgroupsPath: `${sandbox.cgroupParent}/${id}`,
        pid: 0,
      };
      await this.#notify((plugin) => plugin.createContainer(sandbox, created));
      const running = this.#spawn(sandbox, created);
      try {
        await this.#notify((plugin) => plugin.startContainer(sandbox, running.container, 'dedicated'));
      } catch (error) {
        if (!this.ignoresRefusedStarts) {
          await this.#remove(running);
          throw error;
        }
      }
      running.container.state = 'running';
      const logs = `/var/log/pods/${sandbox.namespace}_${sandbox.name}_${sandbox.uid}`;
      this.#files.link(logLinkOf(running), () => `${logs}/${spec.name}/0.log`);
      return running;
    });
  }

  removeContainer(running: RunningContainer): Promise<void> {
    return this.#inTurn(() => this.#remove(running));
  }

  async removePod(uid: string): Promise<void> {
    for (const running of this.containersOf(uid)) await this.removeContainer(running);
    const sandbox = this.#sandboxes.get(uid);
    this.#sandboxes.delete(uid);
    if (sandbox !== undefined) this.#files.remove(`${this.cgroupRoot}${sandbox.cgroupParent}`);
  }

  /** Closes the connection to the agent, as a restart of the runtime does. The agent then connects again. */
  disconnect(): void {
    this.#plugin?.hangUp();
  }

  #accept(socket: Socket): void {
    socket.on('error', () => undefined);
    acceptPlugin(socket, { socketPath: this.socketPath, name: 'containerd', version: 'v2.2.0' }, (plugin) => {
      // The plugin connects again after a failure.
      this.#inTurn(() => this.#register(plugin)).catch(() => plugin.hangUp());
    });
  }

  async #register(plugin: FakeRuntimePlugin): Promise<void> {
    await plugin.configure();
    const containers = Array.from(this.#containers, ({ container }) => container);
    await plugin.synchronize([...this.#sandboxes.values()], containers);
    this.#plugin = plugin;
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#turn.then(work);
    this.#turn = done.catch(() => undefined);
    return done;
  }

  /** Only an answer of the plugin is a refusal. The runtime continues without a plugin that is late or has ended. */
  async #notify(send: (plugin: FakeRuntimePlugin) => Promise<unknown>): Promise<void> {
    const plugin = this.sendsEvents ? this.#plugin : undefined;
    try {
      if (plugin?.socket.destroyed === false) await send(plugin);
    } catch (error) {
      if (plugin?.socket.destroyed === false) throw error;
    }
  }

  /** Every RuntimeClass is played by gVisor. Returns the pid of its sandbox. */
  #spawnGvisor(podUid: string): number {
    const cgroup = `${this.cgroupRoot}/kubepods/pod${podUid}`;
    this.#files.makeDirectory(cgroup);
    const pid = FIRST_PID + this.#files.inodeOf(cgroup);
    this.#files.link(`/proc/${pid}/exe`, () => GVISOR);
    return pid;
  }

  async #sandboxOf({ metadata, spec }: KubeObject): Promise<NriPodSandbox> {
    const { name, namespace = '', uid = '', labels = {}, annotations = {} } = metadata;
    const known = this.#sandboxes.get(uid);
    if (known !== undefined) return known;
    const runtimeHandler = textOf(recordOf(spec)['runtimeClassName']);
    const sandbox: NriPodSandbox = {
      id: this.#createId(),
      name,
      namespace,
      uid,
      labels: new Map(Object.entries(labels)),
      annotations: new Map(Object.entries(annotations)),
      cgroupParent: `/kubepods/pod${uid}`,
      runtimeHandler,
      pid: runtimeHandler === '' ? 0 : this.#spawnGvisor(uid),
    };
    this.#sandboxes.set(uid, sandbox);
    this.#files.write(`${this.cgroupRoot}${sandbox.cgroupParent}/${sandbox.id}/cgroup.procs`, '');
    const message = NRI_CODECS.runPodSandbox.encode({ pod: podToMessage(sandbox) });
    await this.#notify((plugin) => plugin.call('RunPodSandbox', message));
    return sandbox;
  }

  #spawn(sandbox: NriPodSandbox, created: NriContainer): RunningContainer {
    const files = this.#files;
    const cgroup = `${this.cgroupRoot}${created.cgroupsPath}`;
    files.makeDirectory(cgroup);
    // The nodes share /proc, and no two cgroups have the same inode number.
    const pid = FIRST_PID + files.inodeOf(cgroup);
    files.write(`${cgroup}/cgroup.procs`, `${pid}\n`);
    const fields = Array.from({ length: STAT_FIELDS }, () => 0).with(
      START_TICKS_FIELD,
      Math.floor(uptime() * 100),
    );
    files.write(`/proc/${pid}/stat`, `${pid} (init) S ${fields.join(' ')}`);
    files.link(`/proc/${pid}/ns/mnt`, (inode) => `mnt:[${inode}]`);
    if (sandbox.runtimeHandler !== '') files.link(`/proc/${pid}/exe`, () => GVISOR);
    const running = { sandbox, container: { ...created, pid }, pid, cgroupId: BigInt(files.inodeOf(cgroup)) };
    this.#containers.add(running);
    return running;
  }

  async #remove(running: RunningContainer): Promise<void> {
    const { sandbox, container, pid } = running;
    this.#containers.delete(running);
    for (const path of [`/proc/${pid}`, `${this.cgroupRoot}${container.cgroupsPath}`, logLinkOf(running)])
      this.#files.remove(path);
    const stopped = { ...container, state: 'stopped' as const };
    await this.#notify((plugin) => plugin.stopContainer(sandbox, stopped));
    await this.#notify((plugin) => plugin.removeContainer(sandbox, stopped, 'dedicated'));
  }

  #createId(): string {
    return hash('sha256', `${this.socketPath} ${this.#created++}`);
  }
}

function logLinkOf({ sandbox, container }: RunningContainer): string {
  return `${CONTAINER_LOG_DIRECTORY}/${sandbox.name}_${sandbox.namespace}_${container.name}-${container.id}.log`;
}
