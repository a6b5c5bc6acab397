import { describe, expect, it } from 'vitest';
import { setCondition, type Condition } from './condition.ts';

const ready: Condition = {
  type: 'Ready',
  status: 'True',
  reason: 'AllNodesReady',
  message: '3 of 3 nodes',
  lastTransitionTime: '2026-01-31T12:00:00Z',
};
const LATER = '2026-01-31T13:00:00Z';

describe('setCondition', () => {
  it('adds a new condition', () => {
    const full = { type: 'Full', status: 'False', reason: 'RoomLeft', message: '' } as const;
    expect(setCondition([ready], full, LATER)).toEqual([ready, { ...full, lastTransitionTime: LATER }]);
  });

  it('updates the transition time only if the status changes', () => {
    expect(setCondition([ready], { ...ready, message: '4 of 4 nodes' }, LATER)).toEqual([
      { ...ready, message: '4 of 4 nodes' },
    ]);
    expect(setCondition([ready], { ...ready, status: 'False' }, LATER)).toEqual([
      { ...ready, status: 'False', lastTransitionTime: LATER },
    ]);
  });

  it('ignores the transition time of the input', () => {
    expect(
      setCondition([], { ...ready, lastTransitionTime: 'x' } as Condition, LATER)[0]?.lastTransitionTime,
    ).toBe(LATER);
  });
});
