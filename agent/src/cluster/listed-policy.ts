// The agent watches all policies of the cluster in table form, as `kubectl get` prints them, with one "row" for each
// policy. It fetches a whole policy only if its node needs it. This file converts both forms to a `ListedPolicy`, so
// that their versions can be compared.
import type { Steps } from '@runtime-enforcer/api/base/steps';
import { findOldest } from '@runtime-enforcer/api/policy/binding';
import type { ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  PROMOTED_FROM_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { type WorkloadPolicy, parsePolicyInSteps } from '@runtime-enforcer/api/resources/workload-policy';
import { readAcceptance } from '@runtime-enforcer/api/status/acceptance';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { TableView } from '@runtime-enforcer/kube/table';
import type { PathSharing } from '../policies/path-interner.ts';

const MAX_REPORTED_ERRORS = 3;
const ROW_KIND = 'TableRow';
const NO_ROLES: readonly ImplicitRole[] = [];

/**
 * What an agent knows about each policy of the cluster, even if its node does not need that policy. The policy's status
 * is left out, because it changes often.
 */
export interface ListedPolicy {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string | undefined;
  readonly generation: number | undefined;
  /**
   * The digest of the policy's temporary exceptions, from a label. These exceptions are stored in the policy's
   * metadata, so a change of them does not raise the generation, and only this digest shows it.
   */
  readonly temporaryDigest: string | undefined;
  readonly promotedFrom: string | undefined;
  /** The name of the cluster policy, if this policy is its copy in a namespace. */
  readonly manager: string | undefined;
  readonly mode: PolicyMode;
  /**
   * The ways in which the policy applies to pods that do not name it in their label. For example, a policy with
   * `binding.allPods` applies to every pod of its namespace.
   */
  readonly roles: readonly ImplicitRole[];
  /**
   * When the policy was created. If several policies ask for the same role, such as the namespace's default, the oldest
   * valid one applies. The field is therefore set only if `roles` is not empty.
   */
  readonly createdAt: string | undefined;
  /** The name of the workload for which the policy was made. */
  readonly workload: string | undefined;
  /**
   * The whole parsed policy, or the reason why the policy is invalid. An invalid policy can exist if an older CRD
   * admitted it. The field is absent if the agent has only the policy's table columns from the watch.
   */
  readonly reading?: PolicyReading;
}

type PolicyReading = { ok: true; policy: WorkloadPolicy } | { ok: false; problem: string };

/** The table columns that the agent watches for each policy. They are printer columns of the chart's CRD. */
export const POLICY_ROWS: TableView = {
  columns: [
    'Name',
    'Namespace',
    'UID',
    'Generation',
    'Mode',
    'All Pods',
    'Default',
    'Cluster Policy',
    'Promoted From',
    'Temporary Exceptions',
    'Created',
    'Trial',
    'Workload',
  ],
  toObject(cells) {
    const [name, namespace, uid, generation, mode, allPods, namespaceDefault, ...others] = cells;
    const [manager, promotedFrom, digest, creationTimestamp, trial, workload] = others;
    return {
      kind: ROW_KIND,
      metadata: {
        name: String(name),
        namespace: String(namespace),
        uid: String(uid),
        generation,
        creationTimestamp,
        labels: toLabels(promotedFrom, manager, digest),
      },
      spec: { mode, binding: { allPods, namespaceDefault, trial, workload: { name: workload } } },
    };
  },
};

/**
 * Converts a policy from the API server, whether it is whole or has only the table columns. A whole policy is parsed at
 * once, because the raw object takes more memory. Returns `cached` if nothing relevant has changed.
 */
export function* toListedPolicy(
  object: KubeObject,
  cached: ListedPolicy | undefined,
  share: PathSharing,
): Steps<ListedPolicy> {
  const { name, namespace = '', uid, generation, labels, creationTimestamp } = object.metadata;
  const spec = isJsonObject(object['spec']) ? object['spec'] : {};
  const binding = isJsonObject(spec['binding']) ? spec['binding'] : {};
  const manager = labels?.[CLUSTER_POLICY_LABEL];
  const roles = rolesAskedFor(binding, manager);
  const listed: ListedPolicy = {
    name,
    namespace,
    uid,
    generation: typeof generation === 'number' ? generation : undefined,
    temporaryDigest: labels?.[TEMPORARY_EXCEPTIONS_KEY],
    promotedFrom: labels?.[PROMOTED_FROM_LABEL],
    manager,
    mode: spec['mode'] === 'monitor' ? 'monitor' : 'protect',
    roles,
    createdAt: roles.length > 0 && typeof creationTimestamp === 'string' ? creationTimestamp : undefined,
    workload: roles.length > 0 ? undefined : workloadOf(name, binding),
  };
  const isRow = object.kind === ROW_KIND;
  const wasRow = cached?.reading === undefined;
  if (cached !== undefined && isRow === wasRow && isSameRow(cached, listed)) return cached;
  return isRow ? listed : { ...listed, reading: yield* read(object, listed, share) };
}

/** Converts a policy that the agent already has in parsed form, such as one that was stored on the node. */
export function toStoredPolicy(policy: WorkloadPolicy): ListedPolicy {
  const { name, namespace, uid, generation, labels } = policy.metadata;
  const manager = labels.get(CLUSTER_POLICY_LABEL);
  const { mode, binding } = policy.spec;
  return {
    name,
    namespace,
    uid,
    generation,
    temporaryDigest: labels.get(TEMPORARY_EXCEPTIONS_KEY),
    promotedFrom: labels.get(PROMOTED_FROM_LABEL),
    manager,
    mode,
    roles: rolesAskedFor(binding, manager),
    createdAt: undefined,
    workload: undefined,
    reading: { ok: true, policy },
  };
}

/**
 * Whether two descriptions of a policy are of the same version. Versions cannot be ordered, because a restore of etcd
 * keeps the UID and lowers the generation. Every column that changes what a node enforces must be compared here.
 */
export function isSameVersion(one: ListedPolicy, other: ListedPolicy): boolean {
  return (
    one.generation !== undefined &&
    one.generation === other.generation &&
    one.uid === other.uid &&
    one.temporaryDigest === other.temporaryDigest &&
    one.manager === other.manager &&
    one.mode === other.mode &&
    one.roles.length === other.roles.length
  );
}

/**
 * Selects the policies that apply to a namespace's pods although no pod label names them. If several policies compete,
 * for example two with `binding.allPods`, the oldest valid one wins. The result also includes every invalid candidate.
 */
export function selectRows(
  candidates: readonly ListedPolicy[],
  isInvalid: (row: ListedPolicy) => boolean,
): readonly ListedPolicy[] {
  const selected = new Set<ListedPolicy>();
  for (const role of new Set(candidates.flatMap(({ roles }) => roles))) {
    const valid = [];
    for (const row of candidates.filter(({ roles }) => roles.includes(role))) {
      if (isInvalid(row)) selected.add(row);
      else valid.push({ row, metadata: { name: row.name, creationTimestamp: row.createdAt } });
    }
    const oldest = findOldest(valid);
    if (oldest !== undefined) selected.add(oldest.row);
  }
  return [...selected];
}

function isSameRow(one: ListedPolicy, other: ListedPolicy): boolean {
  return (
    isSameVersion(one, other) &&
    one.promotedFrom === other.promotedFrom &&
    one.createdAt === other.createdAt &&
    one.workload === other.workload
  );
}

function rolesAskedFor(
  { namespaceDefault, allPods, trial }: Readonly<Record<string, unknown>>,
  manager: string | undefined,
): readonly ImplicitRole[] {
  const roles: ImplicitRole[] = [];
  if (namespaceDefault === true) roles.push('namespaceDefault');
  if (allPods === true && manager === undefined) roles.push('namespaceWide');
  if (allPods === true && manager !== undefined) roles.push(trial === true ? 'clusterTrial' : 'clusterWide');
  return roles.length === 0 ? NO_ROLES : roles;
}

function workloadOf(policyName: string, { workload }: Readonly<Record<string, unknown>>): string | undefined {
  const name = isJsonObject(workload) ? workload['name'] : undefined;
  return typeof name === 'string' ? name : workloadOfProposal(policyName)?.name;
}

function* read(object: KubeObject, listed: ListedPolicy, share: PathSharing): Steps<PolicyReading> {
  const { name, namespace, uid, generation, promotedFrom, manager, temporaryDigest } = listed;
  const labels = toLabels(promotedFrom, manager, temporaryDigest);
  const exceptions = object.metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY];
  const metadata: Record<string, unknown> = {
    name,
    namespace,
    uid,
    generation,
    creationTimestamp: object.metadata['creationTimestamp'],
    annotations: exceptions === undefined ? {} : { [TEMPORARY_EXCEPTIONS_KEY]: exceptions },
  };
  if (Object.keys(labels).length > 0) metadata['labels'] = labels;
  const input = { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_KIND, metadata, spec: object['spec'] };
  const parsed = yield* parsePolicyInSteps(input, readAcceptance(object['status'], generation));
  if (parsed.ok) return { ok: true, policy: yield* share(parsed.value) };
  const errors = parsed.errors.slice(0, MAX_REPORTED_ERRORS).map(formatFieldError);
  if (parsed.errors.length > errors.length) errors.push(`and ${parsed.errors.length - errors.length} more`);
  return { ok: false, problem: errors.join('; ') };
}

function toLabels(promotedFrom: unknown, manager: unknown, digest: unknown): Record<string, string> {
  const labels: Record<string, string> = {};
  if (typeof promotedFrom === 'string') labels[PROMOTED_FROM_LABEL] = promotedFrom;
  if (typeof manager === 'string') labels[CLUSTER_POLICY_LABEL] = manager;
  if (typeof digest === 'string') labels[TEMPORARY_EXCEPTIONS_KEY] = digest;
  return labels;
}
