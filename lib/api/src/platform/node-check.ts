import { list, object, oneOf, text, tolerant, type ValueOf } from '../schema/validators.ts';

/**
 * With the value `json`, `agent check` prints a {@link NodeCheckReport}. It is a variable because earlier agents refuse
 * an unknown flag.
 */
export const CHECK_FORMAT_VARIABLE = 'CHECK_FORMAT';

const checkedProperty = object(
  {
    name: text({ max: 63 }),
    state: oneOf(['ok', 'limited', 'missing', 'unknown']),
    sentence: text({ max: 4_096 }),
  },
  {},
);

export const nodeCheckReport = tolerant(object({ checks: list(checkedProperty, { max: 100 }) }, {}));

/** One property of a node. The agent cannot run while one is `missing`. */
export type CheckedProperty = ValueOf<typeof checkedProperty>;
export type NodeCheckReport = ValueOf<typeof nodeCheckReport>;
