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
   * loading it has failed (`failed`). `failed` also stands for a loaded policy that the container cannot use now, for
   * example because no policy ID is free.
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
  /**
   * The policies that were bound to the container only now, while it was already running. They did not check its
   * earlier execs.
   */
  readonly latePolicies: readonly PolicyKey[];
  /**
   * Whether this is not the first time that the container is bound while it runs, or the previous agent had bound it.
   * The flag keeps one container from being counted twice as bound late.
   */
  readonly wasLateOrInherited?: boolean;
  /**
   * When the container's first process started, as read just after the binding. It is undefined if that is not known.
   */
  readonly start?: ProcessStart | undefined;
}

/**
 * The result of binding a list of containers, or of checking them against the BPF maps: what the agent found and
 * changed.
 */
export interface ReconcileReport {
  readonly boundLate: LateContainer[];
  /**
   * The containers that were bound again, because something other than the agent had changed their entries in the BPF
   * maps.
   */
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
   * The policies that apply to pods although no pod label names them, such as cluster policies. Whoever loads or
   * removes a policy must update this object too, and then call {@link policyChanged}.
   */
  readonly implicit: ImplicitPolicies;
  /**
   * Binds a container before its entrypoint runs. If one of its policies cannot be bound, the others are still bound
   * where possible, and the call rejects with:
   * - a {@link PolicyNotReadyError} if the policy is not loaded into the kernel
   * - a NotEnforceableError if the policy is in protect mode and cannot be enforced on this container
   * - an AggregateError if several policies have such a problem
   *
   * It also rejects if the binding as a whole fails. `started` aborts when the container may already be running. If
   * that happens before the BPF maps are written, the call rejects without binding the container. Use
   * {@link bindRunning} then.
   */
  bind(pod: NriPodSandbox, container: NriContainer, started?: AbortSignal): Promise<BindResult>;
  /** Returns an error if the pod is already known to run on a separate kernel. */
  sandboxError(pod: NriPodSandbox): SandboxedRuntimeError | undefined;
  /**
   * Makes the kernel deny all execs of a container whose start the agent has rejected, in case the runtime starts it
   * anyway. The denial lasts until the container's policy can be enforced, and `agent override` suspends it. A
   * container whose policies are already enforced is not changed.
   *
   * Resolves with false if the execs cannot be denied, for example because the kernel cannot identify the container or
   * a write to the BPF maps fails. The container may then run unchecked. The call never rejects, and it also does not
   * wait for a running {@link bind}.
   */
  refuse(pod: NriPodSandbox, container: NriContainer): Promise<boolean>;
  /**
   * Whether the container has no process left. It is also true for a container that the agent does not know, or whose
   * cgroup it never looked up because the container needed no binding.
   */
  hasEnded(containerId: string): Promise<boolean>;
  /**
   * Whether a container from the previous agent has ended, and no other container has reused its entries in the BPF
   * maps. If so, the ended container's counts of violations can still be read from those entries.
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
   * Binds these containers again if their workload, their image or the times of their init containers have changed,
   * because those facts affect what a policy allows. If a container is being bound right now, that call finishes first.
   */
  identitiesChanged(containerIds: readonly string[]): Promise<ReconcileReport>;
  /**
   * Makes the BPF maps match the runtime's complete list of containers. A container that is missing from the list stays
   * bound until its last process ends. If a container cannot be bound, the call does not reject, but lists it in the
   * result.
   */
  reconcile(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<ReconcileReport>;
  /**
   * Binds the given running containers, and leaves all other containers as they are. If a container cannot be bound,
   * the call does not reject, but lists it in the result.
   */
  bindRunning(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<ReconcileReport>;
  /**
   * Checks that the BPF maps still hold what the agent wrote for each container, and repairs any difference. It also
   * retries the containers that could not be bound earlier.
   */
  verify(): Promise<ReconcileReport>;
  running(container: BoundContainer): Promise<RunningPrograms>;
  containers(): Iterable<BoundContainer>;
  container(containerId: string): BoundContainer | undefined;
  /**
   * Registers a listener that is called synchronously whenever a container's map entries are replaced by new ones, or
   * are removed because the container no longer needs any. It is also called when a container is unbound. The listener
   * receives the container as it was before, and must not throw.
   */
  onReplaced(listener: (previous: BoundContainer) => void): void;
  /**
   * Finds the container that made an exec which the kernel has reported. `slot` is the container's index in the
   * `containers` map. Indexes are reused, and `generation` tells their uses apart. Recently ended containers are found
   * too.
   */
  lookup(slot: number, generation: number): BoundContainer | undefined;
}
