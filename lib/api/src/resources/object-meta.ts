import { DEFAULT_NAMESPACE } from './api-names.ts';
import { dnsLabel, objectName } from '../schema/kubernetes-name.ts';
import {
  flag,
  isObject,
  list,
  mapOf,
  mapped,
  object,
  text,
  wholeNumber,
  type Check,
  type ValueOf,
} from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';

/** The fields of Kubernetes' ObjectMeta that a parsed resource keeps. */
export interface ObjectMeta {
  readonly name: string;
  readonly namespace: string;
  readonly uid?: string;
  readonly resourceVersion?: string;
  readonly generation?: number;
  readonly creationTimestamp?: string;
  readonly deletionTimestamp?: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly annotations: ReadonlyMap<string, string>;
  readonly ownerReferences: readonly OwnerReference[];
}

/**
 * A Kubernetes owner reference. Only the kind and the name are required, because the admission webhook adds the rest to
 * a proposal's reference that lacks it.
 */
export type OwnerReference = ValueOf<typeof ownerReference>;

/** The API server's limit for all annotations of an object together. */
const MAX_VALUE_CHARACTERS = 262_144;
const MAX_ENTRIES = 1000;

const short = text({ max: 253 });
const textMap = mapOf(text({ max: 317 }), text({ max: MAX_VALUE_CHARACTERS }), { max: MAX_ENTRIES });
/** Accepts any value and drops it. Code that needs such a field reads it from the unparsed object. */
const ignored: Check<never> = () => null;

const ownerReference = object(
  { kind: short, name: short },
  { apiVersion: short, uid: short, controller: flag, blockOwnerDeletion: flag },
);

/** Creates the validator for an object's `metadata`. `maxName` is the longest allowed name, in characters. */
export function objectMeta(maxName?: number): Check<ObjectMeta> {
  const check = object(
    { name: objectName(maxName) },
    {
      namespace: dnsLabel,
      uid: short,
      resourceVersion: short,
      generation: wholeNumber({ min: 0 }),
      creationTimestamp: timestamp,
      deletionTimestamp: timestamp,
      labels: textMap,
      annotations: textMap,
      ownerReferences: list(ownerReference, { max: MAX_ENTRIES }),
      generateName: ignored,
      deletionGracePeriodSeconds: ignored,
      finalizers: ignored,
      managedFields: ignored,
      selfLink: ignored,
    },
  );
  const withoutUnset: typeof check = (input, at, findings) =>
    check(isObject(input) ? Object.fromEntries(Object.entries(input).filter(isSet)) : input, at, findings);
  return mapped(withoutUnset, (meta) => ({
    ...meta,
    namespace: meta.namespace ?? DEFAULT_NAMESPACE,
    labels: meta.labels ?? new Map<string, string>(),
    annotations: meta.annotations ?? new Map<string, string>(),
    ownerReferences: meta.ownerReferences ?? [],
  }));
}

/**
 * Whether a metadata field has a real value. Templates leave `labels:` or `namespace: ""` behind, and tools print
 * `creationTimestamp: null`, so such fields are treated as absent.
 */
function isSet([field, value]: readonly [string, unknown]): boolean {
  return value !== null && (field !== 'namespace' || value !== '');
}
