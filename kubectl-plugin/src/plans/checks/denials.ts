// Warns of the known execs that a change begins to deny, and of the reasons why that list may be incomplete.
import { statusErrorOf } from '../../cluster/objects.ts';
import {
  describeUnknownDenials,
  warnOfDenials,
  warnOfUnlistable,
} from '../../views/advice/denial-warning.ts';
import { describeDisplaced } from '../../views/violations/displaced-violations.ts';
import { toWarnings } from '../plan.ts';
import type { CheckInput, Findings } from './check.ts';

export function checkDenials({ policies, namespaces, explained }: CheckInput): Findings {
  const stored = policies.flatMap(({ before }) => before ?? []);
  const unreadable = stored.flatMap((each) => each.unreadable?.cause ?? statusErrorOf(each)?.message ?? []);
  const displaced = describeDisplaced(stored).map(
    (gap) => `protect mode may deny more than is recorded: ${gap}`,
  );
  const denials = namespaces.flatMap((each) => each.denials);
  const unexplained = denials.filter(
    ({ certainty, exec }) => certainty !== 'unrecorded' || !explained?.has(exec),
  );
  return {
    warnings: [
      ...toWarnings([...unreadable.map(describeUnknownDenials), ...displaced]),
      ...warnOfDenials(unexplained),
      ...warnOfUnlistable(denials),
    ],
  };
}
