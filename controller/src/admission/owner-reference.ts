import { quote } from '@runtime-enforcer/api/schema/field-error';
import {
  BUILT_IN_TYPES,
  findWorkloadType,
  type WorkloadType,
} from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { mayCreatePolicies } from './access-review.ts';
import { type AdmissionVerdict, type Admit, ALLOWED, refused } from './admission-review.ts';

const FIELD = 'metadata.ownerReferences';
const REFERENCES = '/metadata/ownerReferences';
const ONE_OWNER = `${FIELD} must name exactly one owner, the workload that the proposal is for`;

/**
 * Creates the webhook that fills in the owner reference of a new proposal, so that Kubernetes deletes the proposal
 * together with its workload.
 * - A proposal from an agent must name a workload that exists.
 * - A proposal that is restored from a backup has no reference, or a reference with an outdated UID. Its workload is
 *   then found by name, provided that the user may create policies.
 */
export function createOwnerReferenceAdmission(client: ApiClient, types = BUILT_IN_TYPES): Admit {
  return async (request, signal) => {
    const { operation, object, namespace } = request;
    if (operation !== 'CREATE' || object === undefined) return ALLOWED;
    const claimed = claimedOwner(object, types);
    if (typeof claimed === 'string') return invalid(claimed);
    const { type, name, given } = claimed;
    const { kind } = type;
    const owner = await readObject(client, { path: objectPath({ resource: type, namespace, name }), signal });
    const hasOtherUid = contradicts(given?.['uid'], owner?.metadata.uid);
    const isRestored =
      (given === undefined || hasOtherUid) && (await mayCreatePolicies(client, request, signal));
    if (given === undefined && !isRestored) return invalid(ONE_OWNER);
    if (owner === undefined && isRestored) {
      // The proposal is being restored from a backup, but its workload does not exist. The owner reference is removed,
      // because the garbage collector would delete a proposal whose owner is missing.
      const warnings = [
        `${kind} ${quote(name)} does not exist, so the proposal has no owner. The workload becomes the owner when an agent learns from its pods again`,
      ];
      return { allowed: true, patch: [{ op: 'add', path: REFERENCES, value: [] }], warnings };
    }
    if (owner === undefined) {
      return refused(410, `the owner reference ${kind} ${namespace}/${name} is not found`);
    }
    const apiVersion = `${type.group}/${type.version}`;
    const { uid } = owner.metadata;
    const mismatch = (field: string) =>
      invalid(
        `the owner reference's ${field} is not that of ${kind} ${namespace}/${name}. Leave the field out, and the controller fills it in`,
      );
    if (hasOtherUid && !isRestored) return mismatch('uid');
    if (contradicts(given?.['apiVersion'], apiVersion)) return mismatch('apiVersion');
    // `blockOwnerDeletion` is not set, because OpenShift refuses it from a user who may not update the owner's
    // finalizers.
    const complete = { ...given, apiVersion, kind, name, uid, controller: true };
    return {
      allowed: true,
      patch: isSame(given ?? {}, complete) ? [] : [{ op: 'add', path: REFERENCES, value: [complete] }],
      ...nameWarning(object, type, name),
    };
  };
}

/** Returns whether a field of an owner reference is set to a wrong value. A missing or empty field is acceptable. */
function contradicts(given: unknown, actual: string | undefined): boolean {
  return given !== undefined && given !== '' && given !== actual;
}

interface ClaimedOwner {
  readonly type: WorkloadType;
  readonly name: string;
  /** The owner reference in the request. It is missing if the owner was derived from the proposal's name. */
  readonly given?: Readonly<Record<string, unknown>>;
}

/**
 * Returns the workload that a proposal's owner reference names, or an error message if the reference is invalid. If the
 * proposal has no owner reference, the workload is derived from its name: `deploy-web` gives the Deployment `web`. A
 * name without the prefix of a known kind gives an error message.
 */
function claimedOwner({ metadata }: KubeObject, types: readonly WorkloadType[]): ClaimedOwner | string {
  const references = metadata['ownerReferences'];
  const [given, ...others] = Array.isArray(references) ? (references as unknown[]) : [];
  if (given === undefined) {
    const type = types.find(({ prefix }) => metadata.name.startsWith(`${prefix}-`));
    return type === undefined ? ONE_OWNER : { type, name: metadata.name.slice(type.prefix.length + 1) };
  }
  if (!isJsonObject(given) || others.length > 0) return ONE_OWNER;
  const { kind, name } = given;
  if (typeof kind !== 'string' || kind === '') return `${FIELD}[0].kind is missing`;
  if (typeof name !== 'string' || name === '' || name === '.' || name === '..') {
    return `${FIELD}[0].name is missing`;
  }
  const apiVersion = typeof given['apiVersion'] === 'string' ? given['apiVersion'] : '';
  const type = findWorkloadType(types, { apiVersion, kind }) ?? types.find((each) => each.kind === kind);
  if (type === undefined) {
    const known = types.map((each) => each.kind).join(', ');
    return `${FIELD}[0].kind ${quote(kind)} is not supported; expected one of ${known}`;
  }
  return { type, name, given };
}

function isSame(given: Readonly<Record<string, unknown>>, complete: Readonly<Record<string, unknown>>) {
  const names = new Set([...Object.keys(given), ...Object.keys(complete)]);
  return [...names].every((name) => given[name] === complete[name]);
}

/**
 * Returns a warning if a proposal's name does not match its workload. For example, the proposal of the Deployment `web`
 * should be named `deploy-web`. The agents write learned programs only to the proposal with that name.
 */
function nameWarning(
  { metadata }: KubeObject,
  { kind, prefix }: WorkloadType,
  name: string,
): { warnings?: string[] } {
  const expected = `${prefix}-${name}`;
  if (metadata.name === expected) return {};
  return {
    warnings: [
      `the agents write what they learn for this ${kind} to the proposal ${expected}, so they will not update a proposal with another name`,
    ],
  };
}

function invalid(message: string): AdmissionVerdict {
  return refused(422, `failed to validate proposal: invalid proposal: ${message}`, { field: FIELD });
}
