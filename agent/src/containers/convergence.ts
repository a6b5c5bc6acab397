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
import type { EarlierBinding } from '../kernel/bound-cgroups.ts';
import type { BindingTable, BindingTableParts, Entry } from './binding-table.ts';
import { findObstacle, isProtecting, isSameLevel, isSandboxed, type Choice } from './binding-transition.ts';
import { PolicyNotReadyError, type ReconcileReport } from './container-binder.ts';
import type { ContainerLocator } from './container-locator.ts';
import type { InheritedSlots } from './inherited-slots.ts';
import { choosePolicies, releaseChoices, type ImplicitPolicies } from './policy-choice.ts';
import { isProcessPresent, NotEnforceableError } from './sandboxed-runtime.ts';

export interface ConvergenceParts extends BindingTableParts {
  /** Cgroups that the previous agent had bound. Their containers do not count as bound late. */
  readonly boundBefore?: ReadonlyMap<bigint, EarlierBinding>;
}

/** A container is `created` if it has a process, which has not started its entrypoint. */
type Phase = 'starting' | 'created' | 'running';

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
  /** Its entry just before the write, so with a slot that it has inherited meanwhile. */
  readonly replaced: Entry | undefined;
  readonly written: Entry;
  /** Its map entries had been changed by something else. */
  readonly wasDamaged: boolean;
  readonly hasFailed: boolean;
  readonly errors: readonly Error[];
}

interface Collaborators {
  readonly locator: ContainerLocator;
  readonly inherited: InheritedSlots;
  readonly implicit: ImplicitPolicies;
}

/**
 * Creates the function that compares the policies that a container should have with those that the kernel holds, and
 * writes the difference. It adds to the report what has changed. It returns the failure, or an error for each policy that is
 * not loaded, or that protects and cannot be enforced. The container is `isPending` if another call may succeed.
 */
export function createConvergence(
  { table, slots, learning, boundBefore }: ConvergenceParts,
  { entries, apply }: BindingTable,
  { locator, inherited, implicit }: Collaborators,
) {
  const locate = async (facts: ContainerFacts, phase: Phase): Promise<Location> => {
    try {
      await inherited.load();
      inherited.takeOver(facts);
      const entry = phase === 'starting' ? undefined : entries.get(facts.containerId);
      if (entry !== undefined && isSandboxed(entry))
        return { kind: 'sandboxed', problem: entry.problem ?? '' };
      // A container that was discovered without the runtime has the labels of the API server.
      if (entry !== undefined && (entry.facts.cgroupId !== 0n || entry.slot !== undefined)) {
        const { labels, workload, image } = facts;
        return { kind: 'found', facts: { ...entry.facts, labels, workload, image } };
      }
      const located = await locator.locate(facts, phase === 'starting' ? phase : 'running');
      if (located === undefined) return { kind: 'ignored' };
      return { kind: 'found', facts: inherited.takeOver(located) };
    } catch (error) {
      if (error instanceof NotEnforceableError) return { kind: 'sandboxed', problem: error.message };
      return { kind: 'failed', error: toError(error) };
    }
  };

  /** Returns the failure, if any. */
  const write = (
    facts: ContainerFacts,
    location: Location,
    choices: readonly Choice[],
  ): Error | undefined => {
    const recordFailure = (error: unknown): void => {
      const recorded = entries.get(facts.containerId)?.facts ?? facts;
      const problem = `it could not be bound: ${describeError(error)}`;
      apply(location.kind === 'found' ? location.facts : recorded, { kind: 'failed', choices, problem });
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
        apply(location.facts, { kind: 'chosen', choices, isLearnable, wasRefused });
      } else if (location.kind === 'sandboxed') {
        apply(facts, { kind: 'sandboxed', choices, problem: location.problem });
      } else {
        apply(facts, { kind: 'ignored' });
      }
      return undefined;
    } catch (error) {
      recordFailure(error);
      return toError(error);
    }
  };

  const addToReport = (report: ReconcileReport, change: Change): void => {
    const { replaced, hasFailed } = change;
    const { state, container } = change.written;
    if (state !== change.initialState) {
      const error = change.errors.find((each) => each instanceof PolicyNotReadyError);
      if (state === 'notEnforceable') report.notEnforceable.push(container);
      if (state === 'waiting' && error !== undefined) report.waiting.push({ container, error });
    }
    if (change.wasDamaged && !hasFailed) report.repaired.push(container);

    const hadSlot = replaced?.slot !== undefined;
    const latePolicies = container.policies.filter((each) => isLate(each, replaced)).map(({ key }) => key);
    const beginsLearning = !hadSlot && state === 'learning';
    const wasCheckedByPreviousAgent = replaced === undefined && boundBefore?.has(container.cgroupId) === true;
    const ranUnchecked = change.phase === 'running' && !wasCheckedByPreviousAgent;
    if (ranUnchecked && (latePolicies.length > 0 || beginsLearning))
      report.boundLate.push({ ...container, latePolicies });
    else if (hadSlot && state !== 'waiting' && !hasFailed) report.kept++;
  };

  return async (
    reported: ContainerFacts,
    phase: Phase,
    report: ReconcileReport,
  ): Promise<readonly Error[]> => {
    const { containerId, containerName, podName, namespace } = reported;
    const initial = entries.get(containerId);
    // A scan may lack the image that the runtime has reported, and exceptions depend on it.
    const facts = { ...reported, image: reported.image || (initial?.facts.image ?? '') };
    const wasDamaged = initial?.slot !== undefined && !slots.holds(initial.slot);

    const location = await locate(facts, phase);
    const choices = location.kind === 'ignored' ? [] : await choosePolicies(table, implicit, facts);
    const replaced = entries.get(containerId);
    const failure = write(facts, location, choices);
    const written = entries.get(containerId);
    const errors = failure === undefined ? findErrors(choices, location, written) : [failure];
    releaseChoices(choices);

    const hasFailed = failure !== undefined;
    if (hasFailed) report.failed.push({ containerId, containerName, podName, namespace, error: failure });
    if (written !== undefined) {
      const initialState = initial?.state;
      addToReport(report, { phase, initialState, replaced, written, wasDamaged, hasFailed, errors });
    }
    return errors;
  };
}

/** An error for each policy that is not loaded, or that protects and cannot be enforced. */
function findErrors(choices: readonly Choice[], location: Location, written: Entry | undefined): Error[] {
  const errors: Error[] = [];
  for (const choice of choices) {
    if (choice.kind !== 'enforced') {
      const problem = choice.kind === 'unavailable' ? 'failed' : choice.kind;
      errors.push(new PolicyNotReadyError(choice.key, problem, choice.message));
    } else if (isProtecting(choice)) {
      const obstacle =
        location.kind === 'sandboxed' ? location.problem : findObstacle(choice.use, written?.slot);
      if (obstacle !== undefined) errors.push(new NotEnforceableError(obstacle, choice.key));
    }
  }
  return errors;
}

/** Whether the policy checks the container only from now on, so that its running programs must be compared with it. */
function isLate(policy: ContainerPolicy, replaced: Entry | undefined): boolean {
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
