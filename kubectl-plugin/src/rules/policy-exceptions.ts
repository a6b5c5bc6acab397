import { isDeepStrictEqual } from 'node:util';
import { findTemporaryProblem, readClusterPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { addException } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { MAX_EXCEPTIONS, type PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { exceptionKey } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  isTemporary,
  lastingExceptions,
  MAX_TEMPORARY_BYTES,
  toStoredClusterExceptions,
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { plugin } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { PluginError, validValue } from '../base/plugin-error.ts';
import {
  anyPolicyOf,
  type Change,
  clusterPolicyOf,
  policyOf,
  UNREADABLE_REMEDY,
  withSpec,
} from '../cluster/objects.ts';
import type { RuleChange } from './rule-edits.ts';
import { groupsOf } from '../base/groups.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';

/** Returns the advice for a policy that has too many exceptions. `namespace` is undefined for a cluster policy. */
export function adviseOnRoom(namespace: string | undefined): string {
  const remedy =
    namespace === undefined
      ? 'Split the namespaces among several cluster policies, with the options --name and --selector of "protect cluster"'
      : 'Withdraw exceptions that are no longer needed, or replace the exceptions of several workloads with one exception for their image (--image)';
  return `the limit counts both the exceptions that allow programs and those that keep a workload in monitor mode. ${remedy}`;
}

/** Returns the name of a workload as commands take it, such as `deployment/web`. */
export function workloadOperand({ kind, name }: WorkloadReference): string {
  return `${kind.toLowerCase()}/${name}`;
}

/**
 * Turns changes of a policy's rules into exceptions. Changes for the same container of the same workload or image share
 * one exception. Every exception also gets the fields of `common`, such as a reason.
 */
export function toExceptions(changes: readonly RuleChange[], common: PolicyException): PolicyException[] {
  return groupsOf(changes, ({ container, scope }) => JSON.stringify([container, scope])).map(
    ([first, ...others]) => {
      const exception: Writable<PolicyException> = { ...common, ...first.scope };
      if (first.container !== OTHER_CONTAINERS) exception.container = first.container;
      exception.executables = joinSettings(first.settings, ...others.map(({ settings }) => settings));
      return exception;
    },
  );
}

export type ExceptionEdit = (exceptions: readonly PolicyException[]) => readonly PolicyException[];

/** Returns a function that adds the exceptions `added` to a policy's list of exceptions. */
export function adding(added: readonly PolicyException[], nowMs = clusterNowMs()): ExceptionEdit {
  return (exceptions) => added.reduce((all, each) => addException(all, each, nowMs), exceptions);
}

/** Returns the exceptions of a WorkloadPolicy, each with its `namespace` set to that of the policy. */
export function namespacedExceptions({ metadata, spec }: WorkloadPolicy): PolicyException[] {
  return (spec.exceptions ?? []).map((each) => ({ namespace: metadata.namespace, ...each }));
}

/**
 * Returns a WorkloadPolicy with its exceptions edited, or `object` itself if nothing changes.
 * @throws PluginError if the result is invalid or exceeds a limit
 */
export function editExceptions(object: KubeObject, edit: ExceptionEdit): KubeObject {
  const policy = policyOf(object);
  const after = edit(namespacedExceptions(policy)).map(({ namespace: _own, ...each }) => each);
  const edited = withExceptionsStored(object, policy.spec.exceptions ?? [], after);
  const invalid = toError('WorkloadPolicy', object);
  const { exceptionProblem } = validValue(parseWorkloadPolicy({ ...edited, status: undefined }), invalid);
  if (exceptionProblem !== undefined && exceptionProblem !== policy.exceptionProblem)
    throw invalid(exceptionProblem);
  return edited;
}

/** Edits the exceptions of a cluster policy or of its trial, as {@link editExceptions} does for a WorkloadPolicy. */
export function editClusterExceptions(
  object: KubeObject,
  part: 'enforced' | 'trial',
  edit: ExceptionEdit,
): KubeObject {
  const before = clusterPolicyOf(object);
  const { exceptions, trial } = before.spec;
  const invalid = toError('ClusterWorkloadPolicy', object);
  let edited = object;
  if (part === 'enforced') {
    edited = withExceptionsStored(object, exceptions, edit(exceptions));
  } else {
    if (trial === undefined)
      throw invalid('the trial of this policy has ended, so no exception of the trial can be changed');
    const { exceptions: previous = [], ...rules } = trial;
    const next = edit(previous);
    if (!isSameList(previous, next))
      edited = withSpec(object, { trial: next.length > 0 ? { ...rules, exceptions: next } : rules });
  }
  const after = validValue(readClusterPolicy({ ...edited, status: undefined }), invalid);
  const problem = findTemporaryProblem(after);
  if (problem !== undefined && problem !== findTemporaryProblem(before)) throw invalid(problem);
  return edited;
}

/**
 * Stores a policy's exceptions: the temporary ones in its metadata, and the others in its spec. The spec is changed
 * only if its exceptions differ, so that a temporary exception leaves it equal to the version in git.
 */
function withExceptionsStored(
  object: KubeObject,
  before: readonly PolicyException[],
  after: readonly PolicyException[],
): KubeObject {
  let edited = object;
  const lasting = lastingExceptions(after);
  if (lasting.length > MAX_EXCEPTIONS)
    throw new PluginError(
      `policy ${quote(object.metadata.name)} would have ${lasting.length} exceptions, but a policy can hold at most ${MAX_EXCEPTIONS}`,
      adviseOnRoom(object.metadata.namespace),
    );
  // Remove the field instead of writing an empty list, because older agents reject a policy that has the field.
  if (!isSameList(lastingExceptions(before), lasting))
    edited = withSpec(edited, { exceptions: lasting.length > 0 ? lasting : undefined });
  const temporary = after.filter(isTemporary);
  if (isSameList(before.filter(isTemporary), temporary)) return edited;
  const isOfCluster = object.metadata.namespace === undefined;
  const stored = isOfCluster ? toStoredClusterExceptions(temporary) : toStoredExceptions(temporary);
  if (temporary.length > MAX_EXCEPTIONS || Buffer.byteLength(stored?.text ?? '') > MAX_TEMPORARY_BYTES)
    throw new PluginError(
      `policy ${quote(object.metadata.name)} has no room for more temporary exceptions: the limits are ${MAX_EXCEPTIONS} entries and ${MAX_TEMPORARY_BYTES} bytes`,
      prose`end some temporary exceptions with --for 0, or switch a whole namespace to monitor mode instead of its single workloads. "unprotect --mode monitor" also works, because it adds no exception. To list the exceptions: ${plugin`policy exceptions -A`}`,
    );
  return { ...edited, metadata: withStoredExceptions(edited.metadata, stored) };
}

function isSameList(one: readonly PolicyException[], other: readonly PolicyException[]): boolean {
  return isDeepStrictEqual(one.map(exceptionKey), other.map(exceptionKey));
}

/**
 * Returns a function that edits the exceptions of a policy or a cluster policy. That function returns the edited
 * object, or undefined if no exception changes.
 */
export function toExceptionChange(edit: ExceptionEdit, part: 'enforced' | 'trial' = 'enforced'): Change {
  return (object) => {
    const isOfCluster = object.metadata.namespace === undefined;
    const edited = isOfCluster ? editClusterExceptions(object, part, edit) : editExceptions(object, edit);
    return edited === object ? undefined : edited;
  };
}

/**
 * Works like {@link toExceptionChange}, but also accepts a policy whose spec the plugin cannot parse. For such a
 * policy, `edit` gets only the temporary exceptions.
 */
export function toTemporaryChange(edit: ExceptionEdit): Change {
  return (object) => {
    const { namespace } = object.metadata;
    const { spec, unreadable, exceptionProblem } = anyPolicyOf(object);
    if (unreadable === undefined) return toExceptionChange(edit)(object);
    // Some temporary exceptions cannot be parsed either. Writing a new list would delete them, so refuse the change.
    if (exceptionProblem !== undefined) throw new PluginError(unreadable.cause, UNREADABLE_REMEDY);
    const { exceptions: before = [] } = spec;
    const after =
      namespace === undefined
        ? edit(before)
        : edit(before.map((each) => ({ namespace, ...each }))).map(({ namespace: _own, ...each }) => each);
    const edited = withExceptionsStored(object, before, after);
    return edited === object ? undefined : edited;
  };
}

function toError(kind: string, { metadata }: KubeObject) {
  return (problems: string) => new PluginError(`${kind} ${quote(metadata.name)}: ${problems}`);
}
