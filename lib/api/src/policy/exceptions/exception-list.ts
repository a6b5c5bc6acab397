import { GRANTED_BY_ANNOTATION, PAUSED_BY_ANNOTATION } from '../../resources/api-names.ts';
import { toUserName } from '../../resources/authors.ts';
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import { isObject } from '../../schema/validators.ts';
import { exceptionKey, hasEnded } from './exceptions.ts';

/** An exception together with the policy that holds it. For a WorkloadPolicy, `namespace` is the policy's namespace. */
export interface ListedException extends PolicyException {
  readonly kind: 'ClusterWorkloadPolicy' | 'WorkloadPolicy';
  readonly policy: string;
  /** Set if the exception belongs to the cluster policy's trial. */
  readonly trial?: true;
  /** The user who wrote the exception. It is absent if the admission webhook has not recorded the user. */
  readonly grantedBy?: string;
  readonly hasEnded: boolean;
  /** The {@link exceptionKey}, which identifies the exception within its policy. */
  readonly key: string;
}

export function listExceptions(
  policy: ClusterWorkloadPolicy | WorkloadPolicy,
  nowMs: number,
): ListedException[] {
  const { metadata, spec } = policy;
  const grants = readAllAuthors((key) => metadata.annotations.get(key));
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
 * Returns the new value of {@link GRANTED_BY_ANNOTATION}, which records who wrote each exception, after `user` has
 * edited a policy. Returns undefined if there is nothing to record. An unchanged exception keeps its author, even if it
 * moves out of a trial that is adopted.
 */
export function recordExceptionAuthors(
  before: { readonly exceptions: readonly PolicyException[]; readonly annotation: string | undefined },
  after: readonly PolicyException[],
  user: string,
): string | undefined {
  const grants = readExceptionAuthors(before.annotation);
  const previous = new Set(before.exceptions.map(exceptionKey));
  const keys = after.map(exceptionKey);
  return formatExceptionAuthors(
    new Map(keys.map((key) => [key, previous.has(key) ? grants.get(key) : user])),
  );
}

/** Returns the annotation that records the user for each {@link exceptionKey}, or undefined if no user is known. */
export function formatExceptionAuthors(users: ReadonlyMap<string, string | undefined>): string | undefined {
  const byUser = Map.groupBy(users.keys(), (key) => users.get(key));
  byUser.delete(undefined);
  return byUser.size === 0 ? undefined : JSON.stringify(Object.fromEntries(byUser));
}

/** Returns the users who wrote or requested the exceptions of a policy, by {@link exceptionKey}. */
export function readAllAuthors(
  annotationOf: (key: string) => string | undefined,
): ReadonlyMap<unknown, string> {
  const lists = [GRANTED_BY_ANNOTATION, PAUSED_BY_ANNOTATION].map((key) =>
    readExceptionAuthors(annotationOf(key)),
  );
  return new Map(lists.flatMap((authors) => [...authors]));
}

/**
 * Parses {@link GRANTED_BY_ANNOTATION} into a map from each {@link exceptionKey} to the user who wrote the exception.
 * It also reads the annotation with the times, which has the same format. Invalid JSON yields an empty map.
 */
export function readExceptionAuthors(annotation = ''): ReadonlyMap<unknown, string> {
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
