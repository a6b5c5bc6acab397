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
   * Loads a policy into the kernel. Resolves when the policy is in force, or when loading it has failed.
   * @param origin log fields that say where the policy came from
   */
  apply(policy: WorkloadPolicy, origin: object): Promise<void>;
  /** Records that the latest version of a policy is invalid. The previous version stays in force. */
  reject(key: string, message: string, origin: object): Promise<void>;
  /**
   * Removes a policy that was deleted, or that the node no longer needs. Running containers whose pod names the policy
   * keep their last allow-list.
   */
  remove(key: string): Promise<void>;
}

export function createPolicyApplier(parts: {
  table: LoadedPolicies;
  binder: Pick<ContainerBinder, 'implicit' | 'policyChanged' | 'containers' | 'settled'>;
  /**
   * Called when there may be a change in the policies that apply to a namespace's pods without a policy label, such as
   * the cluster policy.
   */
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
   * Records whether a policy applies to pods without a policy label, because it sets `binding.allPods` or
   * `binding.namespaceDefault`. Returns the `namespace/name` of each policy whose containers must be bound again.
   */
  const updateImplicit = (key: string, policy: WorkloadPolicy | undefined): readonly string[] => {
    if (!binder.implicit.update(key, policy)) return [key];
    const { namespace } = parsePolicyKey(key);
    parts.onImplicitChanged?.(namespace);
    // Another policy may now apply to the pods that this policy covered, for example a second policy with
    // `binding.namespaceDefault`. Return that policy too, so that those pods are bound to it. One such policy is
    // enough, because binding its containers goes through all containers of the namespace.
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

  // If a policy could not be loaded because the BPF maps were full, `table` loads it later, when there is room. The
  // policy's containers must then be bound again, because some of them need another map entry for the new version.
  // `failed` holds the policies that could not be loaded, so that the agent notices when one becomes ready.
  const failed = new Set<string>();
  const recovering = new Set<string>();
  const onRecovered = async (key: string): Promise<void> => {
    // Binding the containers can make this policy fail to load and then load again, which calls `onRecovered` once
    // more. Ignore that nested call, or the two would alternate forever. The agent's periodic check of all containers
    // retries the binding later.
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
        // An edit can change which pods the policy covers, for example from `allPods` to only the pods that name it. If
        // the policy now covers fewer pods, first unbind the pods that it no longer covers, so that they never get the
        // new rules. If it covers more pods, first try to load the new rules, because the added pods would otherwise
        // get the old rules in the meantime.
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
 * Returns how widely a policy applies:
 * - 0: only to the pods that name the policy in their label.
 * - 1: also to the pods of the namespace that name no policy (`binding.namespaceDefault`).
 * - 2: to all pods of the namespace (`binding.allPods`).
 */
function reachOf({ binding }: WorkloadPolicySpec): number {
  if (binding.allPods === true) return 2;
  return binding.namespaceDefault === true ? 1 : 0;
}
