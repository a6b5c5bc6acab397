import { describeError, toError } from '@runtime-enforcer/api/base/errors';
import {
  isOwnRole,
  namedPolicy,
  type ContainerFacts,
  type ContainerPolicy,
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

/**
 * Creates the function that compares the policies that a container should have with those that the kernel holds, and
 * writes the difference. It adds to the report what has changed. It returns the failure, or an error for each policy that is
 * not loaded, or that protects and cannot be enforced. The container is `isPending` if another call may succeed.
 */
export function createConvergence(
  { table, slots, learning, boundBefore }: ConvergenceParts,
  { entries, apply }: BindingTable,
  {
    locator,
    inherited,
    implicit,
  }: { locator: ContainerLocator; inherited: InheritedSlots; implicit: ImplicitPolicies },
) {
  /** Undefined if the container needs no binding. */
  const locate = async (known: ContainerFacts, phase: Phase): Promise<ContainerFacts | undefined> => {
    await inherited.load();
    inherited.takeOver(known);
    const held = phase === 'starting' ? undefined : entries.get(known.containerId);
    if (held !== undefined && isSandboxed(held)) throw new NotEnforceableError(held.problem ?? '');
    // A container that was discovered without the runtime has the labels of the API server.
    if (held !== undefined && (held.facts.cgroupId !== 0n || held.slot !== undefined))
      return { ...held.facts, labels: known.labels, image: known.image };
    const found = await locator.locate(known, phase === 'starting' ? phase : 'running');
    return found && inherited.takeOver(found);
  };

  /** Returns the failure, if any. */
  const write = (
    known: ContainerFacts,
    found: ContainerFacts | Error | undefined,
    choices: readonly Choice[],
  ): Error | undefined => {
    try {
      if (found === undefined) apply(known, { kind: 'ignored' });
      else if (found instanceof NotEnforceableError)
        apply(known, { kind: 'sandboxed', choices, problem: found.message });
      else if (found instanceof Error) throw found;
      else {
        const isLearnable = learning && namedPolicy(found) === undefined;
        apply(found, {
          kind: 'chosen',
          choices,
          isLearnable,
          wasRefused: boundBefore?.get(found.cgroupId) === 'refused',
        });
      }
      return undefined;
    } catch (error) {
      const facts =
        found === undefined || found instanceof Error
          ? (entries.get(known.containerId)?.facts ?? known)
          : found;
      // A container that cannot be located has usually ended.
      if (error !== found || isProcessPresent(known.pid))
        apply(facts, { kind: 'failed', choices, problem: `it could not be bound: ${describeError(error)}` });
      return toError(error);
    }
  };

  return async (given: ContainerFacts, phase: Phase, report: ReconcileReport): Promise<readonly Error[]> => {
    const { containerId, containerName, podName, namespace } = given;
    const previous = entries.get(containerId);
    // A scan may lack the image that the runtime has reported, and exceptions depend on it.
    const known = { ...given, image: given.image || (previous?.facts.image ?? '') };
    const isDamaged = previous?.slot !== undefined && !slots.holds(previous.slot);
    const found = await locate(known, phase).catch(toError);
    const choices = found === undefined ? [] : await choosePolicies(table, implicit, known);
    const before = entries.get(containerId);
    const failure = write(known, found, choices);
    const after = entries.get(containerId);
    const sandbox = found instanceof NotEnforceableError ? found.message : undefined;
    const errors = failure
      ? [failure]
      : choices.flatMap((each) => errorOf(each, sandbox ?? findObstacle(each.use, after?.slot)));
    releaseChoices(choices);
    if (failure) report.failed.push({ containerId, containerName, podName, namespace, error: failure });
    if (after === undefined) return errors;

    const { state, container } = after;
    const error = errors.find((each) => each instanceof PolicyNotReadyError);
    if (state !== previous?.state && state === 'notEnforceable') report.notEnforceable.push(container);
    if (state !== previous?.state && state === 'waiting' && error) report.waiting.push({ container, error });
    if (isDamaged && !failure) report.repaired.push(container);
    const latePolicies = container.policies.filter((each) => isLate(each, before)).map(({ key }) => key);
    const isFirst = before?.slot === undefined;
    const wasUnchecked =
      phase === 'running' && (before !== undefined || boundBefore?.has(container.cgroupId) !== true);
    if (wasUnchecked && (latePolicies.length > 0 || (isFirst && state === 'learning')))
      report.boundLate.push({ ...container, latePolicies });
    else if (!isFirst && state !== 'waiting' && !failure) report.kept++;
    return errors;
  };
}

function errorOf(choice: Choice, obstacle: string | undefined): readonly Error[] {
  if (choice.kind !== 'enforced')
    return [
      new PolicyNotReadyError(
        choice.key,
        choice.kind === 'unavailable' ? 'failed' : choice.kind,
        choice.message,
      ),
    ];
  return isProtecting(choice) && obstacle !== undefined
    ? [new NotEnforceableError(obstacle, choice.key)]
    : [];
}

/** Whether the policy checks the container only from now on, so that its running programs must be compared with it. */
function isLate(policy: ContainerPolicy, before: Entry | undefined): boolean {
  if (policy.slot === 0 || before === undefined) return policy.slot !== 0;
  const held = before.container.policies.filter(({ slot }) => slot !== 0);
  const isHeld = held.some(
    (each) => each.key === policy.key || (isOwnRole(each.role) && isSameLevel(each, policy)),
  );
  if (isHeld || before.state === 'refused') return false;
  // A named policy that begins to cover the container is compared with its previous version instead.
  return policy.role !== 'named' || before.policies.some(({ key }) => key === policy.key);
}
