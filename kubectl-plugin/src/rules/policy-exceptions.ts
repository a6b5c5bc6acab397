import { isDeepStrictEqual } from 'node:util';
import { readClusterPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { addException } from '@runtime-enforcer/api/policy/exception-edits';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import { EXCEPTION_KINDS, type PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError, validValue } from '../base/plugin-error.ts';
import { clusterPolicyOf, policyOf, withSpec } from '../cluster/objects.ts';
import { parseWorkload } from '../cluster/workloads.ts';
import type { NarrowScope, RuleChange } from './rule-edits.ts';

/** The names of other workloads change with each run. */
const LASTING_KINDS = EXCEPTION_KINDS.filter((kind) => kind !== 'Job' && kind !== 'Pod');

export type PlacedContainer = Pick<ViolationRecord, 'workloadKind' | 'workloadName' | 'image'>;

/** The narrowest scope that also covers the next pod: its workload, or else its image. Undefined if neither is known. */
export function narrowestScope({
  workloadKind,
  workloadName: name,
  image = '',
}: PlacedContainer): NarrowScope | undefined {
  const kind = LASTING_KINDS.find((each) => each === workloadKind);
  if (kind !== undefined && name) return { workload: { kind, name } };
  // An image without a name is reported by its ID.
  return /^(?:(?:sha256:)?[0-9a-f]{64})?$/.test(image) ? undefined : { image: repositoryOf(image) };
}

/** @throws UsageError */
export function parseExceptedWorkload(operand: string): NonNullable<PolicyException['workload']> {
  const { resource, name } = parseWorkload(operand);
  const kind = EXCEPTION_KINDS.find((each) => each === resource.kind);
  if (kind === undefined)
    throw new UsageError(`an exception cannot name a ${resource.kind}; name its image instead`);
  return { kind, name };
}

/** The exceptions that make these changes. `common` has what they all share. */
export function toExceptions(changes: readonly RuleChange[], common: PolicyException): PolicyException[] {
  const groups = Map.groupBy(changes, ({ container, scope }) => JSON.stringify([container, scope]));
  return Array.from(groups.values()).flatMap((group) =>
    group.slice(0, 1).map(({ container, scope }) => ({
      ...common,
      ...scope,
      ...(container !== OTHER_CONTAINERS && { container }),
      executables: group.map(({ settings }) => settings).reduce((all, each) => joinSettings(all, each)),
    })),
  );
}

type Edit = (exceptions: readonly PolicyException[]) => readonly PolicyException[];

/** Adds each exception that no other one has already. */
export function adding(added: readonly PolicyException[]): Edit {
  const has = (one: PolicyException, other: PolicyException) =>
    isDeepStrictEqual(addException([one], other, 0), [one]);
  return (exceptions) =>
    added.reduce(
      (all, each) => (all.some((one) => has(one, each)) ? all : addException(all, each, Date.now())),
      exceptions,
    );
}

/** Edits the exceptions of a WorkloadPolicy, which have no namespace. Throws a PluginError beyond a limit. */
export function editExceptions(object: KubeObject, edit: Edit): KubeObject {
  const { metadata, spec } = policyOf(object);
  const { namespace } = metadata;
  const exceptions = edit((spec.exceptions ?? []).map((each) => ({ ...each, namespace }))).map(
    ({ namespace: _own, ...each }) => each,
  );
  // An unused field is removed, because earlier agents reject it.
  const edited = withSpec(object, { exceptions: exceptions.length > 0 ? exceptions : undefined });
  validValue(parseWorkloadPolicy({ ...edited, status: undefined }), toError('WorkloadPolicy', object));
  return edited;
}

/** Edits the exceptions of a cluster policy, or those of its trial. Throws a PluginError beyond a limit. */
export function editClusterExceptions(
  object: KubeObject,
  part: 'enforced' | 'trial',
  edit: Edit,
): KubeObject {
  const { exceptions, trial } = clusterPolicyOf(object).spec;
  const invalid = toError('ClusterWorkloadPolicy', object);
  if (part === 'trial' && trial === undefined) throw invalid('its trial has ended');
  const edited = withSpec(
    object,
    part === 'trial'
      ? { trial: { ...trial, exceptions: edit(trial?.exceptions ?? []) } }
      : { exceptions: edit(exceptions) },
  );
  validValue(readClusterPolicy({ ...edited, status: undefined }), invalid);
  return edited;
}

function toError(kind: string, { metadata }: KubeObject) {
  return (problems: string) => new PluginError(`${kind} ${quote(metadata.name)}: ${problems}`);
}
