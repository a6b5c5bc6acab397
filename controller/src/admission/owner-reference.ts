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
 * Completes the owner reference of a new proposal, so that it is garbage-collected with its workload. A proposal
 * from a backup has no reference, or the uid of a previous workload. It is completed by name, if the user may create
 * policies. An agent must name an existing workload.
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
      // With a stale reference, the garbage collector would delete the proposal.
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
    // OpenShift refuses `blockOwnerDeletion` from a user who may not update the owner's finalizers, so it is not added.
    const complete = { ...given, apiVersion, kind, name, uid, controller: true };
    return {
      allowed: true,
      patch: isSame(given ?? {}, complete) ? [] : [{ op: 'add', path: REFERENCES, value: [complete] }],
      ...nameWarning(object, type, name),
    };
  };
}

/** A field of a reference may be left out or empty. */
function contradicts(given: unknown, actual: string | undefined): boolean {
  return given !== undefined && given !== '' && given !== actual;
}

interface ClaimedOwner {
  readonly type: WorkloadType;
  readonly name: string;
  /** Absent if the owner is derived from the proposal's name. */
  readonly given?: Readonly<Record<string, unknown>>;
}

/** Returns the only owner reference, or the reason why it is invalid. */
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

/** Automatic binding and learning find the policy of a workload by this name. */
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
