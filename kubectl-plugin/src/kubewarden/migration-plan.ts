import { isDeepStrictEqual } from 'node:util';
import { POLICY_LABEL, PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { formatFieldError, type Parsed, quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import { activeCondition, controllerOf, isFinished } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  type Change,
  ignoreMissingKind,
  type KindResource,
  listObjects,
  objectAt,
  PODS,
  POLICIES,
  PROPOSALS,
} from '../cluster/objects.ts';
import { describeRollout, type WorkloadResource, WORKLOADS } from '../cluster/workloads.ts';
import { named } from '../output/named.ts';
import {
  OLD_GROUP,
  OLD_POLICY_LABEL,
  oldTemplatePolicy,
  toCurrentGroup,
  withCurrentLabel,
  withOldPaths,
} from './old-group.ts';

/** The policies, proposals, workloads and pods that a migration is planned from. Each object has its `kind` set. */
type MigrationFacts = Awaited<ReturnType<typeof readFacts>>;

export interface Migration {
  readonly action: 'create' | 'merge' | 'relabel';
  readonly object: KubeObject;
  /** The description of the change. Messages put a verb before it, as in "Would create" or "Created". */
  readonly text: string;
  /** The name of the policy that must exist before this change is made. It is set when a workload is relabelled. */
  readonly policy?: string;
  readonly write: (connection: Connection) => Promise<unknown>;
}

/** One step of a migration: a change to make, or an object that is skipped and that the user must migrate by hand. */
type MigrationStep =
  | Migration
  | { readonly action: 'skip'; readonly object: KubeObject; readonly reason: string };

/** Lists the objects that a migration needs, in one namespace or, if `namespace` is undefined, in all namespaces. */
export async function readFacts(client: ApiClient, namespace: string | undefined) {
  const list = async (resource: Resource, selector?: string) =>
    await listObjects(client, resource, namespace, selector);
  const listOld = async (resource: Resource) => {
    const objects = await list({ ...resource, group: OLD_GROUP }).catch(ignoreMissingKind);
    return objects.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  };
  const [oldPolicies, oldProposals, policies, proposals, unbound, ...workloads] = await Promise.all([
    listOld(POLICIES),
    listOld(PROPOSALS),
    list(POLICIES),
    list(PROPOSALS),
    list(PODS, `${OLD_POLICY_LABEL},!${POLICY_LABEL}`),
    // The API server omits `kind` from the items of a built-in list, so add it.
    ...WORKLOADS.map(async (resource) =>
      (await list(resource)).map((object) => ({ resource, object: { ...object, kind: resource.kind } })),
    ),
  ]);
  const pods = unbound.map((pod) => ({ ...pod, kind: 'Pod' }));
  return { oldPolicies, oldProposals, policies, proposals, pods, workloads: workloads.flat() };
}

/**
 * Returns the steps of a migration in the order in which they must run. Objects that are already migrated get no step.
 */
export function planMigration(facts: MigrationFacts): readonly MigrationStep[] {
  const policies = new Map(facts.policies.map((object) => [objectKey(object), object]));
  const proposals = new Map(facts.proposals.map((object) => [objectKey(object), object]));
  const policySteps = facts.oldPolicies.flatMap((old) => planPolicy(old, policies.get(objectKey(old))) ?? []);
  const usable = new Set(policies.keys());
  for (const { action, object } of policySteps) {
    if (action === 'skip') usable.delete(objectKey(object));
    else usable.add(objectKey(object));
  }
  const proposalSteps = facts.oldProposals
    // Skip a proposal if a policy has the same name, because that policy has replaced the proposal.
    .filter((old) => !usable.has(objectKey(old)))
    .flatMap((old) => planProposal(old, proposals.get(objectKey(old))) ?? []);
  const workloadSteps = facts.workloads.flatMap(
    ({ object, resource }) => planWorkload(object, resource, usable) ?? [],
  );
  return [...policySteps, ...proposalSteps, ...workloadSteps, ...planPods(facts, workloadSteps)];
}

/** Returns the {@link objectKey} of the policy `policy` in the namespace of the given workload. */
export function policyKey({ metadata }: KubeObject, policy: string): string {
  return objectKey({ metadata: { ...metadata, name: policy } });
}

function planPolicy(old: KubeObject, current: KubeObject | undefined): MigrationStep | undefined {
  const object = toCurrentGroup(old);
  const wanted = parseWorkloadPolicy(object);
  if (!wanted.ok) return invalid(old, wanted);
  if (current === undefined) return create(POLICIES, object);
  const existing = parseWorkloadPolicy({ ...object, spec: current['spec'] });
  if (existing.ok && isDeepStrictEqual(existing.value.spec, wanted.value.spec)) return undefined;
  return skip(
    old,
    'this policy exists in both API groups, with different specs. Make the specs equal, or delete one of the two policies',
  );
}

function planProposal(old: KubeObject, current: KubeObject | undefined): MigrationStep | undefined {
  const object = toCurrentGroup(old);
  const parsed = parseWorkloadPolicyProposal(object);
  if (!parsed.ok) return invalid(old, parsed);
  if (current === undefined) return create(PROPOSALS, object);
  if (withOldPaths(current, old) === undefined) return undefined;
  if (current.metadata.labels?.[PROMOTE_LABEL] !== undefined)
    return skip(
      old,
      'the proposal in the new API group is being promoted. Add the missing paths to the policy that results from it',
    );
  const write = update(PROPOSALS, object, (latest) => withOldPaths(latest, object));
  return { action: 'merge', object, text: `the old paths into ${titleOfObject(object)}.`, write };
}

function planWorkload(
  object: KubeObject,
  resource: WorkloadResource,
  usable: ReadonlySet<string>,
): MigrationStep | undefined {
  const policy = oldTemplatePolicy(object, resource);
  if (policy === undefined || hasEnded(object)) return undefined;
  const owner = controllerOf(object);
  if (owner !== undefined) {
    // Skip a ReplicaSet or a Job that has an owner, without a warning. An owning Deployment or CronJob is relabelled
    // instead, and then creates new ReplicaSets or Jobs with the new label. If the owner is a custom resource,
    // `planPods` warns about the pods.
    if (resource.kind === 'ReplicaSet' || resource.kind === 'Job') return undefined;
    return skip(
      object,
      `${owner.kind} ${quote(owner.name)} controls this object, so change the policy label in that owner`,
    );
  }
  if (resource.kind === 'Job')
    return skip(
      object,
      `the pod template of a Job cannot be changed, so create the Job again with the label ${POLICY_LABEL}`,
    );
  if (!usable.has(policyKey(object, policy)))
    return skip(object, `its policy ${quote(policy)} is missing or was not migrated`);
  const write = update(resource, object, (current) => {
    if (oldTemplatePolicy(current, resource) === policy) return withCurrentLabel(current, resource, policy);
    throw new PluginError('its policy label was modified concurrently; run the command again');
  });
  const text = `${titleOfObject(object)} for policy ${quote(policy)}. ${describeRollout(object, resource)}`;
  return { action: 'relabel', object, text, policy, write };
}

/**
 * Returns a warning for each unfinished pod that has only the old policy label, unless the migration already relabels
 * the pod's workload or warns about that workload.
 */
function planPods(
  { pods, workloads }: MigrationFacts,
  workloadSteps: readonly MigrationStep[],
): MigrationStep[] {
  const planned = new Set(workloadSteps.map(({ object }) => object.metadata.uid));
  const isCovered = (object: KubeObject): boolean => planned.has(controllerOf(object)?.uid ?? '');
  for (const { object } of workloads) if (isCovered(object)) planned.add(object.metadata.uid);
  return pods
    .filter((pod) => !isCovered(pod) && !hasEnded(pod))
    .map((pod) =>
      skip(
        pod,
        `this pod is not bound to a policy of the new API group. Replace it with a pod that has the label ${POLICY_LABEL}`,
      ),
    );
}

function hasEnded(object: KubeObject): boolean {
  if (object.kind === 'Pod') return isFinished(object);
  return ['Complete', 'Failed'].some((type) => activeCondition(object, type) !== undefined);
}

function create(resource: Resource, object: KubeObject): MigrationStep {
  const { namespace, labels } = object.metadata;
  const text = `${titleOfObject(object)}${labels?.[PROMOTE_LABEL] ? ', with its request for promotion' : ''}.`;
  const request = { method: 'POST', path: collectionPath(resource, namespace), body: object } as const;
  return { action: 'create', object, text, write: async ({ client }) => await client.request(request) };
}

function update(resource: KindResource, { metadata }: KubeObject, change: Change): Migration['write'] {
  const { namespace = '', name } = metadata;
  return async ({ client }) => await objectAt({ client, namespace }, resource, name).update(change);
}

export function titleOfObject({ kind = '', metadata: { namespace = '', name } }: KubeObject): string {
  return named(kind, { namespace, name });
}

function invalid(object: KubeObject, { errors }: Extract<Parsed<unknown>, { ok: false }>): MigrationStep {
  return skip(object, errors.map((error) => formatFieldError(error)).join('; '));
}

function skip(object: KubeObject, reason: string): MigrationStep {
  return { action: 'skip', object, reason };
}
