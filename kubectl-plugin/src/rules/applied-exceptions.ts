// Shows how applying a policy file would change the policy's temporary exceptions. These exceptions are stored in a
// label and an annotation. If the file has neither, they stay as they are, unless the previously applied file had the
// label and the annotation.
import {
  describeTemporary,
  findTemporaryChanges,
} from '@runtime-enforcer/api/policy/changes/temporary-changes';
import { TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { readStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { isAppliedField } from '../cluster/applied-fields.ts';

/**
 * Returns one line for each temporary exception that would change if a file were applied to the `stored` policy. `+`
 * marks an exception that is added or extended, and `-` one that is removed or shortened. The lines can contain control
 * characters, so the caller must escape those before printing.
 * @param written the temporary exceptions in the file, or undefined if the file has no label or annotation for them
 */
export function diffTemporaryExceptions(
  stored: KubeObject | undefined,
  written: readonly PolicyException[] | undefined,
  namespace: string | undefined,
): string[] {
  const wasApplied =
    stored !== undefined && isAppliedField(stored, ['metadata', 'labels', TEMPORARY_EXCEPTIONS_KEY]);
  if (written === undefined && !wasApplied) return [];
  const before = stored === undefined ? [] : readStoredExceptions(stored.metadata).exceptions;
  return findTemporaryChanges(before, written ?? [], clusterNowMs()).map(({ kind, exception }) => {
    const sign = kind === 'adds' || kind === 'extends' ? '+' : '-';
    return `${sign} ${kind} ${describeTemporary(exception, namespace)}`;
  });
}
