import { isDeepStrictEqual } from 'node:util';
import { describeError, toError } from '@runtime-enforcer/api/base/errors';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import {
  namedPolicy,
  type ContainerFacts,
  type ContainerIdentity,
  type IdentifiedContainer,
} from '../base/bound-container.ts';
import { forEachPaced } from '../base/pacer.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import type { NriContainer } from '../nri/messages.ts';
import { createBindingTable, type Entry } from './binding-table.ts';
import { createReport, type ContainerBinder, type ReconcileReport } from './container-binder.ts';
import { createContainerLocator, describeContainer, type LocatorParts } from './container-locator.ts';
import { createConvergence, type ConvergenceParts } from './convergence.ts';
import { createInheritedSlots } from './inherited-slots.ts';
import { createImplicitPolicies } from './policy-choice.ts';
import { readRunningPrograms } from './running-programs.ts';

export function createKernelBinder(
  parts: ConvergenceParts & LocatorParts & { readonly probe?: Pick<ProcessProbe, 'executableState'> },
): ContainerBinder {
  const { tree, slots, table, learning, log, countFailure } = parts;
  const bindings = createBindingTable(parts);
  const { entries } = bindings;
  const implicit = createImplicitPolicies();
  const inherited = createInheritedSlots(parts, bindings, implicit);
  const mayBeOrphan = ({ containerId }: ContainerFacts): boolean =>
    inherited.hasOrphans() && entries.get(containerId)?.facts.cgroupId === 0n;
  const locator = createContainerLocator(
    parts,
    (known) =>
      learning ||
      namedPolicy(known) !== undefined ||
      implicit.keys(known.namespace).length > 0 ||
      mayBeOrphan(known),
  );
  const convergeIdentified = createConvergence(parts, bindings, { locator, inherited, implicit });
  let identify: ((container: IdentifiedContainer) => ContainerIdentity) | undefined;
  const converge: typeof convergeIdentified = (facts, phase, report) =>
    convergeIdentified({ ...facts, ...identify?.(facts) }, phase, report);
  const turns = new Map<string, Promise<unknown>>();

  /** Runs `action` after the earlier operations on the container. */
  const serialized = <T>(containerId: string, action: () => Promise<T>): Promise<T> => {
    const turn = (turns.get(containerId) ?? Promise.resolve()).then(action, action);
    turns.set(containerId, turn);
    const forget = (): boolean => turns.get(containerId) === turn && turns.delete(containerId);
    turn.then(forget, forget);
    return turn;
  };
  const failRemoval = (err: unknown): 0 => {
    countFailure('container_unbind');
    log.error({ err }, 'failed to remove container entries from the BPF maps; will retry');
    return 0;
  };
  const unbind = (id: string): Promise<void> =>
    serialized(id, () => bindings.remove(id).catch((err: unknown) => void failRemoval(err)));
  const hasEnded = async (containerId: string): Promise<boolean> => {
    const entry = entries.get(containerId);
    return entry === undefined || (await locator.hasEnded(entry.container));
  };

  const convergeAll = async (
    concerned: readonly Entry[],
    report: ReconcileReport,
  ): Promise<ReconcileReport> => {
    await forEachPaced(concerned, ({ facts: { containerId } }) =>
      serialized(containerId, async () => {
        const facts = entries.get(containerId)?.facts;
        if (facts !== undefined) await converge(facts, 'running', report);
      }),
    );
    return report;
  };

  /** Removes the map entries that belong to no container. */
  const tidy = async (report: ReconcileReport): Promise<ReconcileReport> => {
    report.removed += await inherited.releaseEnded().catch(failRemoval);
    report.strays += await slots.removeStrays().catch(failRemoval);
    return report;
  };

  const bindRunning: ContainerBinder['bindRunning'] = async (pods, containers) => {
    const podsById = new Map(pods.map((pod) => [pod.id, pod]));
    const report = createReport();
    for (const container of containers.filter(isPresent)) {
      const { id: containerId, name: containerName, state } = container;
      const pod = podsById.get(container.podSandboxId);
      try {
        if (pod === undefined) throw new Error('the runtime did not report the pod of the container');
        const phase = state === 'running' || state === 'paused' ? 'running' : 'created';
        await serialized(containerId, () => converge(describeContainer(pod, container), phase, report));
      } catch (error) {
        const { name: podName = '', namespace = '' } = pod ?? {};
        report.failed.push({ containerId, containerName, podName, namespace, error: toError(error) });
      }
    }
    return report;
  };

  return {
    implicit,
    bind: (pod, container) =>
      serialized(container.id, async () => {
        const known = { ...describeContainer(pod, container), boundAtStart: true } as const;
        const errors = await converge(known, 'starting', createReport());
        const bound = entries.get(container.id)?.container;
        if (errors.length > 1) throw new AggregateError(errors, errors[0]?.message);
        if (errors[0] !== undefined || bound === undefined) throw toError(errors[0]);
        return { state: bound.state, container: bound };
      }),
    sandboxError: locator.sandboxError,
    async refuse(pod, container) {
      const located = await locator.locateRefused(describeContainer(pod, container));
      // The process may have ended, and its pid may now belong to another container.
      const isReused = entries
        .values()
        .some(
          ({ facts }) =>
            facts.mountNamespace === located.mountNamespace && facts.containerId !== container.id,
        );
      const found = isReused ? { ...located, mountNamespace: 0 } : located;
      try {
        await inherited.load();
        return bindings.apply(found, { kind: 'refused' }).slot !== undefined;
      } catch (err) {
        countFailure('container_refusal');
        log.error({ err, containerId: container.id }, 'failed to deny the execs of a refused container');
        bindings.apply(found, { kind: 'failed', problem: `it could not be refused: ${describeError(err)}` });
        return false;
      }
    },
    hasEnded,
    unbind,
    policyChanged(key) {
      const { namespace } = parsePolicyKey(key);
      const isImplicit = implicit.keys(namespace).some((each) => each === key);
      const isConcerned = ({ facts, policies, slot }: Entry): boolean =>
        facts.namespace === namespace &&
        (isImplicit ||
          ((facts.cgroupId !== 0n || policies.length > 0 || slot !== undefined) &&
            namedPolicy(facts) === key) ||
          policies.some((each) => each.key === key));
      return convergeAll(Array.from(entries.values()).filter(isConcerned), createReport());
    },
    identifyBy(source) {
      identify = source;
    },
    async identitiesChanged(containerIds) {
      const report = createReport();
      await forEachPaced(containerIds, (containerId) =>
        serialized(containerId, async () => {
          const facts = entries.get(containerId)?.facts;
          if (facts === undefined || identify === undefined) return;
          const { workload, image } = facts;
          if (!isDeepStrictEqual(identify(facts), { workload, image }))
            await converge(facts, 'running', report);
        }),
      );
      return report;
    },
    async reconcile(pods, containers) {
      const reported = new Map(containers.map((container) => [container.id, container]));
      let removed = 0;
      for (const containerId of Array.from(entries.keys())) {
        const container = reported.get(containerId);
        // Runtimes leave out containers whose state they do not know.
        if (container ? isPresent(container) : !(await hasEnded(containerId).catch(() => false))) continue;
        removed++;
        await unbind(containerId);
      }
      return await tidy({ ...(await bindRunning(pods, containers)), removed });
    },
    bindRunning,
    async verify() {
      const report = await tidy(createReport());
      await table.retry();
      const differing: Entry[] = [];
      await forEachPaced([...entries.values()], (entry) => {
        const isDiffering = entry.slot === undefined ? mayBeOrphan(entry.facts) : !slots.holds(entry.slot);
        // An exception applies again if the clock is set back to before its end.
        const isStale = entry.policies.some(({ use }) => use?.stale === true);
        if (entry.isPending || isDiffering || isStale) differing.push(entry);
      });
      return await convergeAll(differing, report);
    },
    running(container) {
      const slot = entries.get(container.containerId)?.slot;
      return readRunningPrograms(
        `${tree.root}${container.cgroupPath}`,
        container.mountNamespace,
        () => countFailure('running_program_unreadable'),
        { ...slot, stateOf: (pid) => parts.probe?.executableState(pid, slot?.rootDevice ?? 0) },
      );
    },
    containers: () => entries.values().map(({ container }) => container),
    container: (containerId) => entries.get(containerId)?.container,
    lookup: bindings.lookup,
    onReplaced: bindings.onReplaced,
  };
}

/** A created container without a process is bound at StartContainer. */
function isPresent({ state, pid }: NriContainer): boolean {
  return state !== 'stopped' && !(state === 'created' && pid === 0);
}
