import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  PROMOTED_FROM_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { type WorkloadPolicy, parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { TableView } from '@runtime-enforcer/kube/table';
import type { PathSharing } from '../policies/path-interner.ts';

const MAX_REPORTED_ERRORS = 3;
const ROW_KIND = 'TableRow';

/** What an agent knows of every policy of the cluster. It omits the status, which changes often. */
export interface ListedPolicy {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string | undefined;
  readonly generation: number | undefined;
  /** The label of its temporary exceptions, which change no generation. */
  readonly temporaryDigest: string | undefined;
  readonly promotedFrom: string | undefined;
  readonly manager: string | undefined;
  readonly mode: PolicyMode;
  /** Whether it asks to apply to pods that do not name it. */
  readonly isImplicit: boolean;
  /** Absent for a row. A stored policy can be invalid if an older CRD admitted it. */
  readonly reading?: { ok: true; policy: WorkloadPolicy } | { ok: false; problem: string };
}

/** The columns of the chart's resource definition. */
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
  ],
  toObject: ([
    name,
    namespace,
    uid,
    generation,
    mode,
    allPods,
    namespaceDefault,
    manager,
    promotedFrom,
    digest,
  ]) => ({
    kind: ROW_KIND,
    metadata: {
      name: String(name),
      namespace: String(namespace),
      uid: String(uid),
      generation,
      labels: toLabels(promotedFrom, manager, digest),
    },
    spec: { mode, binding: { allPods, namespaceDefault } },
  }),
};

/**
 * Converts a row or a whole policy. It parses a whole one on receipt, because raw objects take several times the memory.
 * Returns `cached` if nothing relevant changed.
 */
export function toListedPolicy(
  object: KubeObject,
  cached: ListedPolicy | undefined,
  share: PathSharing,
): ListedPolicy {
  const { name, namespace = '', uid, generation, labels } = object.metadata;
  const { mode, binding } = isJsonObject(object['spec']) ? object['spec'] : {};
  const listed: ListedPolicy = {
    name,
    namespace,
    uid,
    generation: typeof generation === 'number' ? generation : undefined,
    temporaryDigest: labels?.[TEMPORARY_EXCEPTIONS_KEY],
    promotedFrom: labels?.[PROMOTED_FROM_LABEL],
    manager: labels?.[CLUSTER_POLICY_LABEL],
    mode: mode === 'monitor' ? 'monitor' : 'protect',
    isImplicit:
      isJsonObject(binding) && (binding['allPods'] === true || binding['namespaceDefault'] === true),
  };
  const isRow = object.kind === ROW_KIND;
  if (cached !== undefined && isSame(cached, listed) && isRow === (cached.reading === undefined))
    return cached;
  return isRow ? listed : { ...listed, reading: read(object, listed, share) };
}

/** For an implicit policy that was stored on the node. */
export function toStoredPolicy(policy: WorkloadPolicy): ListedPolicy {
  const { name, namespace, uid, generation, labels } = policy.metadata;
  const [promotedFrom, manager] = [labels.get(PROMOTED_FROM_LABEL), labels.get(CLUSTER_POLICY_LABEL)];
  const { mode } = policy.spec;
  return {
    name,
    namespace,
    uid,
    generation,
    temporaryDigest: labels.get(TEMPORARY_EXCEPTIONS_KEY),
    promotedFrom,
    manager,
    mode,
    isImplicit: true,
    reading: { ok: true, policy },
  };
}

/** Whether `held` is the version that `listed` describes, or a later one. */
export function isUpToDate(held: ListedPolicy | undefined, listed: ListedPolicy): boolean {
  if (held === undefined || held.uid !== listed.uid) return false;
  const ahead = (held.generation ?? -1) - (listed.generation ?? 0);
  if (ahead !== 0) return ahead > 0;
  return held.manager === listed.manager && held.temporaryDigest === listed.temporaryDigest;
}

function isSame(one: ListedPolicy, other: ListedPolicy): boolean {
  return (
    one.generation !== undefined &&
    one.generation === other.generation &&
    one.uid === other.uid &&
    one.temporaryDigest === other.temporaryDigest &&
    one.promotedFrom === other.promotedFrom &&
    one.manager === other.manager
  );
}

function read(
  object: KubeObject,
  listed: ListedPolicy,
  share: PathSharing,
): NonNullable<ListedPolicy['reading']> {
  const { name, namespace, uid, generation, promotedFrom, manager, temporaryDigest } = listed;
  const labels = toLabels(promotedFrom, manager, temporaryDigest);
  const exceptions = object.metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY];
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: {
      name,
      namespace,
      uid,
      generation,
      creationTimestamp: object.metadata['creationTimestamp'],
      ...(Object.keys(labels).length > 0 && { labels }),
      annotations: exceptions === undefined ? {} : { [TEMPORARY_EXCEPTIONS_KEY]: exceptions },
    },
    spec: object['spec'],
  });
  if (parsed.ok) return { ok: true, policy: share(parsed.value) };
  const errors = parsed.errors.slice(0, MAX_REPORTED_ERRORS).map(formatFieldError);
  if (parsed.errors.length > errors.length) errors.push(`and ${parsed.errors.length - errors.length} more`);
  return { ok: false, problem: errors.join('; ') };
}

function toLabels(promotedFrom: unknown, manager: unknown, digest: unknown): Record<string, string> {
  return {
    ...(typeof promotedFrom === 'string' && { [PROMOTED_FROM_LABEL]: promotedFrom }),
    ...(typeof manager === 'string' && { [CLUSTER_POLICY_LABEL]: manager }),
    ...(typeof digest === 'string' && { [TEMPORARY_EXCEPTIONS_KEY]: digest }),
  };
}
