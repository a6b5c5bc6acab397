// This file finds the spec fields that a commit to git cannot remove from a policy, because another field manager, such
// as the controller during a promotion, owns them too. The sync of such a commit succeeds, but a container, a setting or
// a path that the file lacks stays in force.
import { toExported } from './exported-policy.ts';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, type Stored } from '../base/kube-types.ts';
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
  /** The keys that lead to the field in `managedFields`: `f:NAME` for a field, and `v:VALUE` for an item of a set. */
  readonly keys: FieldPath;
  /**
   * The path of the field below `spec`, such as `['defaultRules', 'executables', 'allowed']`. For one item of a list,
   * it is the path of the list.
   */
  readonly path: FieldPath;
  readonly text: string;
}

export interface HeldFields {
  /** The policy fields that are missing from the last applied file, but are still in force in the cluster. */
  readonly removed: readonly string[];
  /**
   * The policy fields that are in the applied file, and that a second field manager also owns. Removing such a field
   * from the file would not remove it from the cluster.
   */
  readonly shared: readonly string[];
  /** The other field managers that apply spec fields server-side, such as a second team's pipeline. */
  readonly otherAppliers: readonly string[];
}

/**
 * Returns the spec fields that the tool which applies the policy cannot remove, because another field manager owns
 * them. Returns undefined if there are none, or if no tool applies the policy's rules.
 */
export function findHeldFields(policy: Stored): HeldFields | undefined {
  const applier = findApplier(policy);
  if (applier === undefined) {
    const removed = findUnrecorded(policy).map(({ text }) => text);
    return removed.length === 0 ? undefined : { removed, shared: [], otherAppliers: [] };
  }
  const owners = listOtherOwners(policy);
  const fields = listOwnedFields(policy, owners.map(specFieldsOf));
  if (fields.length === 0) return undefined;
  const otherAppliers = owners.filter(({ operation }) => operation === 'Apply');
  const applied = recordOf(specFieldsOf(applier));
  const isApplied = ({ keys }: OwnedField): boolean => valueAt(applied, keys) !== undefined;
  // The controller's webhook removes an item that leaves the file, unless another manager applies it too. Any other item
  // stays only with the rules that contain it.
  const toShared = ({ keys, path, text }: OwnedField): string => {
    const isItem = keys.length > path.length;
    const isAppliedTwice = otherAppliers.some(
      (each) => valueAt(recordOf(specFieldsOf(each)), keys) !== undefined,
    );
    return isItem && !isAppliedTwice ? path.slice(0, -1).join('.') : text;
  };
  return {
    removed: fields.filter((field) => !isApplied(field)).map(({ text }) => text),
    shared: [...new Set(fields.filter(isApplied).map(toShared))],
    otherAppliers: otherAppliers.map(({ manager = '' }) => manager),
  };
}

/**
 * Returns a warning about policy fields that a tool such as Argo CD cannot remove, because another field manager owns
 * them. The text has no final full stop. The caller must escape unprintable characters before printing it.
 */
export function describeHeldFields(held: HeldFields): string {
  const { removed, shared } = held;
  const parts = [
    'the tool that applies this policy cannot remove fields that another field manager wrote first, such as a promotion',
  ];
  if (removed.length > 0)
    parts.push(`These fields stay in force although the applied file lacks them: ${removed.join(', ')}`);
  if (shared.length > 0)
    parts.push(`These fields would stay in force if you removed them from the file: ${shared.join(', ')}`);
  return [...parts, ...describeOtherAppliers(held)].join('. ');
}

/** Returns a sentence without a final full stop if a handover would take fields from another file. */
export function describeOtherAppliers({ otherAppliers }: HeldFields): string[] {
  if (otherAppliers.length === 0) return [];
  const names = otherAppliers.map((name) => quote(name)).join(' and ');
  return [
    `The policy was also applied by ${names}. If a second file is meant to add rules, do not hand the policy over, because the next sync would remove those rules`,
  ];
}

/**
 * Returns the policy with the spec fields of other field managers passed to the tool that applies the policy's file,
 * such as Argo CD. For a client-side apply, the fields are added to the last-applied-configuration annotation instead.
 * Once the result is saved, the next apply removes the fields that the file lacks, unless the tool is Terraform. The
 * result is undefined if the tool applies server-side and no other field manager owns a spec field.
 */
export function withHandedOverFields(policy: Stored): KubeObject | undefined {
  if (findApplier(policy) !== undefined) return withPassedFields(policy, listOtherOwners(policy));
  const fields = new Set(findUnrecorded(policy).flatMap(({ path }) => path[0] ?? []));
  return withLastApplied(
    policy,
    Array.from(fields, (field) => ['spec', field]),
  );
}

/**
 * Returns the spec fields that a client-side `kubectl apply` would never remove, because another client wrote them and
 * they are not in the last applied file. The items of a list that the file has do not count, because such an apply
 * replaces the whole list.
 */
function findUnrecorded(policy: Stored): OwnedField[] {
  const file = readAppliedFile(policy);
  if (file === undefined) return [];
  const fields = listOwnedFields(policy, listOtherOwners(policy).map(specFieldsOf));
  return fields.filter(({ path }) => valueAt(file, ['spec', ...path]) === undefined);
}

/**
 * Converts sets of fields from a policy's `managedFields` to a flat list of spec fields. A field that has its default
 * value is left out, because it makes no difference whether the policy's file contains that field.
 */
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
          // The API server escapes characters such as `&` in the key, so the item is parsed and written again.
          text: `${JSON.stringify(tryParseJson(key.slice(2)))} in ${path.join('.')}`,
        });
    }
  };
  for (const set of sets) visit(set, [], []);
  return [...found.values()];
}
