// Binds one container to the policies that it should have. It finds the container's cgroup, looks up the rules of its
// policies, writes the BPF maps, and reports what has changed. The binder calls this whenever something about a
// container may have changed, and again after a failure.
import { describeError, toError } from '@runtime-enforcer/api/base/errors';
import {
  isOwnRole,
  namedPolicy,
  type ContainerFacts,
  type ContainerPolicy,
  type ContainerState,
} from '../base/bound-container.ts';
import type { PreviousCgroupState } from '../kernel/bound-cgroups.ts';
import type { BindingTable, BindingTableParts, TrackedContainer } from './binding-table.ts';
import {
  findObstacle,
  isProtecting,
  isSameLevel,
  isSandboxed,
  type ChosenPolicy,
} from './binding-transition.ts';
import { PolicyNotReadyError, type ReconcileReport } from './container-binder.ts';
import type { ContainerLocator } from './container-locator.ts';
import { readProcessStart } from './first-process.ts';
import type { InheritedSlots } from './inherited-slots.ts';
import { choosePolicies, releaseRules, type ImplicitPolicies } from './container-policies.ts';
import { isProcessPresent, NotEnforceableError } from './sandboxed-runtime.ts';
import type { Slot } from './slot-entry.ts';

export interface ConvergenceParts extends BindingTableParts {
  /**
   * The cgroups that the previous agent had bound or refused. Their containers are not reported as bound late merely
   * because they are new to this agent.
   */
  readonly boundBefore?: ReadonlyMap<bigint, PreviousCgroupState>;
}

/**
 * How far a container's start has got when the agent binds it. The phase is `starting` during the runtime's
 * StartContainer call. It is `created` if the runtime lists the container with a process that has not executed the
 * entrypoint yet, and `running` afterwards.
 */
export type Phase = 'starting' | 'created' | 'running';

/** The result of looking for a container's cgroup and first process. */
type Location =
  | { readonly kind: 'found'; readonly facts: ContainerFacts }
  /** The container needs no binding, for example because no policy can apply to it. */
  | { readonly kind: 'ignored' }
  /** The container runs on a separate kernel, as with gVisor or Kata. */
  | { readonly kind: 'sandboxed'; readonly problem: string }
  | { readonly kind: 'failed'; readonly error: Error };

/** Describes what one attempt to bind a container has changed. */
interface Change {
  readonly phase: Phase;
  /** The container's state when the attempt began, or undefined if the container was unknown. */
  readonly initialState: ContainerState | undefined;
  /**
   * The agent's record of the container just before this write to the BPF maps. That record may hold entries that were
   * taken over from the previous agent.
   */
  readonly replaced: TrackedContainer | undefined;
  readonly written: TrackedContainer;
  /** Whether something other than the agent had changed the container's map entries. */
  readonly wasDamaged: boolean;
  readonly hasFailed: boolean;
  readonly errors: readonly Error[];
}

interface Collaborators {
  readonly bindings: BindingTable;
  readonly locator: ContainerLocator;
  readonly inherited: InheritedSlots;
  readonly implicit: ImplicitPolicies;
}

export class Convergence {
  readonly #parts: ConvergenceParts & Collaborators;
  /**
   * The map entries of the containers that this agent bound before their entrypoint ran. A container drops out of this
   * set if it gets a further policy while it is running.
   */
  readonly #timelySlots = new WeakSet<Slot>();

  constructor(parts: ConvergenceParts, collaborators: Collaborators) {
    this.#parts = { ...parts, ...collaborators };
  }

