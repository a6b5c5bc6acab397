// Binds the containers of the node to their policies. Except for `refuse`, the operations on one container run one
// after the other. Binding uses `Convergence` to write to the BPF maps what differs.
//
// Four types describe a container:
// - `ContainerFacts` is what the runtime and the node show of the container.
// - `Slot` is the container's entries in the BPF maps.
// - `TrackedContainer` joins these two with the container's state and policies.
// - `BoundContainer` is what the rest of the agent sees.

import { setImmediate as turn } from 'node:timers/promises';
import { createPacer } from '@runtime-enforcer/rpc/pacer';
import { isDeepStrictEqual } from 'node:util';
import { describeError, toError } from '@runtime-enforcer/api/base/errors';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import {
  namedPolicy,
  type BoundContainer,
  type ContainerFacts,
  type ContainerIdentity,
  type IdentifiedContainer,
} from '../base/bound-container.ts';
import { forEachPaced } from '../base/pacer.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { BindingTable, type TrackedContainer } from './binding-table.ts';
import {
  createReport,
  type BindResult,
  type ContainerBinder,
  type ReconcileReport,
} from './container-binder.ts';
import {
  createContainerLocator,
  describeContainer,
  type ContainerLocator,
  type LocatorParts,
} from './container-locator.ts';
import { Convergence, type ConvergenceParts, type Phase } from './convergence.ts';
import { InheritedSlots } from './inherited-slots.ts';
import { createImplicitPolicies } from './container-policies.ts';
import { readRunningPrograms, type RunningPrograms } from './running-programs.ts';
import type { SandboxedRuntimeError } from './sandboxed-runtime.ts';

/**
 * How long the agent binds running containers before it yields to the event loop. This is longer than for background
 * work, because the runtime waits until these containers are bound.
 */
const BINDING_SLICE_MS = 25;

interface KernelBinderParts extends ConvergenceParts, LocatorParts {
  readonly probe?: Pick<ProcessProbe, 'executableState'>;
}

export class KernelBinder implements ContainerBinder {
  readonly implicit = createImplicitPolicies();

  readonly #parts: KernelBinderParts;
  readonly #bindings: BindingTable;
  readonly #inherited: InheritedSlots;
  readonly #locator: ContainerLocator;
  readonly #convergence: Convergence;
  /** For each container ID, the latest operation on that container, as long as it has not ended. */
  readonly #operations = new Map<string, Promise<unknown>>();
  #identify: ((container: IdentifiedContainer) => ContainerIdentity) | undefined;

