import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { BoundContainer, ContainerIdentity, IdentifiedContainer } from '../base/bound-container.ts';
import type { SandboxedRuntimeError } from './sandboxed-runtime.ts';
import type { ImplicitPolicies } from './policy-choice.ts';
import type { ProcessStart } from './first-process.ts';
import type { RunningPrograms } from './running-programs.ts';

/** A policy that applies to a container is not loaded. */
export class PolicyNotReadyError extends Error {
  override readonly name = 'PolicyNotReadyError';
  /** `namespace/name`; the name is the label's value, which may be invalid. */
  readonly policy: string;
  /** `unknown`: no policy of that name. `invalid`: no policy can have that name. `failed`: it could not be loaded. */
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
  /** The policies that did not check it until now. */
  readonly latePolicies: readonly PolicyKey[];
  /** Whether this agent has bound the container late before, or the previous agent had bound it. */
  readonly wasLateOrInherited?: boolean;
  /** Its first process, just after it was bound. Undefined if that is not known. */
  readonly start?: ProcessStart | undefined;
}

/** What a comparison of containers with the BPF maps has found and changed. */
export interface ReconcileReport {
  readonly boundLate: LateContainer[];
  /** Bound again, because their map entries had changed. */
  readonly repaired: BoundContainer[];
  /** Have begun to wait for a policy that is not loaded. */
  readonly waiting: { readonly container: BoundContainer; readonly error: PolicyNotReadyError }[];
  /** Have become not enforceable. */
  readonly notEnforceable: BoundContainer[];
  /** Could not be located or written. */
  readonly failed: (Pick<BoundContainer, 'containerId' | 'containerName' | 'podName' | 'namespace'> & {
    readonly error: Error;
  })[];
  /** Containers that were bound already. */
  kept: number;
  /** Removed map entries that belonged to no container. */
  strays: number;
  /** Containers that were unbound because they have ended. */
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

/** Writes containers to the BPF maps. Calls for one container take effect in order. */
export interface ContainerBinder {
  /** Update it together with the policy table, then call {@link policyChanged}. */
  readonly implicit: ImplicitPolicies;
  /**
   * Binds a container before its entrypoint runs. Rejects with a {@link PolicyNotReadyError} (the container is
   * then `waiting`), with a NotEnforceableError if `protect` mode cannot be enforced, or with any other
   * failure. If several policies fail, rejects with an AggregateError. The other policies are enforced all the same.
   *
   * If `started` aborts before the container is written, nothing is written and the call rejects. Use {@link bindRunning} then.
   */
  bind(pod: NriPodSandbox, container: NriContainer, started?: AbortSignal): Promise<BindResult>;
  /** Returns an error if the pod is already known to run on a separate kernel. */
  sandboxError(pod: NriPodSandbox): SandboxedRuntimeError | undefined;
  /**
   * Denies all execs of a refused container until its policy can be enforced; one that is already enforced is
   * not changed. Never rejects or waits for {@link bind}. Resolves with false if the kernel cannot identify the
   * container, which then runs unchecked if the runtime starts it.
   */
  refuse(pod: NriPodSandbox, container: NriContainer): Promise<boolean>;
  /** Whether the container has no process left. True for unknown containers and for those never located. */
  hasEnded(containerId: string): Promise<boolean>;
  /** Whether a container of the previous agent has ended, and its slots still hold its counters. */
  hasVacated(container: BoundContainer): boolean;
  /** Forgets a container; an unknown one is ignored. */
  unbind(containerId: string): Promise<void>;
  /** Call after a policy is applied or removed. */
  policyChanged(namespacedName: string): Promise<ReconcileReport>;
  /** Resolves when no exec can still be reading a slot that a container has left. */
  settled(): Promise<void>;
  /** From now on, `identify` names the workload and the image of each container, in place of the runtime. */
  identifyBy(identify: (container: IdentifiedContainer) => ContainerIdentity): void;
  /** Binds those of these containers again whose identity has changed. Waits for a bind in progress. */
  identitiesChanged(containerIds: readonly string[]): Promise<ReconcileReport>;
  /**
   * Reconciles the BPF maps with the runtime's containers. A container that the runtime omits stays bound until
   * its last process ends. Failures of single containers are in the report.
   */
  reconcile(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<ReconcileReport>;
  /** Binds containers that already run, and leaves all others as they are. Never rejects for a single container. */
  bindRunning(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<ReconcileReport>;
  /** Repairs map entries that differ from what the agent wrote, and retries what has failed. */
  verify(): Promise<ReconcileReport>;
  running(container: BoundContainer): Promise<RunningPrograms>;
  containers(): Iterable<BoundContainer>;
  container(containerId: string): BoundContainer | undefined;
  /** Calls `listener` synchronously with each container that leaves its slots for new ones. It must not throw. */
  onReplaced(listener: (previous: BoundContainer) => void): void;
  /** Finds the container of a record, as it was in that slot. Includes recently ended containers. */
  lookup(slot: number, generation: number): BoundContainer | undefined;
}
