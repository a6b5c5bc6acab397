import { MAX_CONDITIONS, MAX_MESSAGE_CHARACTERS } from './limits.ts';
import { list, object, oneOf, text, wholeNumber, type Check, type ValueOf } from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';

/** A Kubernetes metav1.Condition. */
export type Condition = ValueOf<typeof condition>;

const condition = object(
  {
    type: text({
      max: 316,
      pattern: /^[A-Za-z]([A-Za-z0-9_.-]*[A-Za-z0-9])?$/,
      expected: 'a name such as Ready',
    }),
    status: oneOf(['True', 'False', 'Unknown']),
    reason: text({
      max: 256,
      pattern: /^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$/,
      expected: 'a word such as AllNodesReady',
    }),
    message: text({ max: MAX_MESSAGE_CHARACTERS }),
    lastTransitionTime: timestamp,
  },
  { observedGeneration: wholeNumber({ min: 0 }) },
);

export const conditions: Check<Condition[]> = list(condition, {
  max: MAX_CONDITIONS,
  key: ({ type }) => type,
});

/** Sets a condition. Its transition time becomes `now` (RFC 3339) only if it is new or its status changes. */
export function setCondition(
  current: readonly Condition[],
  wanted: Omit<Condition, 'lastTransitionTime'>,
  now: string,
): readonly Condition[] {
  const before = current.find(({ type }) => type === wanted.type);
  const lastTransitionTime = before?.status === wanted.status ? before.lastTransitionTime : now;
  const after: Condition = { ...wanted, lastTransitionTime };
  return before === undefined ? [...current, after] : current.map((each) => (each === before ? after : each));
}
