import { randomUUID } from 'node:crypto';
import { readFile, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { TOOLBOX_IMAGE } from '../images/names.ts';
import { logIfFailed } from '../runner/failed-commands.ts';
import { hasSystemd } from './containerd-process.ts';
import { eventually } from '../runner/eventually.ts';
import {
  CriError,
  type Confinement,
  type ContainerStatus,
  type Cri,
  type MountConfig,
  type NamespaceOptions,
  type SandboxConfig,
  type SelinuxOptions,
} from './cri.ts';

const LOG_ROOT = '/run/pods';
const CGROUP_ROOT = '/sys/fs/cgroup';
const EXEC_BUDGET_S = 300;

export interface ContainerSpec {
  readonly name: string;
  /** Defaults to the toolbox image. */
  readonly image?: string;
  /** If empty, the image's entrypoint. */
  readonly command: readonly string[];
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly mounts?: readonly MountConfig[];
  readonly privileged?: boolean;
  readonly capabilities?: readonly string[];
  /** Its capabilities replace `capabilities`. */
  readonly confinement?: Confinement;
  /** Defaults to root. */
  readonly runAsUser?: number;
  /** The container must exit with 0 before the next one starts. */
  readonly init?: boolean;
}

export interface PodSpec {
  readonly name: string;
  readonly namespace?: string;
  /** Random by default. */
  readonly uid?: string;
  /** Replaces the uid in the cgroup name, as the manifest hash of a static pod does. */
  readonly cgroupName?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  /** The runtime handler. Defaults to `runc`. */
  readonly runtime?: 'runc' | 'crun' | 'sandboxed';
  /** Needs a CNI configuration. */
  readonly hostUsers?: false;
  readonly hostPid?: boolean;
  /** The label of the sandbox. */
  readonly selinuxOptions?: SelinuxOptions;
  /** All containers are in the pid namespace of the sandbox. */
  readonly sharesPids?: boolean;
  /** Started one after another. */
  readonly containers: readonly ContainerSpec[];
}

export interface StartedContainer {
  readonly id: string;
  readonly spec: ContainerSpec;
  readonly attempt: number;
}

export interface Pod {
  readonly spec: PodSpec;
  readonly uid: string;
  readonly sandboxId: string;
  readonly config: SandboxConfig;
  /** By name; a restart replaces the entry. */
  readonly containers: Map<string, StartedContainer>;
}

interface Started {
  readonly started: true;
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export type Execution = Started | { readonly started: false; readonly reason: string };

/** Starts the sandbox and then the containers, as the kubelet does. Removes the pod if a container is refused. */
export async function runPod(cri: Cri, spec: PodSpec): Promise<Pod> {
  const pod = await runSandbox(cri, spec);
  try {
    for (const container of spec.containers) {
      const { id } = await startContainer(cri, pod, container);
      if (container.init === true) await expectSuccess(cri, id, container.name);
    }
    return pod;
  } catch (cause) {
    await removePod(cri, pod);
    throw cause;
  }
}

export async function runSandbox(cri: Cri, spec: PodSpec): Promise<Pod> {
  const uid = spec.uid ?? randomUUID();
  const namespace = spec.namespace ?? 'default';
  const config: SandboxConfig = {
    metadata: { name: spec.name, uid, namespace },
    hostname: '',
    logDirectory: join(LOG_ROOT, uid),
    labels: {
      'io.kubernetes.pod.name': spec.name,
      'io.kubernetes.pod.namespace': namespace,
      'io.kubernetes.pod.uid': uid,
      ...spec.labels,
    },
    annotations: spec.annotations ?? {},
    linux: {
      cgroupParent: podCgroup(spec, uid),
      securityContext: {
        namespaceOptions: namespaceOptions(spec),
        selinuxOptions: spec.selinuxOptions,
        privileged: spec.containers.some(({ privileged }) => privileged === true),
      },
    },
  };
  const request = { config, runtimeHandler: spec.runtime ?? 'runc' };
  const { podSandboxId } = await cri.call('RunPodSandbox', request);
  return { spec, uid, sandboxId: podSandboxId, config, containers: new Map() };
}

/** Creates and starts a container, or its next attempt. If only the start fails, the container remains. */
export async function startContainer(cri: Cri, pod: Pod, spec: ContainerSpec): Promise<StartedContainer> {
  const previous = pod.containers.get(spec.name);
  const attempt = previous === undefined ? 0 : previous.attempt + 1;
  const { containerId } = await cri.call('CreateContainer', {
    podSandboxId: pod.sandboxId,
    sandboxConfig: pod.config,
    config: {
      metadata: { name: spec.name, attempt },
      image: { image: spec.image ?? TOOLBOX_IMAGE },
      command: spec.command,
      args: spec.args ?? [],
      envs: Object.entries(spec.env ?? {}).map(([key, value]) => ({ key, value: Buffer.from(value) })),
      mounts: spec.mounts ?? [],
      labels: {
        'io.kubernetes.container.name': spec.name,
        'io.kubernetes.pod.name': pod.config.metadata.name,
        'io.kubernetes.pod.namespace': pod.config.metadata.namespace,
        'io.kubernetes.pod.uid': pod.uid,
      },
      annotations: {},
      logPath: logName(spec.name, attempt),
      linux: {
        securityContext: {
          capabilities: { addCapabilities: spec.capabilities ?? [] },
          privileged: spec.privileged ?? false,
          namespaceOptions: namespaceOptions(pod.spec),
          runAsUser: { value: spec.runAsUser ?? 0 },
          ...spec.confinement,
        },
      },
    },
  });
  const started = { id: containerId, spec, attempt };
  pod.containers.set(spec.name, started);
  await cri.call('StartContainer', { containerId });
  return started;
}

/** Kills, removes and recreates a container. */
export async function restartContainer(cri: Cri, pod: Pod, name: string): Promise<StartedContainer> {
  const { id, spec } = containerOf(pod, name);
  await cri.call('StopContainer', { containerId: id, timeout: 0 });
  await cri.call('RemoveContainer', { containerId: id });
  return await startContainer(cri, pod, spec);
}

/** Runs a command as an exec probe does. A denied executable is a result; other runtime errors are thrown. */
export async function execIn(cri: Cri, pod: Pod, name: string, argv: readonly string[]): Promise<Execution> {
  const { id } = containerOf(pod, name);
  try {
    const { exitCode, stdout, stderr } = await cri.call('ExecSync', {
      containerId: id,
      cmd: argv,
      timeout: EXEC_BUDGET_S,
    });
    const execution = {
      started: true,
      exitCode,
      stdout: stdout.toString(),
      stderr: stderr.toString(),
    } as const;
    logIfFailed(argv, { ...execution, code: exitCode });
    return failedInContainer(execution) ?? execution;
  } catch (cause) {
    if (cause instanceof CriError && cause.message.includes('failed to exec in container')) {
      return { started: false, reason: cause.message };
    }
    throw cause;
  }
}

/** The OCI runtime reports a failed execve from inside the container: runc exits with 255, crun with 1. */
function failedInContainer({ exitCode, stdout, stderr }: Started): Execution | undefined {
  const isRuntimeCode = exitCode === 255 || exitCode === 1;
  const isRuntimeText = /^exec(?: `.*`| \/\S+)?: .+\n?$/.test(stdout + stderr);
  return isRuntimeCode && isRuntimeText ? { started: false, reason: stdout + stderr } : undefined;
}

export async function awaitExit(cri: Cri, containerId: string, budgetMs?: number): Promise<ContainerStatus> {
  return await eventually(
    `container ${containerId} exits`,
    async () => {
      const { status } = await cri.call('ContainerStatus', { containerId });
      return status.state === 'CONTAINER_EXITED' ? status : undefined;
    },
    budgetMs,
  );
}

/** Returns the output of the current attempt without the CRI log prefix. */
export async function containerLog(pod: Pod, name: string): Promise<string> {
  const { attempt } = containerOf(pod, name);
  const text = await readFile(join(pod.config.logDirectory, logName(name, attempt)), 'utf8');
  return text.replaceAll(/^\S+ (?:stdout|stderr) [FP] /gm, '');
}

export async function removePod(cri: Cri, pod: Pod): Promise<void> {
  // The call fails if a container exits concurrently. The kubelet retries too.
  await eventually(
    `pod ${pod.spec.name} is stopped`,
    async () => await cri.call('StopPodSandbox', { podSandboxId: pod.sandboxId }),
  );
  // Containers first, as the kubelet does. containerd deadlocks if a plugin registers during the removal of a sandbox
  // that still has containers.
  const { containers } = await cri.call('ListContainers', {});
  for (const { id, podSandboxId } of containers)
    if (podSandboxId === pod.sandboxId) await cri.call('RemoveContainer', { containerId: id });
  await cri.call('RemovePodSandbox', { podSandboxId: pod.sandboxId });
  pod.containers.clear();
  await rm(pod.config.logDirectory, { recursive: true, force: true });
  // The kubelet removes the pod cgroup. The last process may still be exiting.
  await rmdir(join(CGROUP_ROOT, podCgroup(pod.spec, pod.uid))).catch(() => undefined);
}

/** The container's cgroup directory, with cgroup v2 and the cgroupfs driver. */
export function containerCgroup(pod: Pod, name: string): string {
  return join(CGROUP_ROOT, podCgroup(pod.spec, pod.uid), containerOf(pod, name).id);
}

export function containerOf(pod: Pod, name: string): StartedContainer {
  const found = pod.containers.get(name);
  if (found === undefined) throw new Error(`pod ${pod.spec.name} has no container ${name}`);
  return found;
}

/** Returns the host process id of the container's first process. */
export async function containerPid(cri: Cri, pod: Pod, name: string): Promise<number> {
  const { info } = await cri.call('ContainerStatus', {
    containerId: containerOf(pod, name).id,
    verbose: true,
  });
  return (JSON.parse(info['info'] ?? '') as { pid: number }).pid;
}

/** The cgroup that the kubelet assigns to a BestEffort pod. */
export function podCgroupParent(uid: string, driver: 'systemd' | 'cgroupfs'): string {
  return driver === 'systemd'
    ? `/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod${uid.replaceAll('-', '_')}.slice`
    : `/kubepods/besteffort/pod${uid}`;
}

function podCgroup({ cgroupName }: PodSpec, uid: string): string {
  return podCgroupParent(cgroupName ?? uid, hasSystemd() ? 'systemd' : 'cgroupfs');
}

function logName(container: string, attempt: number): string {
  return `${container}_${attempt}.log`;
}

function namespaceOptions({ hostPid, sharesPids, hostUsers }: PodSpec): NamespaceOptions {
  const pid = hostPid === true ? 'NODE' : sharesPids === true ? 'POD' : 'CONTAINER';
  if (hostUsers !== false) return { network: 'NODE', pid, ipc: 'POD' };
  const ids = [{ hostId: 65_536, containerId: 0, length: 65_536 }];
  return { network: 'POD', pid, ipc: 'POD', usernsOptions: { mode: 'POD', uids: ids, gids: ids } };
}

async function expectSuccess(cri: Cri, containerId: string, name: string): Promise<void> {
  const { exitCode, reason } = await awaitExit(cri, containerId);
  if (exitCode !== 0) throw new Error(`init container ${name} ended with ${exitCode} (${reason})`);
}
