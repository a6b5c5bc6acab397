// Who granted an exception, and when. Admission records both in annotations of the policy that holds the exception.
import { GRANTED_AT_ANNOTATION, GRANTED_BY_ANNOTATION } from '../../resources/api-names.ts';
import type { ObjectMeta } from '../../resources/object-meta.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { readGrantors } from './exception-list.ts';
import { exceptionKey } from './exceptions.ts';

/** What admission has not recorded is undefined. */
export interface Grant {
  readonly user: string | undefined;
  /** RFC 3339 */
  readonly since: string | undefined;
}

export class Grants {
  readonly #users: ReadonlyMap<unknown, string>;
  readonly #times: ReadonlyMap<unknown, string>;

  /** @param holder the policy in which users wrote the exceptions: for a managed policy, its cluster policy */
  constructor(holder: { readonly metadata: Pick<ObjectMeta, 'annotations'> } | undefined) {
    this.#users = readGrantors(holder?.metadata.annotations.get(GRANTED_BY_ANNOTATION));
    this.#times = readGrantors(holder?.metadata.annotations.get(GRANTED_AT_ANNOTATION));
  }

  /** @param namespace of the policy that has the exception. The copy in a managed policy does not name it. */
  of(exception: PolicyException, namespace?: string): Grant {
    const keys = [exceptionKey(exception)];
    if (namespace !== undefined) keys.unshift(exceptionKey({ ...exception, namespace }));
    const find = (values: ReadonlyMap<unknown, string>) =>
      keys.map((key) => values.get(key)).find((value) => value !== undefined);
    return { user: find(this.#users), since: exception.since ?? find(this.#times) };
  }

  /** The time in the record for the exception with this {@link exceptionKey}. */
  timeOf(key: string): string | undefined {
    return this.#times.get(key);
  }
}

/** The annotations that {@link Grants} reads, for a cache that keeps no others. */
export function pickGrantAnnotations(
  annotations: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const names: readonly string[] = [GRANTED_BY_ANNOTATION, GRANTED_AT_ANNOTATION];
  return Object.fromEntries(Object.entries(annotations).filter(([name]) => names.includes(name)));
}
