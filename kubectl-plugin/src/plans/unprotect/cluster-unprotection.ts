// Builds the plans of `unprotect cluster`, which deletes a cluster policy, switches it to monitor mode, or removes its
// trial or its rule `shells: Deny`.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { listOf, unchecked } from '../../base/kube-types.ts';
import type { Attempt } from '../../base/poll.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  ignoreForbidden,
  listObjects,
  objectAt,
  type ObjectHandle,
  POLICIES,
  withSpec,
  clusterPolicyOrOutlineOf,
} from '../../cluster/objects.ts';
import { counted, shortList } from '../../output/named.ts';
import { isControllerDown } from '../../cluster/components.ts';
import { failWithManualSwitch } from './break-glass.ts';
import { describeLost, findLost, findLostCopies } from '../rules/lost-violations.ts';
import { CONTINUE, type Plan, type Progress, reporting, saying, type PlanStep } from '../plan.ts';
import { reportMode } from '../rules/policy-mode.ts';
import { clusterWords, hasWrittenRules } from '../policies/namespace-policy.ts';
import { awaitClusterPolicy, createControllerTimeout } from '../waits.ts';
import type { Note } from '../../base/terminal.ts';
import { toUpdatedCopy } from '../policy-copies.ts';
import { findRemainingDenials } from './remaining-denials.ts';
import type { ClusterReader } from '../../cluster/cluster-reader.ts';
import { listCopies, listPolicies } from '../../cluster/policy-lookup.ts';
import { withMarkForPause } from '../policies/enforced-mark.ts';
import { listClusterChanges } from '../policies/cluster-changes.ts';

/** How long a deletion waits for the nodes to confirm that the policy denies nothing. */
const CONFIRMATION_MS = 30_000;

/** A cluster policy that `unprotect cluster` is about to switch to monitor mode or delete. */
interface ClusterRelease {
  readonly target: ObjectHandle;
  readonly existing: KubeObject;
  /**
   * Set if the controller is down, and so cannot update the cluster policy's copies in the namespaces. Waiting for the
   * copies would be useless then, so the command runs the `steps` in this field instead.
   */
  readonly outage: { readonly steps: readonly PlanStep[] } | undefined;
}

/** Returns a plan to delete a ClusterWorkloadPolicy. If `mode` is given, the policy is switched to monitor mode instead. */
export async function planClusterRelease(
  connection: Connection,
  name: string,
  mode: 'monitor' | undefined,
): Promise<Plan> {
  const target = objectAt(connection, CLUSTER_POLICIES, name);
  const { reader } = connection;
  const { title } = target;
  const all = await listObjects(reader, CLUSTER_POLICIES, undefined);
  const existing = all.find(({ metadata }) => metadata.name === name);
  const others = all.filter((each) => each !== existing).map(({ metadata }) => metadata.name);
  const notes =
    mode === undefined && others.length > 0
      ? [
          `These other cluster policies stay in force, unless you select one of them with --name: ${others.join(', ')}`,
        ]
      : [];
  const isDown = await isControllerDown(reader);
  const findShortfall = async () =>
    await findRemainingDenials(reader, { kind: 'cluster' }, (policy) =>
      existing !== undefined && managerOf(policy) === name
        ? toUpdatedCopy(policy, withSpec(existing, { mode: 'monitor' }))
        : policy,
    );
  const checked = mode === undefined ? {} : { findShortfall };
  if (existing === undefined) return { notes, steps: [saying(`${title} does not exist.`)], ...checked };

  const copies = isDown ? await listPolicies(reader, undefined, `${CLUSTER_POLICY_LABEL}=${name}`) : [];
  // A copy in temporary monitor mode counts too, because it would deny again when that mode ends.
  const stillDenies = copies.some(({ spec }) => spec.mode === 'protect');
  const outageSteps = stillDenies ? [failWithManualSwitch(reader, name, mode !== undefined)] : [];
  const release = { target, existing, outage: isDown ? { steps: outageSteps } : undefined };
  const plan =
    mode === undefined ? await planClusterDeletion(reader, release) : planClusterMonitoring(release);
  // After the deletion, another cluster policy can take over the namespaces of this one.
  const stored = mode === undefined ? all.map(clusterPolicyOrOutlineOf) : [];
  const remaining = stored.filter(({ metadata }) => metadata.name !== name);
  const changes = { reader, policies: (await listClusterChanges(reader, stored, remaining)) ?? [] };
  return { ...plan, changes, notes: [...notes, ...(plan.notes ?? [])], ...checked };
}

function planClusterMonitoring({ target, existing, outage }: ClusterRelease): Plan {
  const { name, title } = target;
  // Use the spec without validating it, so that a user can stop the denials even of a policy that cannot be parsed.
  const spec = unchecked<ClusterWorkloadPolicy['spec']>(existing['spec']);
  const change = (current: KubeObject) => withSpec(withMarkForPause(current), { mode: 'monitor' });
  const write = async () => await target.update(change);
  const confirmation = outage?.steps ?? [awaitClusterPolicy(target, change)];
  return {
    question:
      spec.mode === 'protect'
        ? [`This stops the denials of ${title} in all its namespaces.`, ...CONTINUE]
        : undefined,
    steps: [{ write, ...reportMode(title, 'monitor') }, ...confirmation],
    next: [prose`To deny again: ${plugin`protect ${clusterWords(name)} --mode protect`}`],
  };
}

