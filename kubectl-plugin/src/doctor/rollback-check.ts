import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { labelsOf, recordOf } from '../base/kube-types.ts';
import { UsageError } from '../base/plugin-error.ts';
import {
  anyPolicyOf,
  CLUSTER_POLICIES,
  ignoreMissingKind,
  listObjects,
  POLICIES,
  PROPOSALS,
} from '../cluster/objects.ts';
import type { Finding } from './facts.ts';
import { FIELD_VERSIONS } from './gen/field-versions.ts';

/**
 * A field of our CRDs, or one value of a field, that was added in the release `since`.
 * The path `spec` means that the whole CRD is new.
 */
export interface NewField {
  readonly kind: string;
  readonly plural: string;
  /** The path of the field, with `*` for each key of a map and `[]` for each item of a list. */
  readonly path: string;
  readonly value?: string;
  readonly default?: unknown;
  readonly since: string;
}

/** Returns the fields that were added after a release. Throws a UsageError if there is no rollback to that version. */
export function fieldsAfter(version: string): readonly NewField[] {
  const { versions } = FIELD_VERSIONS;
  const fields: readonly NewField[] = FIELD_VERSIONS.fields;
  const index = versions.indexOf(version.replace(/^v/, ''));
  if (index < 0)
    throw new UsageError(
      `cannot check a rollback to version ${quote(version)}, expected one of ${versions.join(', ')}. A rollback to a release before ${versions[0]} is not supported`,
    );
  return fields.filter(({ since }) => versions.indexOf(since) > index);
}

/**
 * Implements `doctor --rollback-to VERSION`. Reports the policies and proposals that use one of `fields`, because the
 * CRDs of that version would drop the field, and the policies that cannot be read and therefore cannot be checked.
 */
export async function checkRollback(client: ApiClient, fields: readonly NewField[]): Promise<Finding[]> {
  const lists = [POLICIES, PROPOSALS, CLUSTER_POLICIES].map(async (resource) => {
    const objects = await listObjects(client, resource, undefined).catch(ignoreMissingKind);
    return objects.map((object) => ({ ...object, kind: resource.kind }));
  });
  const objects = (await Promise.all(lists)).flat();
  // The copies of cluster policies are skipped, because repairing the cluster policy repairs its copies too.
  const own = objects.filter((object) => !labelsOf(object).has(CLUSTER_POLICY_LABEL));
  const findings = own.flatMap((object) => {
    const ofKind = fields.filter(({ kind }) => kind === object.kind);
    return [findUnreadable(object), findNewFields(object, ofKind)];
  });
  return findings.filter((finding) => finding !== undefined);
}

/** Reports a policy or a cluster policy that this release cannot parse. Proposals are not checked. */
function findUnreadable(object: KubeObject): Finding | undefined {
  const { kind = '' } = object;
  if (kind === PROPOSALS.kind) return undefined;
  const { unreadable } = anyPolicyOf(object);
  if (unreadable === undefined) return undefined;
  return {
    check: 'rollback',
    severity: 'error',
    subject: `${kind} ${objectKey(object)}`,
    message: unreadable.cause,
    repair: kubectl`edit ${kubectlTarget(kind, object)}`,
  };
}

/** Reports an object that uses any of `fields`, which must all belong to the object's kind. */
export function findNewFields(object: KubeObject, fields: readonly NewField[]): Finding | undefined {
  const used = fields.flatMap((field) =>
    valuesBelow(object, field.path.replaceAll('[]', '.*').split('.'), [])
      // A field with its default value does not count. The API server writes the default into every object, and the
      // default means the behaviour of the older release.
      .filter(({ value }) =>
        field.value === undefined ? value !== field.default : [value].flat().includes(field.value),
      )
      .map(({ path }) => ({ ...field, path })),
  );
  const [first] = used;
  if (first === undefined) return undefined;
  const target = kubectlTarget(first.kind, object);
  const base = {
    check: 'rollback',
    severity: 'error',
    subject: `${first.kind} ${objectKey(object)}`,
  } as const;
  if (first.path === 'spec')
    return {
      ...base,
      message: `This kind of object needs ${first.since} or later. Delete the object before the rollback:`,
      repair: kubectl`delete ${target}`,
    };
  const message = [...Map.groupBy(used, ({ since }) => since)]
    .map(([since, group]) => `The object needs ${since} for ${group.map(describeField).join(', ')}.`)
    .join(' ');
  return {
    ...base,
    message: `${message} Remove these settings before the rollback:`,
    repair: kubectl`edit ${target}`,
  };
}

function describeField({ path, value }: NewField): string {
  return value === undefined ? path : `${path}: ${value}`;
}

interface PlacedValue {
  /** The concrete path of the value, with the object's own keys and indexes in place of `*` and `[]`. */
  readonly path: string;
  readonly value: unknown;
}

/** Finds the values at a path of steps, in which `*` stands for every key or index. */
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
function kubectlTarget(kind: string, { metadata: { name, namespace } }: KubeObject): string[] {
  return [kind.toLowerCase(), name, ...(namespace === undefined ? [] : ['-n', namespace])];
}
