import type { Acceptance } from '../resources/workload-policy.ts';
import { isObject } from '../schema/validators.ts';

/** The reason that the condition `Ready` has when the controller cannot parse the policy's spec. */
export const INVALID_POLICY = 'InvalidPolicy';

/**
 * Checks whether the controller has read the given generation of a policy and found it valid. Returns an `Acceptance`
 * if the policy's status shows that, and undefined otherwise. The function does not parse the whole status, because its
 * list of violations can be large.
 */
export function readAcceptance(status: unknown, generation: number | undefined): Acceptance | undefined {
  if (!isObject(status) || generation === undefined || status['observedGeneration'] !== generation)
    return undefined;
  const { conditions, observedTemporaryExceptions: digest } = status;
  const all: readonly unknown[] = Array.isArray(conditions) ? conditions : [];
  const ready = all.filter(isObject).find(({ type }) => type === 'Ready');
  if (ready?.['observedGeneration'] !== generation || ready['reason'] === INVALID_POLICY) return undefined;
  return { temporaryDigest: typeof digest === 'string' ? digest : undefined };
}
