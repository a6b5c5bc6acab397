import { GRANTED_BY_ANNOTATION } from '../../resources/api-names.ts';
import { toUserName } from '../../resources/authors.ts';
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import { isObject } from '../../schema/validators.ts';
import { exceptionKey, hasEnded } from './exceptions.ts';

/** An exception with its origin. That of a WorkloadPolicy has the namespace of the policy. */
export interface ListedException extends PolicyException {
  readonly kind: 'ClusterWorkloadPolicy' | 'WorkloadPolicy';
  readonly policy: string;
  /** It belongs to the rules on trial. */
  readonly trial?: true;
  /** Absent if admission has not recorded it. */
  readonly grantedBy?: string;
  readonly hasEnded: boolean;
  /** Identifies it in its policy. */
  readonly key: string;
}

export function listExceptions(
  policy: ClusterWorkloadPolicy | WorkloadPolicy,
  nowMs: number,
): ListedException[] {
  const { metadata, spec } = policy;
  const grants = readGrantors(metadata.annotations.get(GRANTED_BY_ANNOTATION));
  const namespace = 'namespace' in metadata ? { namespace: metadata.namespace } : undefined;
  const ofTrial = new Set('trial' in spec ? spec.trial.exceptions : []);
  return [...(spec.exceptions ?? []), ...ofTrial].map((exception) => {
    const key = exceptionKey(exception);
    const grantedBy = grants.get(key);
    const origin: { trial?: true; grantedBy?: string } = {};
    if (ofTrial.has(exception)) origin.trial = true;
    if (grantedBy !== undefined) origin.grantedBy = grantedBy;
    return {
      kind: namespace ? 'WorkloadPolicy' : 'ClusterWorkloadPolicy',
      policy: metadata.name,
      ...namespace,
      ...exception,
      ...origin,
      hasEnded: hasEnded(exception, nowMs),
      key,
    };
  });
}

/**
 * The value of {@link GRANTED_BY_ANNOTATION} after a user has changed the exceptions; undefined without any. One that is
 * unchanged keeps its user, also when a trial is adopted.
 */
export function recordGrants(
  before: { readonly exceptions: readonly PolicyException[]; readonly annotation: string | undefined },
  after: readonly PolicyException[],
  user: string,
): string | undefined {
  const grants = readGrantors(before.annotation);
  const previous = new Set(before.exceptions.map(exceptionKey));
  const byUser = Map.groupBy(new Set(after.map(exceptionKey)), (key) =>
    previous.has(key) ? grants.get(key) : user,
  );
  byUser.delete(undefined);
  return byUser.size === 0 ? undefined : JSON.stringify(Object.fromEntries(byUser));
}

/** The user who granted each exception, by {@link exceptionKey}. */
export function readGrantors(annotation = ''): ReadonlyMap<unknown, string> {
  try {
    const byUser: unknown = JSON.parse(annotation);
    return new Map(
      Object.entries(isObject(byUser) ? byUser : {}).flatMap(([user, keys]) =>
        Array.isArray(keys) ? keys.map((key: unknown) => [key, toUserName(user)] as const) : [],
      ),
    );
  } catch {
    return new Map();
  }
}