  constructor(parts: KernelBinderParts) {
    this.#parts = parts;
    this.#bindings = new BindingTable(parts);
    this.#inherited = new InheritedSlots(parts, this.#bindings, this.implicit);
    this.#locator = createContainerLocator(parts, (facts) => this.#mayNeedBinding(facts));
    this.#convergence = new Convergence(parts, {
      bindings: this.#bindings,
      locator: this.#locator,
      inherited: this.#inherited,
      implicit: this.implicit,
    });
  }

  bind(pod: NriPodSandbox, container: NriContainer, started?: AbortSignal): Promise<BindResult> {
    return this.#serialized(container.id, async () => {
      const facts: ContainerFacts = { ...describeContainer(pod, container), boundAtStart: true };
      const errors = await this.#converge(facts, 'starting', createReport(), started);
      const bound = this.container(container.id);
      if (errors.length > 1) throw new AggregateError(errors, errors[0]?.message);
      if (errors[0] !== undefined || bound === undefined) throw toError(errors[0]);
      return { state: bound.state, container: bound };
    });
  }

  sandboxError(pod: NriPodSandbox): SandboxedRuntimeError | undefined {
    return this.#locator.sandboxError(pod);
  }

  async refuse(pod: NriPodSandbox, container: NriContainer): Promise<boolean> {
    const { countFailure, log } = this.#parts;
    const located = await this.#locator.locateRefused(describeContainer(pod, container));
    // The process of the rejected container may have ended, and another container may have its process ID by now.
    // `located` then has that other container's mount namespace. Do not use it, or the kernel would deny the other
    // container's execs.
    const isReused = this.#bindings
      .all()
      .some(
        ({ facts }) => facts.mountNamespace === located.mountNamespace && facts.containerId !== container.id,
      );
    const facts = isReused ? { ...located, mountNamespace: 0 } : located;
    try {
      await this.#inherited.load();
      return this.#bindings.apply(facts, { kind: 'refused' }).slot !== undefined;
    } catch (err) {
      countFailure('container_refusal');
      log.error({ err, containerId: container.id }, 'failed to deny the execs of a refused container');
      this.#bindings.apply(facts, {
        kind: 'failed',
        problem: `it could not be refused: ${describeError(err)}`,
      });
      return false;
    }
  }

  async hasEnded(containerId: string): Promise<boolean> {
    const container = this.container(containerId);
    return container === undefined || (await this.#locator.hasEnded(container));
  }

  hasVacated({ containerId, slot, generation, pid: initPid, mountNamespace }: BoundContainer): boolean {
    const isReleased = this.#parts.slots.isReleased({ slot, generation, initPid, mountNamespace });
    return isReleased && this.#bindings.get(containerId) === undefined;
  }

  unbind(containerId: string): Promise<void> {
    return this.#serialized(containerId, () =>
      this.#bindings.remove(containerId).catch((err: unknown) => this.#onRemovalFailure(err)),
    );
  }

  policyChanged(key: string): Promise<ReconcileReport> {
    const { namespace } = parsePolicyKey(key);
    const isImplicit = this.implicit.keys(namespace).some((each) => each === key);
    const concerned = this.#bindings
      .all()
      .filter((tracked) => tracked.facts.namespace === namespace && (isImplicit || refersTo(tracked, key)));
    return this.#convergeAll(concerned.toArray(), createReport());
  }

  settled(): Promise<void> {
    return this.#parts.slots.settled();
  }

  identifyBy(identify: (container: IdentifiedContainer) => ContainerIdentity): void {
    this.#identify = identify;
  }

  async identitiesChanged(containerIds: readonly string[]): Promise<ReconcileReport> {
    const report = createReport();
    await forEachPaced(containerIds, (containerId) =>
      this.#serialized(containerId, async () => {
        const facts = this.#bindings.get(containerId)?.facts;
        if (facts === undefined || this.#identify === undefined) return;
        if (!isDeepStrictEqual({ ...facts, ...this.#identify(facts) }, facts))
          await this.#converge(facts, 'running', report);
      }),
    );
    return report;
  }

  async reconcile(
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
  ): Promise<ReconcileReport> {
    const reported = new Map(containers.map((container) => [container.id, container]));
    const knownIds = Array.from(this.#bindings.all(), ({ facts }) => facts.containerId);
    let removed = 0;
    for (const containerId of knownIds) {
      const container = reported.get(containerId);
      // In two cases the runtime's list does not show whether a container has ended, so look at its processes:
      // - The container is not listed. Runtimes leave out containers whose state they do not know.
      // - The container is listed as created, without a process. It may have started since the list was made.
      const isUncertain = container === undefined || (container.state === 'created' && container.pid === 0);
      const hasEnded = isUncertain
        ? await this.hasEnded(containerId).catch(() => false)
        : !isPresent(container);
      if (!hasEnded) continue;
      removed++;
      await this.unbind(containerId);
    }
    const report = await this.bindRunning(pods, containers);
    report.removed = removed;
    await this.#removeUnownedEntries(report);
    return report;
  }

  async bindRunning(
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
  ): Promise<ReconcileReport> {
    const podsById = new Map(pods.map((pod) => [pod.id, pod]));
    const report = createReport();
    const pace = createPacer(BINDING_SLICE_MS, turn);
    for (const container of containers.filter(isPresent)) {
      await pace();
      const { id: containerId, name: containerName, state } = container;
      const pod = podsById.get(container.podSandboxId);
      try {
        if (pod === undefined) throw new Error('the runtime did not report the pod of the container');
        const phase = state === 'running' || state === 'paused' ? 'running' : 'created';
        await this.#serialized(containerId, () =>
          this.#converge(describeContainer(pod, container), phase, report),
        );
      } catch (error) {
        const { name: podName = '', namespace = '' } = pod ?? {};
        report.failed.push({ containerId, containerName, podName, namespace, error: toError(error) });
      }
    }
    return report;
  }

  async verify(): Promise<ReconcileReport> {
    const report = createReport();
    await this.#removeUnownedEntries(report);
    await this.#parts.table.retry();
    const differing: TrackedContainer[] = [];
    await forEachPaced([...this.#bindings.all()], (tracked) => {
      if (this.#needsRepair(tracked)) differing.push(tracked);
    });
    return await this.#convergeAll(differing, report);
  }

  running(container: BoundContainer): Promise<RunningPrograms> {
    const { tree, probe, countFailure } = this.#parts;
    const { slot, facts } = this.#bindings.get(container.containerId) ?? {};
    return readRunningPrograms(
      `${tree.root}${container.cgroupPath}`,
      container.mountNamespace,
      () => countFailure('running_program_unreadable'),
      { ...slot, pod: facts, stateOf: (link) => probe?.executableState(link, slot?.rootDevice ?? 0) },
    );
  }

  containers(): Iterable<BoundContainer> {
    return this.#bindings.all().map(({ container }) => container);
  }

  container(containerId: string): BoundContainer | undefined {
    return this.#bindings.get(containerId)?.container;
  }

  lookup(slot: number, generation: number): BoundContainer | undefined {
    return this.#bindings.lookup(slot, generation);
  }

  onReplaced(listener: (previous: BoundContainer) => void): void {
    this.#bindings.onReplaced(listener);
  }

  /** Runs `action` after the earlier operations on the container. */
  #serialized<T>(containerId: string, action: () => Promise<T>): Promise<T> {
    const previous = this.#operations.get(containerId) ?? Promise.resolve();
    const operation = previous.then(action, action);
    this.#operations.set(containerId, operation);
    const forget = (): void => {
      if (this.#operations.get(containerId) === operation) this.#operations.delete(containerId);
    };
    operation.then(forget, forget);
    return operation;
  }

  #converge(
    facts: ContainerFacts,
    phase: Phase,
    report: ReconcileReport,
    started?: AbortSignal,
  ): Promise<readonly Error[]> {
    return this.#convergence.converge({ ...facts, ...this.#identify?.(facts) }, phase, report, started);
  }

  async #convergeAll(
    containers: readonly TrackedContainer[],
    report: ReconcileReport,
  ): Promise<ReconcileReport> {
    await forEachPaced(containers, ({ facts: { containerId } }) =>
      this.#serialized(containerId, async () => {
        // An earlier operation may have changed or removed the container.
        const facts = this.#bindings.get(containerId)?.facts;
        if (facts !== undefined) await this.#converge(facts, 'running', report);
      }),
    );
    return report;
  }

  #mayNeedBinding(facts: ContainerFacts): boolean {
    if (this.#parts.learning || namedPolicy(facts) !== undefined) return true;
    return this.implicit.keys(facts.namespace).length > 0 || this.#mayHaveOrphanedSlot(facts);
  }

  /**
   * Whether the previous agent may have left a map entry for this container, although no policy applies to it now. The
   * agent does not normally look up the cgroup of such a container, but needs the cgroup to find and remove that entry.
   */
  #mayHaveOrphanedSlot({ containerId }: ContainerFacts): boolean {
    return this.#inherited.hasOrphans() && this.#bindings.get(containerId)?.facts.cgroupId === 0n;
  }

  #needsRepair({ facts, slot, policies, isPending }: TrackedContainer): boolean {
    const differsFromKernel =
      slot === undefined ? this.#mayHaveOrphanedSlot(facts) : !this.#parts.slots.holds(slot);
    // A container's rules can become `stale`, which means outdated, even if nobody edits the policy. For example, an
    // expired exception applies again if the clock is set back.
    const hasStaleRule = policies.some(({ rule }) => rule?.stale === true);
    return isPending === true || differsFromKernel || hasStaleRule;
  }

  /** Removes the map entries that belong to no container. */
  async #removeUnownedEntries(report: ReconcileReport): Promise<void> {
    try {
      report.removed += await this.#inherited.releaseEnded();
    } catch (err) {
      this.#onRemovalFailure(err);
    }
    try {
      report.strays += await this.#parts.slots.removeStrays();
    } catch (err) {
      this.#onRemovalFailure(err);
    }
  }

  #onRemovalFailure(err: unknown): void {
    this.#parts.countFailure('container_unbind');
    this.#parts.log.error({ err }, 'failed to remove container entries from the BPF maps; will retry');
  }
}

/**
 * Whether the container is bound to the policy `key`, or its pod's label names that policy. The label is ignored if the
 * agent has decided not to bind the container, as it does for Runtime Enforcer's own pods.
 */
function refersTo({ facts, policies, slot }: TrackedContainer, key: string): boolean {
  if (policies.some((each) => each.key === key)) return true;
  const isIgnored = facts.cgroupId === 0n && policies.length === 0 && slot === undefined;
  return !isIgnored && namedPolicy(facts) === key;
}

/**
 * Whether a container in the runtime's list must be bound now. A stopped container needs no binding. A created
 * container that has no process yet is bound later, when it starts.
 */
function isPresent({ state, pid }: NriContainer): boolean {
  return state !== 'stopped' && !(state === 'created' && pid === 0);
}
