import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { BoundContainer, ContainerIdentity, IdentifiedContainer } from '../base/bound-container.ts';
import type { SandboxedRuntimeError } from './sandboxed-runtime.ts';
import type { ImplicitPolicies } from './container-policies.ts';
import type { ProcessStart } from './first-process.ts';
import type { RunningPrograms } from './running-programs.ts';

/** Thrown if a policy that applies to a container is not loaded into the kernel. */
export class PolicyNotReadyError extends Error {
  override readonly name = 'PolicyNotReadyError';
  /** The policy as `namespace/name`. If the pod's label is invalid, this is not the name of a real policy. */
  readonly policy: string;
  /**
   * Why the policy is not loaded: no policy has that name (`unknown`), no policy can have that name (`invalid`), or
   * loading it has failed (`failed`).
   */
  readonly problem: 'unknown' | 'invalid' | 'failed';

  constructor(policy: string, problem: 'unknown' | 'invalid' | 'failed', message: string) {
    super(message);
    this.policy = policy;
    this.problem = problem;
  }
}

export interface BindResult {
  readonly state: BoundContainer['state'];
  readonly container: BoundContainer;
}

/** A container that was already running when it was bound. */
export interface LateContainer extends BoundContainer {
  /** The policies that have just begun to apply, and so did not check the container's earlier execs. */
  readonly latePolicies: readonly PolicyKey[];
  /** Whether the container had been bound before: either late by this agent, or at any time by the previous agent. */
  readonly wasLateOrInherited?: boolean;
  /**
   * When the container's first process started, as read just after the binding. It is undefined if that is not known.
   */
  readonly start?: ProcessStart | undefined;
}

/** What a comparison of containers with the BPF maps has found and changed. */
export interface ReconcileReport {
  readonly boundLate: LateContainer[];
  /** The containers that were bound again, because something else had changed their map entries. */
  readonly repaired: BoundContainer[];
  /** The containers that have begun to wait for a policy that is not loaded. */
  readonly waiting: { readonly container: BoundContainer; readonly error: PolicyNotReadyError }[];
  /** The containers whose policies have just turned out to be unenforceable. */
  readonly notEnforceable: BoundContainer[];
  /** The containers whose cgroup or process could not be found, or whose map entries could not be written. */
  readonly failed: (Pick<BoundContainer, 'containerId' | 'containerName' | 'podName' | 'namespace'> & {
    readonly error: Error;
  })[];
  /** The number of containers that were already bound. */
  kept: number;
  /** The number of map entries that were removed because they belonged to no container. */
  strays: number;
  /** The number of containers that were unbound because they have ended. */
  removed: number;
}

export function createReport(): ReconcileReport {
  return {
    boundLate: [],
    repaired: [],
    waiting: [],
    notEnforceable: [],
    failed: [],
    kept: 0,
    strays: 0,
    removed: 0,
  };
}

/** Binds containers to their policies by writing to the BPF maps. Calls for one container take effect in order. */
export interface ContainerBinder {
  /**
   * The policies that apply without being named by a pod's label. Update them together with the policy table, and then
   * call {@link policyChanged}.
   */
  readonly implicit: ImplicitPolicies;
  /**
   * Binds a container before its entrypoint runs. Rejects with a {@link PolicyNotReadyError} if a policy is not loaded,
   * with a NotEnforceableError if protect mode cannot be enforced, or with any other failure. If several policies fail,
   * it rejects with an AggregateError. The container's other policies are enforced all the same.
   *
   * The signal `started` means that the container may already be running. If it aborts before the maps are written,
   * nothing is written and the call rejects. The caller must then use {@link bindRunning}.
   */
  bind(pod: NriPodSandbox, container: NriContainer, started?: AbortSignal): Promise<BindResult>;
  /** Returns an error if the pod is already known to run on a separate kernel. */
  sandboxError(pod: NriPodSandbox): SandboxedRuntimeError | undefined;
  /**
   * Denies all execs of a refused container until its policy can be enforced. A container whose policies are already
   * enforced is not changed. It never rejects, and does not wait for {@link bind}. Resolves with false if the kernel
   * cannot identify the container, which then runs unchecked if the runtime starts it.
   */
  refuse(pod: NriPodSandbox, container: NriContainer): Promise<boolean>;
  /**
   * Whether the container has no process left. It is also true for a container that the agent does not know, or whose
   * cgroup it never looked up because the container needed no binding.
   */
  hasEnded(containerId: string): Promise<boolean>;
  /**
   * Whether a container that the previous agent had bound has ended, and its map entries have not been used again. The
   * entries then still hold that container's counts of violations.
   */
  hasVacated(container: BoundContainer): boolean;
  /** Forgets a container and removes its map entries. Does nothing for an unknown container. */
  unbind(containerId: string): Promise<void>;
  /**
   * Binds again every container to which the policy applies or applied. Call it after the policy has been loaded or
   * removed.
   */
  policyChanged(namespacedName: string): Promise<ReconcileReport>;
  /** Resolves when no exec in the kernel can still be reading a map entry that has been released. */
  settled(): Promise<void>;
  /**
   * Sets the function that gives the workload and the image of each container, in place of what the runtime reports.
   */
  identifyBy(identify: (container: IdentifiedContainer) => ContainerIdentity): void;
  /**
   * Binds these containers again if their workload, their image or the times of their init containers have changed. If
   * a binding of one of the containers is in progress, it waits until that binding has ended.
   */
  identitiesChanged(containerIds: readonly string[]): Promise<ReconcileReport>;
  /**
   * Makes the BPF maps match the runtime's complete list of containers. A container that is missing from the list stays
   * bound until its last process ends. Failures of single containers are in the report.
   */
  reconcile(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<ReconcileReport>;
  /**
   * Binds containers that already run, and leaves all others as they are. Failures of single containers are in the
   * report.
   */
  bindRunning(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<ReconcileReport>;
  /** Repairs map entries that differ from what the agent wrote, and retries what has failed. */
  verify(): Promise<ReconcileReport>;
  running(container: BoundContainer): Promise<RunningPrograms>;
  containers(): Iterable<BoundContainer>;
  container(containerId: string): BoundContainer | undefined;
  /**
   * Registers a listener that is called synchronously whenever a container's map entries are replaced by new ones. It
   * receives the container as it was before, and must not throw.
   */
  onReplaced(listener: (previous: BoundContainer) => void): void;
  /**
   * Finds the container to which a record of the kernel belongs, by the index and the generation of its map entry.
   * Containers that have ended recently are found too.
   */
  lookup(slot: number, generation: number): BoundContainer | undefined;
}
