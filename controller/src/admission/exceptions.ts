import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '@runtime-enforcer/api/base/steps';
import {
  CLUSTER_WORKLOAD_POLICY_KIND,
  PLUGIN_MANAGER,
  TEMPORARY_EXCEPTIONS_MANAGER,
  WORKLOAD_POLICY_PROPOSAL_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import {
  clusterExceptions,
  policyExceptions,
  type PolicyException,
} from '@runtime-enforcer/api/resources/policy-exception';
import { readStoredInSteps, storedExceptionsOf } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { isObject, parseInSteps } from '@runtime-enforcer/api/schema/validators';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { type AdmissionRequest, type Admit, ALLOWED, refused } from './admission-review.ts';
import { findUnmatchableWorkloads } from '@runtime-enforcer/api/policy/changes/exception-warnings';
import {
  describeTemporary,
  DOES_NOT_BELONG_IN_FILES,
  findTemporaryChanges,
} from '@runtime-enforcer/api/policy/changes/temporary-changes';

/**
 * The maximum number of warnings about changed temporary exceptions. An answer can carry only a few warnings, so this
 * limit leaves room for warnings about the rules.
 */
const SHOWN_CHANGES = 5;

/**
 * Creates the webhook that checks the exceptions of a policy. It refuses a write that changes the temporary exceptions
 * and leaves them invalid, unless their label is missing. It warns if applying a file changes temporary exceptions, and
 * if a new exception can match no workload.
 * @param reviewSpec checks the rules. It is skipped if only the temporary exceptions change, so that switching to
 * monitor mode for a while causes no warning about the rules.
 */
export function createExceptionAdmission(reviewSpec: Admit): Admit {
  return async (request, signal) => {
    const { kind, object, oldObject } = request;
    if (object === undefined || kind === WORKLOAD_POLICY_PROPOSAL_KIND)
      return await reviewSpec(request, signal);
    const stored = storedExceptionsOf(object.metadata);
    const isChanged = !isDeepStrictEqual(stored, oldObject && storedExceptionsOf(oldObject.metadata));
    const { problem } = await runInSlices(readStoredInSteps(object.metadata));
    // A write with invalid temporary exceptions is rejected, unless they are switched off anyway. They are stored in an
    // annotation, which takes effect only together with a label that holds its digest. An empty `digest` means that
    // this label is missing.
    if (isChanged && problem !== undefined && stored?.digest !== '') return refused(422, problem);
    const isOnlyTemporary = isChanged && isDeepStrictEqual(object['spec'], oldObject?.['spec']);
    const verdict = isOnlyTemporary ? ALLOWED : await reviewSpec(request, signal);
    if (!verdict.allowed) return verdict;
    const warnings = isChanged ? await runInSlices(describeTemporaryChanges(request)) : [];
    const unmatchable = findUnmatchableWorkloads(await runInSlices(exceptionsOf(object)));
    if (unmatchable.size > 0)
      warnings.push(
        ...unmatchable.difference(findUnmatchableWorkloads(await runInSlices(exceptionsOf(oldObject)))),
      );
    return warnings.length === 0
      ? verdict
      : { ...verdict, warnings: [...warnings, ...(verdict.warnings ?? [])] };
  };
}

/**
 * Returns warnings about the temporary exceptions that a write adds, changes or removes. Such a change can be an
 * accident, for example when a user applies a file that was exported while a temporary exception existed. The plugin's
 * writes get no warning, because the plugin describes its changes itself.
 */
function* describeTemporaryChanges({
  object,
  oldObject,
  namespace,
  fieldManager,
}: AdmissionRequest): Steps<string[]> {
  if (fieldManager === TEMPORARY_EXCEPTIONS_MANAGER || fieldManager === PLUGIN_MANAGER) return [];
  const changes = findTemporaryChanges(yield* temporaryOf(oldObject), yield* temporaryOf(object), Date.now());
  const warnings = changes
    .slice(0, SHOWN_CHANGES)
    .map(({ kind, exception }) => `this write ${kind} ${describeTemporary(exception, namespace)}`);
  if (changes.length > SHOWN_CHANGES)
    warnings.push(
      `this write affects ${changes.length} temporary exceptions, of which only ${SHOWN_CHANGES} are shown`,
    );
  if (changes.length > 0 && object !== undefined && storedExceptionsOf(object.metadata) !== undefined)
    warnings.push(DOES_NOT_BELONG_IN_FILES);
  return warnings;
}

/**
 * Returns the exceptions of a policy or a cluster policy: those in its spec and its trial, and the temporary ones. If
 * one of these three lists has an invalid entry, that whole list is left out.
 */
export function* exceptionsOf(policy: KubeObject | undefined): Steps<readonly PolicyException[]> {
  if (policy === undefined) return [];
  const { spec, kind } = policy;
  const check = kind === CLUSTER_WORKLOAD_POLICY_KIND ? clusterExceptions : policyExceptions;
  const lasting: PolicyException[] = [];
  for (const holder of [spec, isObject(spec) ? spec['trial'] : undefined]) {
    const parsed = yield* parseInSteps(check, (isObject(holder) ? holder['exceptions'] : undefined) ?? []);
    if (parsed.ok) lasting.push(...parsed.value);
  }
  return [...lasting, ...(yield* temporaryOf(policy))];
}

function* temporaryOf(policy: KubeObject | undefined): Steps<readonly PolicyException[]> {
  return policy === undefined ? [] : (yield* readStoredInSteps(policy.metadata)).exceptions;
}
