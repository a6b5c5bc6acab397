// What applying a file does to the openings and temporary exceptions of a policy. A file that lacks their label and
// annotation leaves them alone, unless the file that was applied before had them.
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
 * Lines of a diff: `+` for what lowers protection, `-` for what ends earlier. Not escaped.
 * @param written the temporary exceptions of the file; undefined if it has neither the label nor the annotation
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
