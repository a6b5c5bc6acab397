import { expect, it, vi } from 'vitest';
import { ContainerCredentials, MAX_VARIABLE_BYTES } from '../base/container-credentials.ts';
import { CredentialCandidates } from './credential-candidates.ts';

vi.mock('../base/container-credentials.ts', { spy: true });

const [FIRST, SECOND] = ['A=Secret-1', 'B=Secret-2'];

/** What the search gets, and the size of the memory that it keeps. */
function keep(...places: [message: Buffer, variable: string][]): { variables: string[]; bytes: number } {
  const candidates = new CredentialCandidates();
  for (const [message, variable] of places) {
    const start = message.indexOf(variable);
    candidates.add(message, start, start + variable.length);
  }
  candidates.toCredentials();
  const kept = [...(vi.mocked(ContainerCredentials).mock.lastCall?.[0] ?? [])];
  return {
    variables: kept.map((each) => Buffer.from(each).toString()),
    bytes: kept[0]?.buffer.byteLength ?? 0,
  };
}

it.each([
  [0, 20],
  [3, 23],
  [4, 20],
  [70_000, 20],
])('keeps two variables that are %d bytes apart in %d bytes', (gap, bytes) => {
  const message = Buffer.from(FIRST + ' '.repeat(gap) + SECOND);
  expect(keep([message, FIRST], [message, SECOND])).toEqual({ variables: [FIRST, SECOND], bytes });
});

it('does not continue a range in another message', () => {
  const other = Buffer.from(' '.repeat(FIRST.length) + SECOND);
  expect(keep([Buffer.from(FIRST), FIRST], [other, SECOND]).variables).toEqual([FIRST, SECOND]);
});

it('takes variables in any order', () => {
  const message = Buffer.from(FIRST + SECOND);
  expect(keep([message, SECOND], [message, FIRST]).variables).toEqual([SECOND, FIRST]);
});

it('does not keep the rest of a long variable', () => {
  const long = FIRST.padEnd(9_000, 'x');
  const message = Buffer.from(long + SECOND);
  expect(keep([message, long], [message, SECOND])).toEqual({
    variables: [long.slice(0, MAX_VARIABLE_BYTES), SECOND],
    bytes: MAX_VARIABLE_BYTES + SECOND.length,
  });
});
