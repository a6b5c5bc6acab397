import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { structuredPatch } from 'diff';
import type { Verbatim } from '../base/line.ts';

/** Returns the lines of a unified diff with unprintable characters escaped, or no lines if the texts are equal. */
export function diffLines(before: string, after: string): readonly Verbatim[] {
  const { hunks } = structuredPatch('', '', before, after, undefined, undefined, { context: 4 });
  return hunks.flatMap(({ lines }, index) => {
    const escaped = lines.map(escapeUnprintable);
    return (index === 0 ? escaped : [' ...', ...escaped]).map((verbatim) => ({ verbatim }));
  });
}
