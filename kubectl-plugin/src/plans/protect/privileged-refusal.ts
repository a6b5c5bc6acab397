// Keeps `protect cluster` from enforcing rules on a privileged DaemonSet whose start has never been monitored. A network
// plugin such as Calico copies its scripts at each start. A running pod shows no violation, but its successor would be
// denied, and the node would have no network.
import { isDeepStrictEqual } from 'node:util';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { plugin } from '../../base/command.ts';
import { hasStarted } from '../../evidence/observation.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { exceptionsOf } from '../../forecast/observed-workloads.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { isPrivileged, toExclusionCommand } from './platform-namespaces.ts';

export interface Enforcement {
  /** The cluster policy as it is stored, if it exists. */
  readonly previous: ClusterWorkloadPolicy | undefined;
  /** The cluster policy as it will be after the command. */
  readonly policy: ClusterWorkloadPolicy;
  /** The options with which the command changes the rules or the selector, as words of a command line. */
  readonly changes: readonly string[];
  /** The namespaces that the user has named with `--enforce-privileged`. */
  readonly accepted: readonly string[];
}

/**
 * Returns an error if one of the workloads is a privileged DaemonSet that has no exception, and has started no pod
 * under the rules.
 * @param switched the workloads on which the command begins to enforce rules
 */
export function findPrivilegedHarm(
  enforcement: Enforcement,
  switched: readonly WorkloadCheck[],
): PluginError | undefined {
  const { policy, accepted } = enforcement;
  const endangered = switched.filter((each) => isEndangered(each, policy));
  const refused = endangered.filter(({ namespace }) => !accepted.includes(namespace));
  if (refused.length === 0) return undefined;
  const namespacesOf = (some: readonly WorkloadCheck[]) => [...new Set(some.map((each) => each.namespace))];
  const { advice, adviceOnPage, commands } = findSafeWay(enforcement);
  const exclusion =
    'Or leave the namespaces of those DaemonSets out of the policy, with the last command below.';
  return new PluginError(
    `the rules cannot be enforced safely, because these privileged DaemonSets have not started a pod while the rules were monitored: ${refused.map(({ title }) => title).join(', ')}. If protect mode denies a program that such a DaemonSet needs at its next start, the node can lose its network or its storage`,
    {
      text: `${advice} ${exclusion} To enforce the rules there anyway, run the command with --enforce-privileged ${namespacesOf(endangered).join(',')}.`,
      onPage: `${adviceOnPage} ${exclusion}`,
      commands: [...commands, toExclusionCommand(policy, namespacesOf(refused))],
    },
  );
}

function isEndangered(check: WorkloadCheck, policy: ClusterWorkloadPolicy): boolean {
  const { workload, object, pods, namespace, observation, rulesSinceMs } = check;
  if (workload.kind !== 'DaemonSet' || !isPrivileged(object?.template ?? pods[0])) return false;
  if (observation.pods.some((pod) => pod.createdMs > rulesSinceMs && hasStarted(pod, workload))) return false;
  // An exception without a namespace, a workload and an image says nothing about this DaemonSet.
  const exceptions = policy.spec.exceptions.filter((each) =>
    each.namespace === undefined ? (each.workload ?? each.image) !== undefined : each.namespace === namespace,
  );
  return exceptionsOf({ ...toPolicyCopy(policy, namespace).spec, exceptions }, check).length === 0;
}

function findSafeWay({ previous, policy, changes }: Enforcement) {
  const protect = plugin`protect ${clusterWords(policy.metadata.name)}`;
  const monitor = previous === undefined || changes.length > 0 ? [protect.with(...changes)] : [];
  const isEnforcing = previous?.spec.mode === 'protect';
  if (isEnforcing && !isDeepStrictEqual(previous.spec.namespaceSelector, policy.spec.namespaceSelector))
    return {
      advice:
        '--ready-after cannot be used here, because the policy is already in protect mode. To monitor a further namespace first, add an item with that namespace and "mode: monitor" to spec.exceptions of the policy, and then run the command again.',
      commands: [],
    };
  if (isEnforcing)
    return {
      advice:
        '--ready-after cannot be used here, because the policy is already in protect mode. Test new rules in a trial, by leaving out --mode, and restart the DaemonSets before you adopt the trial.',
      adviceOnPage: 'Restart the DaemonSets while the trial runs, and adopt the trial afterwards.',
      commands: [],
    };
  return {
    advice: `Use --ready-after, which keeps each workload in monitor mode until it is ready${monitor.length > 0 ? ', after a first run in monitor mode' : ''}.`,
    adviceOnPage: `To keep each workload in monitor mode until it is ready, run the first ${monitor.length > 0 ? 'two commands' : 'command'} below.`,
    commands: [...monitor, protect.with('--mode', 'protect', '--ready-after', '7d')],
  };
}
