// Brings one container to the policies that it should have: locate it, choose its rules, write its slots, and report
// what has changed. The binder calls this for every event of a container, and again until nothing differs.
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
import { choosePolicies, releaseRules, type ImplicitPolicies } from './policy-choice.ts';
import { isProcessPresent, NotEnforceableError } from './sandboxed-runtime.ts';
import type { Slot } from './slot-entry.ts';

export interface ConvergenceParts extends BindingTableParts {
  /** Cgroups that the previous agent had bound. Their containers do not count as bound late. */
  readonly boundBefore?: ReadonlyMap<bigint, PreviousCgroupState>;
}

/** A container is `created` if it has a process, which has not started its entrypoint. */
export type Phase = 'starting' | 'created' | 'running';

/** Where a container runs. */
type Location =
  | { readonly kind: 'found'; readonly facts: ContainerFacts }
  /** It needs no binding. */
  | { readonly kind: 'ignored' }
  /** It runs on a separate kernel. */
  | { readonly kind: 'sandboxed'; readonly problem: string }
  | { readonly kind: 'failed'; readonly error: Error };

/** What one attempt has done to a container. */
interface Change {
  readonly phase: Phase;
  /** Its state when the attempt began. */
  readonly initialState: ContainerState | undefined;
  /** The container just before the write. It may have inherited a slot since the attempt began. */
  readonly replaced: TrackedContainer | undefined;
  readonly written: TrackedContainer;
  /** Its map entries had been changed by something else. */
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
  /** The slots of containers that this agent bound before they ran, and has not reported as late since. */
  readonly #timelySlots = new WeakSet<Slot>();

  constructor(parts: ConvergenceParts, collaborators: Collaborators) {
    this.#parts = { ...parts, ...collaborators };
  }

  /**
   * Compares the policies that a container should have with those that the kernel holds, writes the difference, and adds
   * it to the report. Returns the failure, or else an error for each policy that is not loaded, or that protects and cannot
   * be enforced. The container is `isPending` if another call may succeed. If `started` has aborted, the call writes nothing.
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
    // A scan may lack the image that the runtime has reported, and exceptions depend on it.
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
        // Its place stays. Its labels may change, because a scan takes them from the API server and not from the runtime.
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

  /** Returns the failure, if any. */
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
      // A container that cannot be located has usually ended.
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

/** A state is reported when the container enters it, and not at each retry. */
function reportProblems(report: ReconcileReport, change: Change): void {
  const { state, container } = change.written;
  if (change.wasDamaged && !change.hasFailed) report.repaired.push(container);
  if (state === change.initialState) return;
  const error = change.errors.find((each) => each instanceof PolicyNotReadyError);
  if (state === 'notEnforceable') report.notEnforceable.push(container);
  if (state === 'waiting' && error !== undefined) report.waiting.push({ container, error });
}

/** An error for each policy that is not loaded, or that protects and cannot be enforced. */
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

/** Whether the policy checks the container only from now on, so that its running programs must be compared with it. */
function isLate(policy: ContainerPolicy, replaced: TrackedContainer | undefined): boolean {
  if (policy.slot === 0) return false;
  if (replaced === undefined) return true;
  const enforced = replaced.container.policies.filter(({ slot }) => slot !== 0);
  const wasEnforced = enforced.some(
    (each) => each.key === policy.key || (isOwnRole(each.role) && isSameLevel(each, policy)),
  );
  if (wasEnforced || replaced.state === 'refused') return false;
  // A named policy that begins to cover the container is compared with its previous version instead.
  return policy.role !== 'named' || replaced.policies.some(({ key }) => key === policy.key);
}
