import { CLUSTER_POLICY_LABEL, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import {
  VIOLATION_REASONS,
  type ViolationReason,
  violationVariant,
} from '@runtime-enforcer/api/resources/violation';
import { readStoredStatus } from '@runtime-enforcer/api/status/stored-status';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import {
  readStoredExceptions,
  storedExceptionsOf,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { labelsOf, listOf, uncheckedPolicy } from '../base/kube-types.ts';
import { UsageError } from '../base/plugin-error.ts';
import { counted, shortList } from '../output/named.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOrOutlineOf,
  listObjects,
  POLICIES,
  policyOrOutlineOf,
  PROPOSALS,
} from '../cluster/objects.ts';
import type { Finding } from './facts.ts';
import { isOfException, kubectlTarget, valuesAt } from './field-paths.ts';
import { ignoreMissingKind } from './gather-facts.ts';
import { FIELD_VERSIONS } from './gen/field-versions.ts';
import { findRefusedEntries, pruneCommand } from './rollback-entries.ts';
import { findDeniedFiles } from './rollback-files.ts';
import { kubectlPrefix } from '../base/programs.ts';

/**
 * A field of our CRDs, or one value of a field, that the first release did not have. It was added in the release
 * `since`. The path `spec` means that the whole CRD is new.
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

/** Returns the fields that were added after a release. Throws a UsageError for an unknown version. */
export function fieldsAfter(version: string): readonly NewField[] {
  const { versions, fields } = FIELD_VERSIONS;
  const index = versions.indexOf(version.replace(/^v/, ''));
  if (index < 0)
    throw new UsageError(`unknown version ${quote(version)}, expected one of ${versions.join(', ')}`);
  return fields.filter(({ since }) => versions.indexOf(since) > index);
}

/**
 * Implements `doctor --rollback-to VERSION`, which reports what a rollback to that version would break:
 * - policies and proposals with a field or a shell command that the older version does not accept
 * - temporary exceptions that the older version would ignore
 * - violations that the older controller would delete
 * - files that are allowed now, but that the older version would deny
 */
export async function checkRollback(
  client: ApiClient,
  version: string,
  fields: readonly NewField[],
): Promise<Finding[]> {
  const lists = [POLICIES, PROPOSALS, CLUSTER_POLICIES].map(async (resource) => {
    const objects = await listObjects(client, resource, undefined).catch(ignoreMissingKind);
    return objects.map((object) => ({ ...object, kind: resource.kind }));
  });
  const objects = (await Promise.all(lists)).flat();
  // The copies of cluster policies are skipped, because repairing the cluster policy repairs its copies too.
  const own = objects.filter((object) => !labelsOf(object).has(CLUSTER_POLICY_LABEL));
  const otherFields = fields.filter((field) => !isOfException(field));
  const findings = [findChangingExceptions(own, version, fields)];
  for (const object of own) {
    const ofKind = otherFields.filter(({ kind }) => kind === object.kind);
    findings.push(
      findUnreadable(object),
      findNewFields(object, ofKind),
      findTemporaryInitFiles(object, version),
      ...findRefusedEntries(object, version),
    );
  }
  for (const policy of objects.filter(({ kind }) => kind === WORKLOAD_POLICY_KIND))
    findings.push(findStatusLoss(policy, version));
  findings.push(...(await findDeniedFiles(client, version, objects)));
  return findings.filter((finding) => finding !== undefined);
}

/** Reports a policy or a cluster policy that this release cannot parse. Proposals are not checked. */
export function findUnreadable(object: KubeObject): Finding | undefined {
  const { kind = '' } = object;
  if (kind === PROPOSALS.kind) return undefined;
  const { unreadable } =
    kind === POLICIES.kind ? policyOrOutlineOf(object) : clusterPolicyOrOutlineOf(object);
  if (unreadable === undefined) return undefined;
  return {
    check: 'rollback',
    severity: 'error',
    subject: `${kind} ${objectKey(object)}`,
    message: unreadable.cause,
    repair: `${kubectlPrefix()} edit ${kubectlTarget(kind, object)}`,
  };
}

const TEMPORARY_SINCE = '0.4.0';

/**
 * Returns whether the release `version` is too old to support temporary exceptions. Such a release ignores the
 * annotation that stores them, so a rollback to it ends all temporary exceptions.
 */
export function lacksTemporaryExceptions(version: string): boolean {
  const { versions } = FIELD_VERSIONS;
  return versions.indexOf(version.replace(/^v/, '')) < versions.indexOf(TEMPORARY_SINCE);
}

export function lacksInitFiles(version: string): boolean {
  return fieldsAfter(version).some(({ path }) => path.endsWith('.initFiles'));
}

/**
 * Reports a policy with a temporary exception that sets `initFiles`, if the release `version` supports temporary
 * exceptions but does not know that field. After a rollback, that release would reject all temporary exceptions of the
 * policy. The API server cannot drop the unknown field, because temporary exceptions are stored in an annotation.
 */
function findTemporaryInitFiles(policy: KubeObject, version: string): Finding | undefined {
  if (lacksTemporaryExceptions(version) || !lacksInitFiles(version)) return undefined;
  const { exceptions } = readStoredExceptions(policy.metadata);
  if (exceptions.every(({ executables }) => executables?.initFiles === undefined)) return undefined;
  return {
    check: 'rollback',
    severity: 'error',
    subject: `${policy.kind ?? ''} ${objectKey(policy)}`,
    message: `Version ${version} refuses the setting initFiles in a temporary exception. That version would then ignore all temporary exceptions of the policy, including temporary monitor mode.`,
    repair: pruneCommand(version),
  };
}

/** Returns the indexes of the exceptions in `spec.exceptions` that use one of the given fields. */
export function findNewExceptions(policy: KubeObject, fields: readonly NewField[]): ReadonlySet<number> {
  const ofKind = fields.filter((field) => field.kind === policy.kind && isOfException(field));
  const entries = listOf(uncheckedPolicy(policy).spec?.exceptions);
  const isNew = (entry: unknown) =>
    findNewFields({ ...policy, spec: { exceptions: [entry] } }, ofKind) !== undefined;
  return new Set(entries.flatMap((entry, index) => (isNew(entry) ? [index] : [])));
}

/**
 * Reports the policies with exceptions that would lose a field, or would end, in a rollback to `version`. One report
 * names all those policies, because a single command repairs them all.
 */
function findChangingExceptions(
  policies: readonly KubeObject[],
  version: string,
  fields: readonly NewField[],
): Finding | undefined {
  const titleOf = (policy: KubeObject) => `${policy.kind ?? ''} ${objectKey(policy)}`;
  const changing = policies.filter((each) => findNewExceptions(each, fields).size > 0);
  const ending = policies.filter(
    (each) => lacksTemporaryExceptions(version) && storedExceptionsOf(each.metadata),
  );
  const effects: string[] = [];
  if (changing.length > 0) {
    const titles = shortList(changing.map(titleOf));
    effects.push(
      `Version ${version} does not know all fields of the exceptions of ${titles}. An exception that loses a field in the rollback can apply to more containers than you intended.`,
    );
  }
  if (ending.length > 0)
    effects.push(
      `Version ${version} ignores the temporary exceptions of ${shortList(ending.map(titleOf))}, so those exceptions end with the rollback.`,
    );
  if (effects.length === 0) return undefined;
  return {
    check: 'rollback',
    severity: changing.length > 0 ? 'error' : 'warning',
    subject: 'Exceptions',
    message: effects.join(' '),
    repair: pruneCommand(version),
  };
}

/**
 * Describes, for each early release, which violations its controller can keep in a policy's status. The controller
 * knows the reasons in `VIOLATION_REASONS` up to `lastReason`. If `hasCallers` is false, it cannot tell apart two
 * violations that differ only in their caller.
 */
const OLDER_CONTROLLERS: ReadonlyMap<string, { lastReason: ViolationReason; hasCallers: boolean }> = new Map([
  ['0.1.0', { lastReason: 'NoPolicy', hasCallers: false }],
  ['0.1.0+2', { lastReason: 'Changed', hasCallers: false }],
  ['0.2.0', { lastReason: 'Command', hasCallers: true }],
]);

/**
 * Reports the violations that a rollback would delete from a policy's status. That can happen in two ways. If one
 * violation has a reason that the older controller does not know, the controller deletes all violations. And if the
 * controller cannot tell several violations apart, it keeps only one of them. The report also warns if the older
 * controller cannot read `mergedFromPacked`, and would therefore count violations again.
 */
export function findStatusLoss(policy: KubeObject, version: string): Finding | undefined {
  const controller = OLDER_CONTROLLERS.get(version.replace(/^v/, ''));
  if (controller === undefined) return undefined;
  const { status } = readStoredStatus(policy['status']);
  const { violations, acknowledgedViolations, violationCount } = status;
  const known = VIOLATION_REASONS.slice(0, VIOLATION_REASONS.indexOf(controller.lastReason) + 1);
  const unknown = [...violations, ...acknowledgedViolations.map(({ violation }) => violation)].find(
    ({ reason }) => reason !== undefined && !known.includes(reason),
  );
  const { name, namespace = '' } = policy.metadata;
  const base = {
    check: 'rollback',
    severity: 'warning',
    subject: `${WORKLOAD_POLICY_KIND} ${objectKey(policy)}`,
    repair: `${kubectlPrefix()} get workloadpolicy ${name} -n ${namespace} -o yaml > ${namespace}.${name}.yaml`,
  } as const;
  if (unknown !== undefined) {
    const lost = `${counted(violationCount, 'occurrence')} and ${counted(acknowledgedViolations.length, 'acknowledgement')}`;
    const message = `The controller of ${version} does not know the reason ${unknown.reason}, and deletes all violations of this policy: ${lost}. Save the violations before the rollback:`;
    return { ...base, message };
  }
  const groups = Map.groupBy(violations, (record) => {
    const { podName, containerName, executablePath, action } = record;
    const variant = controller.hasCallers ? violationVariant(record) : [];
    return JSON.stringify([podName, containerName, executablePath, action, variant]);
  });
  const ids = [...groups.values()].flatMap((records) => records.slice(0, -1).map(({ id }) => id));
  const losses = [
    ids.length > 0 &&
      `keeps one record for each executable, and deletes those with the IDs ${ids.join(', ')}; the total count stays`,
    status.mergedFromPacked !== undefined &&
      'cannot read which violations of more than 200 nodes are already stored, and counts the violations of running containers again',
  ].filter((loss) => loss !== false);
  if (losses.length === 0) return undefined;
  return {
    ...base,
    message: `The controller of ${version} ${losses.join('. That controller also ')}. Save the violations before the rollback:`,
  };
}

/** Reports an object that uses any of `fields`, which must all belong to the object's kind. */
export function findNewFields(object: KubeObject, fields: readonly NewField[]): Finding | undefined {
  const used = fields.flatMap((field) =>
    valuesAt(object, field.path)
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
      repair: `${kubectlPrefix()} delete ${target}`,
    };
  const message = [...Map.groupBy(used, ({ since }) => since)]
    .map(([since, group]) => `The object needs ${since} for ${group.map(describeField).join(', ')}.`)
    .join(' ');
  return {
    ...base,
    message: `${message} Remove these settings before the rollback:`,
    repair: `${kubectlPrefix()} edit ${target}`,
  };
}

function describeField({ path, value }: NewField): string {
  return value === undefined ? path : `${path}: ${value}`;
}
