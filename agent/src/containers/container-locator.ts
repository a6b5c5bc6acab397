import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { CountFailure } from '../kernel/failures.ts';
import type { Native } from '../kernel/native.ts';
import type { NodeSettings } from '../kernel/node-settings.ts';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { BoundContainer, ContainerFacts } from '../base/bound-container.ts';
import { findContainerCgroup, type CgroupTree } from './cgroup-tree.ts';
import {
  findRunningProcess,
  findStartingProcess,
  hasNoStartingProcess,
  isFirstProcessOf,
} from './first-process.ts';
import {
  createHandlerKinds,
  isProcessPresent,
  SandboxedRuntimeError,
  sandboxProgram,
} from './sandboxed-runtime.ts';
import { isOwnPod, type AgentPodIdentity } from './own-pods.ts';
import { processesBelow, readMountNamespace } from './running-programs.ts';

export interface LocatorParts {
  readonly native: Pick<Native, 'cgroupId'>;
  readonly tree: CgroupTree;
  readonly settings: Pick<NodeSettings, 'coverLevels'>;
  /** Identifies the agent's own pod and namespace, because the pods of Runtime Enforcer itself are never bound. */
  readonly own: AgentPodIdentity;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

/**
 * Describes a container from the NRI messages alone. Its cgroup and mount namespace are not known yet, and are left
 * empty.
 */
export function describeContainer(pod: NriPodSandbox, container: NriContainer): ContainerFacts {
  const facts: ContainerFacts = {
    containerId: container.id,
    containerName: container.name,
    podUid: pod.uid,
    podName: pod.name,
    namespace: pod.namespace,
    labels: pod.labels,
    image: container.image,
    credentials: container.credentials,
    workload: workloadFromPod(pod.name, pod.labels),
    cgroupId: 0n,
    cgroupPath: '',
    mountNamespace: 0,
    pid: container.pid,
    runtime: { cgroupsPath: container.cgroupsPath, handler: pod.runtimeHandler, sandboxPid: pod.pid },
  };
  return container.searchPath === undefined ? facts : { ...facts, searchPath: container.searchPath };
}

export type ContainerLocator = ReturnType<typeof createContainerLocator>;

/** Finds the cgroup, first process and mount namespace of containers. */
export function createContainerLocator(
  parts: LocatorParts,
  mayNeedBinding: (known: ContainerFacts) => boolean,
) {
  const { native, tree, settings, own, log, countFailure } = parts;
  const handlers = createHandlerKinds(log);

  /**
   * Finds a container's cgroup, first process and mount namespace. Returns undefined if the container needs no binding.
   * Rejects with a {@link SandboxedRuntimeError} if the container appears to run on a separate kernel.
   */
  const locate = async (
    known: ContainerFacts,
    phase: 'starting' | 'running',
  ): Promise<ContainerFacts | undefined> => {
    if (!mayNeedBinding(known) || isOwnPod(known, own)) return undefined;
    const { cgroupsPath = '', handler = '', sandboxPid = 0 } = known.runtime ?? {};
    const isStarting = phase === 'starting';
    let directory = '';
    try {
      const sandboxError = handlers.sandboxError({
        runtimeHandler: handler,
        pid: isStarting ? known.pid : sandboxPid,
      });
      if (sandboxError !== undefined) throw sandboxError;
      const cgroup = await findContainerCgroup(native, tree, cgroupsPath, known.pid);
      directory = cgroup.directory;
      const { pid, mountNamespace, isAgent } = isStarting
        ? findStartingProcess(directory, known.pid)
        : await findRunningProcess(directory, known.pid);
      if (isAgent) return undefined;
      const isEmpty = pid === 0 && (await processesBelow(directory)).pids.size === 0;
      const sandbox = isEmpty ? findSandbox(handler, known) : undefined;
      if (sandbox !== undefined) throw sandbox;
      if (mountNamespace === 0) countFailure('container_process_unknown');
      else handlers.noteNative(handler);
      settings.coverLevels(cgroup.level, cgroup.level + tree.hiddenLevelsMax);
      return { ...known, cgroupId: cgroup.id, cgroupPath: cgroup.path, pid, mountNamespace };
    } catch (error) {
      const sandbox =
        error instanceof SandboxedRuntimeError ? error : suspectSandbox(known, phase, directory);
      if (sandbox !== undefined) handlers.noteSandboxed(sandbox, phase);
      throw sandbox ?? error;
    }
  };

  /**
   * Is called when a container's cgroup or process was not found. Returns an error if the likely cause is that the
   * container runs on a separate kernel, as with gVisor or Kata. `directory` is the container's cgroup directory, or
   * empty if none was found.
   */
  const suspectSandbox = (
    known: ContainerFacts,
    phase: 'starting' | 'running',
    directory: string,
  ): SandboxedRuntimeError | undefined => {
    const handler = known.runtime?.handler ?? '';
    const byProgram = directory === '' ? findSandbox(handler, known) : undefined;
    if (byProgram !== undefined) return byProgram;
    const lacksProcess = phase === 'starting' && hasNoStartingProcess(directory, known.pid);
    return lacksProcess && handlers.mayBeSandboxed(handler)
      ? new SandboxedRuntimeError(handler, undefined)
      : undefined;
  };

  /**
   * Finds the cgroup and the mount namespace of a container whose start the agent has rejected. The kernel needs one of
   * them to deny the container's execs. Whatever cannot be found stays unset. Never rejects.
   */
  const locateRefused = async (known: ContainerFacts): Promise<ContainerFacts> => {
    const { pid, runtime } = known;
    let found = known;
    try {
      const cgroup = await findContainerCgroup(native, tree, runtime?.cgroupsPath ?? '', pid);
      settings.coverLevels(cgroup.level, cgroup.level + tree.hiddenLevelsMax);
      found = { ...found, cgroupId: cgroup.id, cgroupPath: cgroup.path };
    } catch (error) {
      log.debug({ err: error, containerId: known.containerId }, 'cgroup of a refused container not found');
    }
    const mountNamespace = pid === 0 ? 0 : await readMountNamespace(pid).catch(() => 0);
    return { ...found, mountNamespace };
  };

  const hasEnded = async ({ cgroupPath, state, pid, mountNamespace }: BoundContainer): Promise<boolean> => {
    // The container has not ended if its first process is still running. Check that before looking at the cgroup, which
    // can be empty because the process has moved to another cgroup.
    if (isFirstProcessOf({ initPid: pid, mountNamespace })) return false;
    if (cgroupPath === '')
      return state === 'unbound' || mountNamespace !== 0 || (pid !== 0 && !isProcessPresent(pid));
    const { pids, incomplete } = await processesBelow(`${tree.root}${cgroupPath}`);
    return pids.size === 0 && !incomplete;
  };

  return { locate, locateRefused, hasEnded, sandboxError: handlers.sandboxError };
}

/**
 * Returns an error if the name of the container's process shows a sandbox such as gVisor. A tenant can give its own
 * process such a name too. So call this only if the container's cgroup is empty or missing, which rules that out.
 */
function findSandbox(handler: string, { pid }: ContainerFacts): SandboxedRuntimeError | undefined {
  const program = sandboxProgram(pid);
  return program === undefined ? undefined : new SandboxedRuntimeError(handler, program);
}
