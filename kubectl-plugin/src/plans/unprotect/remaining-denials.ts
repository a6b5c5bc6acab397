// Finds the policies that keep denying programs after `unprotect` has switched other policies to monitor mode. A pod can
// be under three policies, and an exception or the rules of a container can override a policy's mode.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { mayDeny } from '@runtime-enforcer/api/policy/effective-rules';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { prose } from '../../base/prose.ts';
import { plugin } from '../../base/command.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { ignoreForbidden } from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { named, shortList } from '../../output/named.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import type { Shortfall } from '../plan.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { findMissingCopies } from './missing-copies.ts';
import { PODS_AND_OBJECTS, readNamespaces } from '../../model/namespace-reader.ts';

export const FOR_AN_HOUR = ['--for', '1h', '--reason', 'incident'];

/** What the user has named: the whole cluster, some namespaces, or some workloads. */
export type PausedScope =
  | { readonly kind: 'cluster' }
  | { readonly kind: 'namespaces'; readonly namespaces: readonly string[] }
  | {
      readonly kind: 'workloads';
      readonly workloads: readonly (WorkloadReference & { namespace: string })[];
    };

/** A policy that denies programs in a workload. The workload is unknown if the user may not list pods. */
interface Denial {
  readonly policy: WorkloadPolicy;
  readonly workload?: WorkloadReference;
}

/**
 * Returns the problem to report if a policy is known to keep denying programs in `scope`.
 * @param change returns a policy as the command leaves it. The stored policy does not show that in a dry run, or if
 *   the controller has not updated the copy of a cluster policy yet.
 */
export async function findRemainingDenials(
  client: ApiClient,
  scope: PausedScope,
  change: (policy: WorkloadPolicy) => WorkloadPolicy,
): Promise<Shortfall | undefined> {
  const lists = await Promise.all(
    namespacesToList(scope).map(async (namespace) => {
      const policies = (await listPolicies(client, namespace).catch(ignoreForbidden)) ?? [];
      const { copies } = await findMissingCopies(
        client,
        policies,
        namespace === undefined ? undefined : [namespace],
      );
      return await listDenials(client, namespace, [...policies, ...copies].map(change));
    }),
  );
  const denials = lists.flat().flatMap((denial) => narrowTo(scope, denial));
  if (denials.length === 0) return undefined;
  const titles = [...new Set(denials.map(({ policy }) => titleOf(policy)))];
  const commands = listOperands(scope, denials).map(
    (operands) => plugin`unprotect ${operands} ${FOR_AN_HOUR}`,
  );
  return {
    problem: prose`programs are still denied by ${shortList(titles, plugin`policy list -A`)}`,
    details: [{ text: 'To stop those denials for an hour:', commands }],
  };
}

/** Returns the namespaces to read. An undefined entry stands for all namespaces. */
function namespacesToList(scope: PausedScope): readonly (string | undefined)[] {
  if (scope.kind === 'cluster') return [undefined];
  if (scope.kind === 'namespaces') return scope.namespaces;
  const namespaces = new Set(scope.workloads.map(({ namespace }) => namespace));
  return namespaces.size > 1 ? [undefined] : [...namespaces];
}

async function listDenials(
  client: ApiClient,
  namespace: string | undefined,
  all: readonly WorkloadPolicy[],
): Promise<Denial[]> {
  const denying = all.filter((each) => !isTrial(each) && mayDeny(each.spec, undefined, clusterNowMs()));
  if (denying.length === 0) return [];
  const { of } = await readNamespaces(client, namespace, {
    ...PODS_AND_OBJECTS,
    agents: 'installed',
  });
  const denials: Denial[] = [];
  for (const [name, policies] of Map.groupBy(all, ({ metadata }) => metadata.namespace)) {
    const facts = of(name);
    // If the user may not list pods, it is unknown which policies are in use. Count every policy that may deny programs,
    // because `unprotect` would otherwise report success while one of them keeps denying.
    if (facts.pods === undefined)
      denials.push(...policies.filter((each) => denying.includes(each)).map((policy) => ({ policy })));
    // A workload without pods, such as a CronJob between two runs, is checked through its pod template.
    const pods = facts.activeWorkloads.flatMap(({ podsOrTemplate }) => podsOrTemplate);
    for (const state of facts.statesOf(pods, policies)) {
      const workload = { kind: state.workloadKind, name: state.workloadName };
      for (const { policy, mode } of state.policies)
        if (mode !== 'monitor') denials.push({ policy, workload });
    }
  }
  return denials;
}

function narrowTo(scope: PausedScope, denial: Denial): Denial[] {
  if (scope.kind !== 'workloads') return [denial];
  const { policy, workload } = denial;
  const isNamed = scope.workloads.some(
    (each) =>
      each.namespace === policy.metadata.namespace &&
      each.kind === workload?.kind &&
      each.name === workload.name,
  );
  return isNamed ? [denial] : [];
}

/** Returns the operands of the `unprotect --for` commands that stop the denials, and reach no further than `scope`. */
function listOperands(scope: PausedScope, denials: readonly Denial[]): string[][] {
  const byNamespace = Map.groupBy(denials, ({ policy }) => policy.metadata.namespace);
  if (scope.kind === 'workloads')
    return Array.from(byNamespace, ([namespace, own]) => {
      const operands = own.flatMap(({ workload }) => (workload ? workloadOperand(workload) : []));
      return [...new Set(operands), '-n', namespace];
    });
  const [manager, ...others] = new Set(denials.map(({ policy }) => managerOf(policy)));
  if (scope.kind === 'cluster' && manager !== undefined && others.length === 0)
    return [clusterWords(manager)];
  return [['namespace', ...byNamespace.keys()]];
}

function titleOf(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  return manager === undefined
    ? named('WorkloadPolicy', policy.metadata)
    : `ClusterWorkloadPolicy ${quote(manager)}`;
}

export function inMonitorMode(policy: WorkloadPolicy): WorkloadPolicy {
  return { ...policy, spec: { ...policy.spec, mode: 'monitor' } };
}
