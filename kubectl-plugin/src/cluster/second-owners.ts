// Finds the fields of a policy that git cannot remove, because the tool that applies the policy did not write them first.
// A sync then succeeds, and a path that a commit has removed stays allowed.
import { toExported } from '@runtime-enforcer/api/resources/exported-policy';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, type Stored } from '../base/kube-types.ts';
import { shortList } from '../output/named.ts';
import {
  type FieldPath,
  findApplier,
  listOtherOwners,
  readAppliedFile,
  specFieldsOf,
  valueAt,
  withLastApplied,
  withPassedFields,
} from './applied-fields.ts';

interface OwnedField {
  /** Its keys in the format FieldsV1: `f:NAME`, and `v:VALUE` for an item of a set. */
  readonly keys: FieldPath;
  /** The names that lead from the spec to the field, or to the set of an item. */
  readonly path: FieldPath;
  readonly text: string;
}

export interface HeldFields {
  /** Those that the last applied file lacks. They are in force although git does not have them. */
  readonly removed: readonly string[];
  /** Those that the file has too. They would stay if a commit removed them. */
  readonly shared: readonly string[];
}

/** Undefined if no tool applies the rules of the policy, or if it can remove every field. */
export function findHeldFields(policy: Stored): HeldFields | undefined {
  const applier = findApplier(policy);
  if (applier === undefined) {
    const removed = findUnrecorded(policy).map(({ text }) => text);
    return removed.length === 0 ? undefined : { removed, shared: [] };
  }
  const fields = listOwnedFields(policy, listOtherOwners(policy).map(specFieldsOf));
  if (fields.length === 0) return undefined;
  const applied = recordOf(specFieldsOf(applier));
  const isApplied = ({ keys }: OwnedField): boolean => valueAt(applied, keys) !== undefined;
  return {
    removed: fields.filter((field) => !isApplied(field)).map(({ text }) => text),
    shared: fields.filter(isApplied).map(({ text }) => text),
  };
}

/** Explains the fields in sentences. The last one has no full stop, and the text is not escaped. */
export function describeHeldFields({ removed, shared }: HeldFields): string {
  const parts = [
    'the tool that applies this policy cannot remove fields that another field manager wrote first, such as a promotion',
  ];
  if (removed.length > 0)
    parts.push(`These fields stay in force although the applied file lacks them: ${shortList(removed)}`);
  if (shared.length > 0)
    parts.push(`These fields would stay in force if you removed them from the file: ${shortList(shared)}`);
  return parts.join('. ');
}

/** The policy with all fields of its spec recorded as applied. The next sync then removes what its file lacks. */
export function withHandedOverFields(policy: Stored): KubeObject | undefined {
  if (findApplier(policy) !== undefined) return withPassedFields(policy, listOtherOwners(policy));
  const fields = new Set(findUnrecorded(policy).flatMap(({ path }) => path[0] ?? []));
  return withLastApplied(
    policy,
    Array.from(fields, (field) => ['spec', field]),
  );
}

/** A client-side apply replaces whole lists, but keeps each field that none of its files has had. */
function findUnrecorded(policy: Stored): OwnedField[] {
  const file = readAppliedFile(policy);
  if (file === undefined) return [];
  const fields = listOwnedFields(policy, listOtherOwners(policy).map(specFieldsOf));
  return fields.filter(({ path }) => valueAt(file, ['spec', ...path]) === undefined);
}

/** Leaves out the fields that have their default, which no file needs. */
function listOwnedFields(policy: Stored, sets: readonly unknown[]): OwnedField[] {
  if (sets.length === 0) return [];
  const spec = recordOf(toExported(policy)['spec']);
  const found = new Map<string, OwnedField>();
  const visit = (members: unknown, keys: FieldPath, path: FieldPath): void => {
    const value = valueAt(spec, path);
    if (value === undefined) return;
    const inner = Object.entries(recordOf(members)).filter(([key]) => key !== '.');
    const isEmpty = isJsonObject(value) || (Array.isArray(value) && value.length === 0);
    if (recordOf(members)['.'] === undefined && inner.length === 0 && !isEmpty)
      found.set(keys.join(), { keys, path, text: path.join('.') });
    for (const [key, next] of inner) {
      if (key.startsWith('f:')) visit(next, [...keys, key], [...path, key.slice(2)]);
      else
        found.set([...keys, key].join(), {
          keys: [...keys, key],
          path,
          text: `${key.slice(2)} in ${path.join('.')}`,
        });
    }
  };
  for (const set of sets) visit(set, [], []);
  return [...found.values()];
}