async function planClusterDeletion(
  reader: ClusterReader,
  { target, existing, outage }: ClusterRelease,
): Promise<Plan> {
  const covered = await listCoveredNamespaces(reader, target.name);
  const notes: Note[] = [];
  if (covered.length > 0) {
    const where = prose`${counted(covered.length, 'namespace')}: ${shortList(covered, plugin`policy list -A`)}`;
    notes.push({
      warning: prose`this deletes the policy with its exceptions and violations. The policy applies to ${where}`,
    });
  }
  const lostViolations = await describeLostCopies({ ...target, client: reader }, () => true);
  notes.push(...lostViolations);
  const losesData = lostViolations.length > 0 || hasWrittenRules(existing);
  async function check(): Promise<Progress> {
    const left = await listCoveredNamespaces(target.client, target.name);
    if (left.length === 0) return { done: ['The policy no longer applies to any namespace.'] };
    const timeout = createControllerTimeout(
      prose`the deleted policy is still in force in these namespaces: ${shortList(left, plugin`policy list -A`)}`,
    );
    // Only the controller deletes the copies in the namespaces, so waiting cannot help while it is down.
    if (outage !== undefined) throw timeout;
    return {
      pending: `the deleted policy is still in force in ${counted(left.length, 'namespace')}`,
      timeout,
    };
  }
  const deletion = { write: target.remove, ...reporting('Successfully deleted', 'delete', target.title) };
  const steps =
    outage === undefined ? [...stopDenials(target, existing), deletion] : [deletion, ...outage.steps];
  return { notes, question: CONTINUE, losesData, steps: [...steps, { check }] };
}

/**
 * Warns of the violations that are deleted together with those copies of the cluster policy that `isDeleted` selects.
 */
async function describeLostCopies(
  { client, name }: ObjectHandle,
  isDeleted: (policy: WorkloadPolicy) => boolean,
): Promise<Note[]> {
  const managed = (await listCopies(client, name)) ?? [];
  return describeLost(managed.filter(isDeleted).flatMap((policy) => findLost(policy, undefined)));
}

/** Warns of the violations that will be deleted because the changed cluster policy `next` allows them. */
async function describeAllowed({ client, name }: ObjectHandle, next: ClusterWorkloadPolicy): Promise<Note[]> {
  const managed = await listCopies(client, name);
  if (managed === undefined) return [{ warning: 'this deletes the violations that record denied shells' }];
  return describeLost(findLostCopies(managed, name, () => next));
}

async function listCoveredNamespaces(client: ApiClient, name: string): Promise<string[]> {
  const managed = await listObjects(client, POLICIES, undefined, `${CLUSTER_POLICY_LABEL}=${name}`);
  return [...new Set(managed.map(({ metadata }) => metadata.namespace ?? ''))];
}

/** Returns a plan to remove either the trial or `shells: Deny` from a cluster policy. The other rules stay in force. */
export async function planClusterEasing(
  connection: Connection,
  name: string,
  what: 'trial' | 'shells',
): Promise<Plan> {
  const target = objectAt(connection, CLUSTER_POLICIES, name);
  const existing = await target.get();
  const { spec } = clusterPolicyOf(existing);
  const subject = `${what === 'trial' ? 'the trial' : 'shells: Deny'} of ${target.title}`;
  if ((what === 'trial' ? spec.trial : spec.executables.shells) === undefined)
    return { steps: [saying(`Nothing to remove: ${subject} does not exist.`)] };
  const change = (current: KubeObject) => {
    const { shells: _removed, ...executables } = clusterPolicyOf(current).spec.executables;
    return withSpec(current, what === 'trial' ? { trial: undefined } : { executables });
  };
  const write = async () => await target.update(change);
  const notes =
    what === 'trial'
      ? [
          { warning: 'this deletes the exceptions and the violations of the trial' },
          ...(await describeLostCopies(target, isTrial)),
        ]
      : await describeAllowed(target, clusterPolicyOf(change(existing)));
  return {
    notes,
    steps: [
      { write, ...reporting('Successfully removed', 'remove', subject) },
      awaitClusterPolicy(target, change),
    ],
  };
}

/**
 * Returns the steps that switch a cluster policy to monitor mode and wait for the nodes, before it is deleted. After
 * the deletion, no status could show that a node still denies. The deletion goes ahead even if a node does not confirm,
 * or if the user may not update the policy. There are no steps if the policy has no status, or sets protect mode
 * nowhere in its spec.
 */
function stopDenials(target: ObjectHandle, { spec, status }: KubeObject): readonly PlanStep[] {
  const { mode, exceptions } = unchecked<ClusterWorkloadPolicy['spec']>(spec);
  if (status === undefined || ![{ mode }, ...listOf(exceptions)].some((each) => each.mode === 'protect'))
    return [];
  const relaxed = {
    mode: 'monitor',
    exceptions: listOf(exceptions).map((each) => ({ ...each, mode: 'monitor' })),
  };
  const write = async () =>
    await target.update((current) => withSpec(current, relaxed)).catch(ignoreForbidden);
  const wait = awaitClusterPolicy(target);
  async function check(attempt: Attempt): Promise<Progress> {
    const progress = await wait.check(attempt);
    if ('done' in progress) return { done: [] };
    if (!attempt.isLast && attempt.waitedMs < CONFIRMATION_MS) return progress;
    return {
      done: [],
      notes: [
        {
          warning: prose`some nodes have not confirmed the change, and may still deny programs. To check the nodes: ${plugin`doctor`}`,
        },
      ],
    };
  }
  return [{ write, isDependent: true }, { check }];
}
