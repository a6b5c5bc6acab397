// This file looks up values by the field paths of gen/field-versions.ts. In those paths, `*` stands for each key of a
// map, and `[]` for each item of a list.
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf } from '../base/kube-types.ts';

interface PlacedValue {
  /** The concrete path of the value, with the object's own keys and indexes in place of `*` and `[]`. */
  readonly path: string;
  readonly value: unknown;
}

export function isOfException({ path }: { readonly path: string }): boolean {
  return path.startsWith('spec.exceptions');
}

export function valuesAt(object: KubeObject, path: string): PlacedValue[] {
  return valuesBelow(object, path.replaceAll('[]', '.*').split('.'), []);
}

function valuesBelow(
  value: unknown,
  [step, ...rest]: readonly string[],
  parents: readonly string[],
): PlacedValue[] {
  if (step === undefined) return [{ path: parents.join('.'), value }];
  return Object.entries(Array.isArray(value) ? (value as unknown[]) : recordOf(value))
    .filter(([key]) => step === '*' || key === step)
    .flatMap(([key, inner]) => valuesBelow(inner, rest, [...parents, key]));
}

/** Returns the kubectl arguments that identify an object, such as `workloadpolicy web -n shop`. */
export function kubectlTarget(kind: string, { metadata: { name, namespace } }: KubeObject): string {
  return `${kind.toLowerCase()} ${name}${namespace === undefined ? '' : ` -n ${namespace}`}`;
}