  /**
   * Makes the BPF maps hold the policies that a container should have, and records in `report` what has changed. If
   * `started` has aborted, it does not bind the container.
   *
   * Errors in finding or binding the container are returned, not thrown. If the whole binding fails, the result is that
   * error. Otherwise the result has one error for each policy that is not loaded, or that is in protect mode and cannot
   * be enforced. If a retry may help, the container is marked with `isPending`.
   */
  async converge(
    reported: ContainerFacts,
    phase: Phase,
    report: ReconcileReport,
    started?: AbortSignal,
  ): Promise<readonly Error[]> {
    const { bindings, slots, table, implicit } = this.#parts;
    const { containerId, containerName, podName, namespace } = reported;
    const initial = bindings.get(containerId);
    // A container that was found by scanning the cgroups may have no image. Keep the image that is already known,
    // because exceptions depend on it.
    const facts = { ...reported, image: reported.image || (initial?.facts.image ?? '') };
    const wasDamaged = initial?.slot !== undefined && !slots.holds(initial.slot);

    const location = await this.#locate(facts, phase);
    const policies = location.kind === 'ignored' ? [] : await choosePolicies(table, implicit, facts);
    if (started?.aborted === true) {
      releaseRules(policies);
      return [toError(started.reason)];
    }
    const replaced = bindings.get(containerId);
    for (const { key, rule } of replaced?.policies ?? []) {
      const acquired = policies.find((each) => each.key === key)?.rule;
      if (rule !== undefined && acquired !== undefined) table.redirect(rule, acquired);
    }
    const failure = this.#write(facts, location, policies);
    const written = bindings.get(containerId);
    const errors = failure === undefined ? findErrors(policies, location, written) : [failure];
    releaseRules(policies);

    const hasFailed = failure !== undefined;
    if (hasFailed) report.failed.push({ containerId, containerName, podName, namespace, error: failure });
    if (written !== undefined) {
      const change = {
        phase,
        initialState: initial?.state,
        replaced,
        written,
        wasDamaged,
        hasFailed,
        errors,
      };
      reportProblems(report, change);
      this.#reportLateOrKept(report, change);
    }
    return errors;
  }

  async #locate(facts: ContainerFacts, phase: Phase): Promise<Location> {
    const { bindings, inherited, locator } = this.#parts;
    try {
      await inherited.load();
      inherited.takeOver(facts);
      const known = phase === 'starting' ? undefined : bindings.get(facts.containerId);
      if (known !== undefined && isSandboxed(known))
        return { kind: 'sandboxed', problem: known.problem ?? '' };
      if (known !== undefined && (known.facts.cgroupId !== 0n || known.slot !== undefined)) {
        // The agent already knows this container's cgroup or has a map entry for it, so it does not search again. But
        // take the new labels. The known ones may have come from the API server, and the runtime's labels can differ.
        const { labels, workload, image, initTimes } = facts;
        const { credentials } = known.facts.credentials === 'unknown' ? facts : known.facts;
        return { kind: 'found', facts: { ...known.facts, labels, workload, image, initTimes, credentials } };
      }
      const located = await locator.locate(facts, phase === 'starting' ? phase : 'running');
      if (located === undefined) return { kind: 'ignored' };
      return { kind: 'found', facts: inherited.takeOver(located) };
    } catch (error) {
      if (error instanceof NotEnforceableError) return { kind: 'sandboxed', problem: error.message };
      return { kind: 'failed', error: toError(error) };
    }
  }

  /**
   * Records the container with its policies, and writes the BPF maps. Returns the error if that fails, and does not
   * throw.
   */
  #write(facts: ContainerFacts, location: Location, policies: readonly ChosenPolicy[]): Error | undefined {
    const { bindings, learning, boundBefore } = this.#parts;
    const recordFailure = (error: unknown): void => {
      const recorded = bindings.get(facts.containerId)?.facts ?? facts;
      const problem = `it could not be bound: ${describeError(error)}`;
      bindings.apply(location.kind === 'found' ? location.facts : recorded, {
        kind: 'failed',
        policies,
        problem,
      });
    };
    if (location.kind === 'failed') {
      // A container that cannot be found has usually just ended. Record the failure only if its process still exists.
      if (isProcessPresent(facts.pid)) recordFailure(location.error);
      return location.error;
    }
    try {
      if (location.kind === 'found') {
        const isLearnable = learning && namedPolicy(location.facts) === undefined;
        const wasRefused = boundBefore?.get(location.facts.cgroupId) === 'refused';
        bindings.apply(location.facts, { kind: 'chosen', policies, isLearnable, wasRefused });
      } else if (location.kind === 'sandboxed') {
        bindings.apply(facts, { kind: 'sandboxed', policies, problem: location.problem });
      } else {
        bindings.apply(facts, { kind: 'ignored' });
      }
      return undefined;
    } catch (error) {
      recordFailure(error);
      return toError(error);
    }
  }

  #reportLateOrKept(report: ReconcileReport, { phase, replaced, written, hasFailed }: Change): void {
    const { state, container, slot } = written;
    const hadSlot = replaced?.slot !== undefined;
    const latePolicies = container.policies.filter((each) => isLate(each, replaced)).map(({ key }) => key);
    const beginsLearning = !hadSlot && state === 'learning';
    const wasInPreviousMaps = this.#parts.boundBefore?.has(container.cgroupId) === true;
    const wasCheckedByPreviousAgent = replaced === undefined && wasInPreviousMaps;
    const wasTimely = replaced?.slot !== undefined && this.#timelySlots.has(replaced.slot);
    const ranUnchecked = phase === 'running' && !wasCheckedByPreviousAgent;
    if (ranUnchecked && (latePolicies.length > 0 || beginsLearning)) {
      const wasLateOrInherited = (hadSlot && !wasTimely) || wasInPreviousMaps;
      const start = readProcessStart(container.pid);
      report.boundLate.push({ ...container, latePolicies, wasLateOrInherited, start });
      return;
    }
    if (slot !== undefined && (phase !== 'running' || wasTimely)) this.#timelySlots.add(slot);
    if (hadSlot && state !== 'waiting' && !hasFailed) report.kept++;
  }
}

