import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { CountFailure } from '../kernel/failures.ts';
import type { Native } from '../kernel/native.ts';
import type { NodeSettings } from '../kernel/node-settings.ts';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { BoundContainer } from '../base/bound-container.ts';
import { findContainerCgroup, type CgroupTree } from './cgroup-tree.ts';
import { findRunningProcess, findStartingProcess, hasNoStartingProcess } from './container-process.ts';
import { SandboxedRuntimeError, sandboxProgram, type HandlerKinds } from './sandboxed-runtime.ts';
import { isOwnPod, type AgentPodIdentity } from './own-pods.ts';
import { processesBelow, readMountNamespace } from './running-programs.ts';

/** A container before its state is decided. */
export type LocatedContainer = Omit<BoundContainer, 'slot' | 'generation' | 'policyId' | 'state' | 'listed'>;

export interface LocatorParts {
  readonly native: Pick<Native, 'cgroupId'>;
  readonly tree: CgroupTree;
  readonly settings: Pick<NodeSettings, 'coverLevels'>;
  /** Whether containers whose pod names no policy are learned. */
  readonly learning: boolean;
  /** The kernel adds the arguments of `PROGRAM -c TEXT` to the learning records. */
  readonly learnCommands?: boolean | undefined;
  /** Runtime Enforcer's own pods and the agent's container are never bound. */
  readonly own: AgentPodIdentity;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

/** The policy that the pod's label names. Its name is empty if the label is invalid. */
export function namedPolicy(pod: Pick<NriPodSandbox, 'namespace' | 'labels'>): PolicyKey | undefined {
  const binding = readPolicyBinding(pod.labels);
  if (binding.kind === 'unlabelled' || binding.kind === 'empty') return undefined;
  return toPolicyKey({ namespace: pod.namespace, name: binding.kind === 'policy' ? binding.policyName : '' });
}

/** Describes a container from the NRI messages alone. */
export function describeContainer(pod: NriPodSandbox, container: NriContainer): LocatedContainer {
  const policy = namedPolicy(pod);
  return {
    containerId: container.id,
    containerName: container.name,
    podUid: pod.uid,
    podName: pod.name,
    namespace: pod.namespace,
    labels: pod.labels,
    image: container.image,
    ...(container.searchPath !== undefined && { searchPath: container.searchPath }),
    workload: workloadFromPod(pod.name, pod.labels),
    cgroupId: 0n,
    cgroupPath: '',
    mountNamespace: 0,
    pid: container.pid,
    runtime: { cgroupsPath: container.cgroupsPath, handler: pod.runtimeHandler, sandboxPid: pod.pid },
    ...(policy !== undefined && { policy }),
  };
}

/** Finds the cgroup, first process and mount namespace of containers. */
export function createContainerLocator(
  parts: LocatorParts,
  handlers: HandlerKinds,
  mayHavePolicy: (container: LocatedContainer) => boolean,
) {
  const { native, tree, settings, learning, own, log, countFailure } = parts;

  /** Undefined if the container needs no binding. Rejects with an {@link SandboxedRuntimeError} for a separate kernel. */
  const locate = async (
    known: LocatedContainer,
    phase: 'starting' | 'running',
  ): Promise<LocatedContainer | undefined> => {
    if ((!learning && !mayHavePolicy(known)) || isOwnPod(known, own)) return undefined;
    const { cgroupsPath = '', handler = '', sandboxPid = 0 } = known.runtime ?? {};
    const isStarting = phase === 'starting';
    const sandboxError = handlers.sandboxError({
      runtimeHandler: handler,
      pid: isStarting ? known.pid : sandboxPid,
    });
    if (sandboxError !== undefined) throw sandboxError;
    let directory = '';
    try {
      const cgroup = await findContainerCgroup(native, tree, cgroupsPath, known.pid);
      ({ directory } = cgroup);
      const { pid, mountNamespace, isAgent } = isStarting
        ? findStartingProcess(directory, known.pid)
        : await findRunningProcess(directory, known.pid);
      if (isAgent) return undefined;
      if (pid === 0 && (await processesBelow(directory)).pids.size === 0) throwIfSandboxed(handler, known);
      if (mountNamespace === 0) countFailure('container_process_unknown');
      else handlers.note(handler, false);
      settings.coverLevels(cgroup.level, cgroup.level + tree.hiddenLevelsMax);
      return { ...known, cgroupId: cgroup.id, cgroupPath: cgroup.path, pid, mountNamespace };
    } catch (error) {
      if (directory === '') throwIfSandboxed(handler, known);
      const isElsewhere = isStarting && hasNoStartingProcess(directory, known.pid);
      if (isElsewhere && handlers.mayBeSandboxed(handler))
        throw new SandboxedRuntimeError(handler, undefined);
      throw error;
    }
  };

  /** Finds as much as possible of a refused container. Never rejects. */
  const locateRefused = async (
    known: LocatedContainer,
    { cgroupsPath, pid }: NriContainer,
  ): Promise<LocatedContainer> => {
    let found = known;
    try {
      const cgroup = await findContainerCgroup(native, tree, cgroupsPath, pid);
      settings.coverLevels(cgroup.level, cgroup.level + tree.hiddenLevelsMax);
      found = { ...found, cgroupId: cgroup.id, cgroupPath: cgroup.path };
    } catch (error) {
      log.debug({ err: error, containerId: known.containerId }, 'cgroup of a refused container not found');
    }
    const mountNamespace = pid === 0 ? 0 : await readMountNamespace(pid).catch(() => 0);
    return { ...found, mountNamespace };
  };

  return { locate, locateRefused };
}

/** Call only if the cgroup is empty or missing: a tenant can give its own process any name. */
function throwIfSandboxed(handler: string, { pid }: LocatedContainer): void {
  const program = sandboxProgram(pid);
  if (program !== undefined) throw new SandboxedRuntimeError(handler, program);
}
