// Reads who created an exception, and when. The admission webhook records both in annotations of the policy.
import {
  GRANTED_AT_ANNOTATION,
  GRANTED_BY_ANNOTATION,
  PAUSED_BY_ANNOTATION,
} from '../../resources/api-names.ts';
import type { ObjectMeta } from '../../resources/object-meta.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { readAllAuthors, readExceptionAuthors } from './exception-list.ts';
import { exceptionKey } from './exceptions.ts';

/** Who created an exception, and when. A field is undefined if it was not recorded. */
export interface Authorship {
  readonly user: string | undefined;
  /** The time at which the exception was created, in RFC 3339 format. */
  readonly since: string | undefined;
}

export class Authorships {
  readonly #users: ReadonlyMap<unknown, string>;
  readonly #times: ReadonlyMap<unknown, string>;

  /**
   * @param holder the policy in which users wrote the exceptions. For a cluster policy's copy, pass the cluster policy,
   * unless the exception is one of the copy's requested pauses.
   */
  constructor(holder: { readonly metadata: Pick<ObjectMeta, 'annotations'> } | undefined) {
    this.#users = readAllAuthors((key) => holder?.metadata.annotations.get(key));
    this.#times = readExceptionAuthors(holder?.metadata.annotations.get(GRANTED_AT_ANNOTATION));
  }

  /**
   * Returns who created an exception, and when.
   * @param namespace the namespace of the policy. Authors are recorded under a hash of the exception. The copy of a
   * cluster policy drops the `namespace` field of its exceptions, so that field is put back to get the original hash.
   */
  of(exception: PolicyException, namespace?: string): Authorship {
    const keys = [exceptionKey(exception)];
    if (namespace !== undefined) keys.unshift(exceptionKey({ ...exception, namespace }));
    const find = (values: ReadonlyMap<unknown, string>) =>
      keys.map((key) => values.get(key)).find((value) => value !== undefined);
    return { user: find(this.#users), since: exception.since ?? find(this.#times) };
  }

  /** Returns the recorded creation time of the exception with this {@link exceptionKey}. */
  timeOf(key: string): string | undefined {
    return this.#times.get(key);
  }
}

/** Returns only the annotations that {@link Authorships} reads, so that a cache can drop all others. */
export function pickAuthorAnnotations(
  annotations: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const names: readonly string[] = [GRANTED_BY_ANNOTATION, GRANTED_AT_ANNOTATION, PAUSED_BY_ANNOTATION];
  return Object.fromEntries(Object.entries(annotations).filter(([name]) => names.includes(name)));
}