/** Adds a container's problems to the report. A problem is added only when it begins, and not again at each retry. */
function reportProblems(report: ReconcileReport, change: Change): void {
  const { state, container } = change.written;
  if (change.wasDamaged && !change.hasFailed) report.repaired.push(container);
  if (state === change.initialState) return;
  const error = change.errors.find((each) => each instanceof PolicyNotReadyError);
  if (state === 'notEnforceable') report.notEnforceable.push(container);
  if (state === 'waiting' && error !== undefined) report.waiting.push({ container, error });
}

/**
 * Returns an error for each of a container's policies that is not loaded into the kernel. It also returns an error for
 * each policy in protect mode that the kernel cannot enforce on this container.
 */
function findErrors(
  policies: readonly ChosenPolicy[],
  location: Location,
  written: TrackedContainer | undefined,
): Error[] {
  const errors: Error[] = [];
  for (const policy of policies) {
    if (policy.kind !== 'enforced') {
      const problem = policy.kind === 'unavailable' ? 'failed' : policy.kind;
      errors.push(new PolicyNotReadyError(policy.key, problem, policy.message));
    } else if (isProtecting(policy)) {
      const obstacle =
        location.kind === 'sandboxed' ? location.problem : findObstacle(policy.rule, written?.slot);
      if (obstacle !== undefined) errors.push(new NotEnforceableError(obstacle, policy.key));
    }
  }
  return errors;
}

/**
 * Whether `policy` has only now begun to check a running container. If so, the caller must check the programs that are
 * already running against the policy. `replaced` is the container before this binding.
 */
function isLate(policy: ContainerPolicy, replaced: TrackedContainer | undefined): boolean {
  if (policy.slot === 0) return false;
  if (replaced === undefined) return true;
  const enforced = replaced.container.policies.filter(({ slot }) => slot !== 0);
  const wasEnforced = enforced.some(
    (each) => each.key === policy.key || (isOwnRole(each.role) && isSameLevel(each, policy)),
  );
  if (wasEnforced || replaced.state === 'refused') return false;
  // If the pod's label names the policy and the container did not have it before, an edit has just added rules for this
  // container. That does not count as late, because the agent checks the running programs after loading an edit anyway.
  return policy.role !== 'named' || replaced.policies.some(({ key }) => key === policy.key);
}
