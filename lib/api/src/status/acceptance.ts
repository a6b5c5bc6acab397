import type { Acceptance } from '../resources/workload-policy.ts';
import { isObject } from '../schema/validators.ts';

/** The reason of the condition `Ready` for a spec that the controller cannot read. */
export const INVALID_POLICY = 'InvalidPolicy';

/**
 * Whether the status of a stored policy shows that the controller has read this generation, and found it valid. It does
 * not parse the status, whose records can be large.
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
