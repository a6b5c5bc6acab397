// Applies a change of a policy to the node: it loads the policy into the kernel, and then binds the affected containers
// again.

import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { findPathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { BoundContainer } from '../base/bound-container.ts';
import type { ContainerBinder, LateContainer, ReconcileReport } from '../containers/container-binder.ts';
import type { AgentCounters } from '../base/metrics.ts';
import type { LoadedPolicies } from '../policies/policy-table.ts';

/** Loads changes of policies into the kernel, and binds the affected containers again. Its methods never reject. */
export interface PolicyApplier {
  /**
   * Loads a policy, and resolves when it is in force or has failed.
   * @param origin log fields that say where the policy came from
   */
  apply(policy: WorkloadPolicy, origin: object): Promise<void>;
  /** Marks an invalid policy as failed. Its previous version stays in force. */
  reject(key: string, message: string, origin: object): Promise<void>;
  /** Removes a policy that was deleted. Running containers whose pod names the policy keep their last allow-list. */
  remove(key: string): Promise<void>;
}

export function createPolicyApplier(parts: {
  table: LoadedPolicies;
  binder: Pick<ContainerBinder, 'implicit' | 'policyChanged' | 'containers' | 'settled'>;
  /** Called when the policies that apply to a namespace without being named may have changed. */
  onImplicitChanged?: ((namespace: string) => void) | undefined;
  onBoundLate: (container: LateContainer) => void;
  /**
   * Called after a policy was applied that lets pods ask for monitor mode until a set time (`allowPodMonitorUntil`).
   */
  onMonitorWindow?: () => void;
  /** Called for each container of a policy that has changed, with the policy's previous spec. */
  onChanged?: (container: BoundContainer, key: string, previous: WorkloadPolicySpec) => void;
  /** Called with the result of binding the containers of a changed policy again. */
  onRebound?: (report: ReconcileReport) => void;
  log: Logger;
  counters: AgentCounters;
}): PolicyApplier {
  const { table, binder, onBoundLate, onChanged, log, counters } = parts;
  const applied = new Map<string, WorkloadPolicySpec>();
  const deleted = new Set<string>();

  const reportChange = (key: string, spec: WorkloadPolicySpec): void => {
    const previous = applied.get(key);
    applied.set(key, spec);
    if (previous === undefined) return;
    for (const container of binder.containers())
      if (container.policies.some((each) => each.key === key)) onChanged?.(container, key, previous);
  };

  /**
   * Records whether a policy applies to pods that do not name it, as a namespace's default does. Returns the keys of
   * the policies whose containers must be bound again.
   */
  const updateImplicit = (key: string, policy: WorkloadPolicy | undefined): readonly string[] => {
    if (!binder.implicit.update(key, policy)) return [key];
    const { namespace } = parsePolicyKey(key);
    parts.onImplicitChanged?.(namespace);
    // Another policy may now take this policy's place, for example as the namespace's default, so its containers must
    // be bound too. Returning one such policy is enough, because the binder then visits all containers of the
    // namespace.
    const other = binder.implicit.keys(namespace).find((each) => each !== key);
    return other === undefined ? [key] : [key, other];
  };

  const bindAgain = async (key: string): Promise<void> => {
    const report = await binder.policyChanged(key);
    parts.onRebound?.(report);
    for (const container of report.boundLate) {
      const { namespace, podName, containerName, state } = container;
      log.info({ policy: key, namespace, podName, containerName, state }, 'waiting container bound');
      onBoundLate(container);
    }
  };

  const catchErrors = async (policy: string, work: () => Promise<void>): Promise<void> => {
    try {
      await work();
    } catch (error) {
      counters.add('policies_failed');
      log.error({ err: error, policy }, 'failed to update the policy');
    }
  };

  // If a policy failed because the maps were full, the table loads it by itself when there is room. Its containers must
  // then be bound again, because some need another map entry for the new version.
  const failed = new Set<string>();
  const recovering = new Set<string>();
  const onRecovered = async (key: string): Promise<void> => {
    // Binding the containers can make the policy fail and then load again, which would call this function again. Return
    // in that case to avoid an endless loop. The periodic check of the containers retries the binding.
    if (recovering.has(key)) return;
    recovering.add(key);
    await catchErrors(key, () => bindAgain(key));
    recovering.delete(key);
  };
  table.states().onChange((key) => {
    const state = table.state(key)?.state;
    if (state === 'failed') failed.add(key);
    else if (failed.delete(key) && state === 'ready') void onRecovered(key);
  });

  return {
    apply(policy, origin) {
      const key = toPolicyKey(policy.metadata);
      return catchErrors(key, async () => {
        failed.delete(key);
        // An edit can change which pods the policy covers, for example from `allPods` to only those that name it. If it
        // covers fewer pods, unbind the others first, so that they never get the new rules. If it covers more, load the
        // new rules first, so that the added pods never get the old rules.
        const growth = reachOf(policy.spec) - reachOf(applied.get(key) ?? policy.spec);
        let concerned = growth > 0 ? undefined : updateImplicit(key, policy);
        if (growth < 0) {
          for (const each of concerned ?? []) await bindAgain(each);
          await binder.settled();
        }
        const { state, mode, message, paths, digest } = await table.apply(policy);
        concerned ??= updateImplicit(key, policy);
        if (policy.spec.allowPodMonitorUntil !== undefined) parts.onMonitorWindow?.();
        const fields = { policy: key, mode, paths, digest, ...origin };
        if (state === 'failed') {
          counters.add('policies_failed');
          log.error({ ...fields, problem: message }, 'policy failed');
        }
        for (const each of concerned) await bindAgain(each);
        if (state !== 'failed') {
          log.info(fields, 'policy loaded');
          reportChange(key, policy.spec);
        }
        // Log only the first warning, because a tenant's policy can have any number of questionable paths.
        const [problem] = await runInSlices(findPathWarnings(policy.spec, 1));
        if (problem !== undefined)
          log.warn({ policy: key, ...origin, problem }, 'the policy may not do what is intended');
      });
    },
    reject: (key, message, origin) =>
      catchErrors(key, async () => {
        const { message: problem } = await table.reject(key, message);
        counters.add('policies_failed');
        log.error({ policy: key, ...origin, problem }, 'policy failed');
      }),
    remove: (key) =>
      catchErrors(key, async () => {
        const concerned = updateImplicit(key, undefined);
        await table.remove(key);
        for (const each of concerned) await bindAgain(each);
        const retained = table.state(key) !== undefined;
        // Keep a deleted policy's spec while containers still have its allow-lists. If the policy is created again, the
        // agent needs the old spec to report only those running programs that the new version newly forbids.
        deleted.add(key);
        for (const each of deleted) {
          const state = table.state(each)?.state;
          if (state === undefined) applied.delete(each);
          if (state !== 'retained') deleted.delete(each);
        }
        log.info({ policy: key, retained }, 'policy removed');
      }),
  };
}

/**
 * Ranks a policy by the pods that it covers: 0 for those that name it, 1 for a namespace default, and 2 for all pods.
 */
function reachOf({ binding }: WorkloadPolicySpec): number {
  if (binding.allPods === true) return 2;
  return binding.namespaceDefault === true ? 1 : 0;
}
