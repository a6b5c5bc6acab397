import type { EarlierBinding } from '../kernel/bound-cgroups.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import { PolicyNotReadyError } from './container-binder.ts';
import { createContainerEntries, findObstacle, type Entry } from './container-entries.ts';
import { createContainerLocator, namedPolicy } from './container-locator.ts';
import type { LocatedContainer, LocatorParts } from './container-locator.ts';
import type { ContainerSlots } from './container-slots.ts';
import { transition, UNBOUND, type Choice, type ContainerEvent } from './container-state.ts';
import { createHandlerKinds, SandboxedRuntimeError, NotEnforceableError } from './sandboxed-runtime.ts';
import { choosePolicies, createImplicitPolicies, releaseChoices } from './policy-choice.ts';

export interface ChangeParts extends LocatorParts {
  readonly slots: ContainerSlots;
  readonly table: PolicyTable;
  /** Cgroups that the previous agent had bound. Their containers do not count as bound late. */
  readonly boundBefore?: ReadonlyMap<bigint, EarlierBinding>;
}

export interface Change extends Entry {
  /** One for each policy that is not loaded, or that is in `protect` mode and cannot be enforced. */
  readonly errors: readonly Error[];
}

export type ContainerChanges = ReturnType<typeof createContainerChanges>;

/** Finds out what has happened to a container, and writes the {@link transition} that follows. */
export function createContainerChanges(parts: ChangeParts) {
  const { table, learning, boundBefore, log } = parts;
  const written = createContainerEntries(parts);
  const implicit = createImplicitPolicies();
  const handlers = createHandlerKinds();
  const loggedHandlers = new Set<string>();
  const turns = new Map<string, Promise<unknown>>();
  const mayHavePolicy = (container: LocatedContainer): boolean =>
    namedPolicy(container) !== undefined || implicit.keys(container.namespace).length > 0;
  const locator = createContainerLocator(parts, handlers, mayHavePolicy);

  /** Runs `action` after the earlier operations on the container. */
  const serialized = <T>(containerId: string, action: () => Promise<T>): Promise<T> => {
    const turn = (turns.get(containerId) ?? Promise.resolve()).then(action, action);
    turns.set(containerId, turn);
    const forget = (): void => {
      if (turns.get(containerId) === turn) turns.delete(containerId);
    };
    turn.then(forget, forget);
    return turn;
  };

  /** Synchronous, because a refusal does not wait for its turn. */
  const apply = (found: LocatedContainer, event: ContainerEvent): Entry => {
    const held = written.entries.get(found.containerId);
    const next = transition(held ?? UNBOUND, event);
    return next === held ? held : written.write(found, next);
  };

  /** Binds a located container to the policies that apply to it now. */
  const choose = async (found: LocatedContainer, sandbox?: SandboxedRuntimeError): Promise<Change> => {
    const before = written.entries.get(found.containerId);
    const choices = await choosePolicies(table, implicit, found);
    try {
      const held = written.entries.get(found.containerId);
      // It was refused meanwhile for a reason that loaded policies do not remove.
      if (before?.state === 'notEnforceable' && held?.state === 'refused') return { ...held, errors: [] };
      const isLearnable = learning && namedPolicy(found) === undefined;
      const wasRefused = boundBefore?.get(found.cgroupId) === 'refused';
      const entry = sandbox
        ? apply({ ...found, problem: sandbox.message }, { kind: 'sandboxed', choices })
        : apply(found, { kind: 'chosen', choices, isLearnable, wasRefused });
      return { ...entry, errors: choices.flatMap((choice) => errorOf(choice, entry, sandbox) ?? []) };
    } finally {
      releaseChoices(choices);
    }
  };

  /** Resolves with the change instead if the container cannot or need not be bound. */
  const locate = async (
    known: LocatedContainer,
    phase: 'starting' | 'running',
  ): Promise<LocatedContainer | Change> => {
    try {
      return (await locator.locate(known, phase)) ?? { ...apply(known, { kind: 'ignored' }), errors: [] };
    } catch (error) {
      if (!(error instanceof SandboxedRuntimeError)) throw error;
      // A missing process proves nothing about the handler: a tenant can have it killed before the start.
      if (phase === 'starting' && error.program !== undefined) handlers.note(error.handler, true);
      if (!loggedHandlers.has(error.handler))
        log.warn(
          { runtimeHandler: error.handler },
          `containers of a runtime handler are neither learned nor enforced: ${error.message}`,
        );
      loggedHandlers.add(error.handler);
      return await choose(known, error);
    }
  };

  const bind = async (known: LocatedContainer, phase: 'starting' | 'running'): Promise<Change> => {
    const found = await locate(known, phase);
    return 'errors' in found ? found : await choose(found);
  };

  const { locateRefused } = locator;
  return {
    ...written,
    implicit,
    handlers,
    mayHavePolicy,
    serialized,
    apply,
    choose,
    locate,
    locateRefused,
    bind,
  };
}

function errorOf(choice: Choice, { slot }: Entry, sandbox?: SandboxedRuntimeError): Error | undefined {
  if ('problem' in choice) return new PolicyNotReadyError(choice.policy, choice.problem, choice.message);
  // The mode label of the pod does not count: nothing could protect it when the monitor window ends.
  const obstacle = choice.mode === 'protect' ? (sandbox?.message ?? findObstacle(choice, slot)) : undefined;
  return obstacle === undefined ? undefined : new NotEnforceableError(obstacle, choice.policy);
}
