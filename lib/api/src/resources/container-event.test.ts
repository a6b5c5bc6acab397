import { expect, it } from 'vitest';
import { describeUncheckedStart, shortenUncheckedStarts } from './container-event.ts';

it('shortens every unchecked start in a note, and keeps the rest of the note', () => {
  const start = describeUncheckedStart({ policyName: 'web.v2', fromMs: 0, untilMs: 4_000 });
  expect(shortenUncheckedStarts(`Container a ${start}; container b ${start}.`)).toBe(
    'Container a ran unchecked at first; container b ran unchecked at first.',
  );
});
