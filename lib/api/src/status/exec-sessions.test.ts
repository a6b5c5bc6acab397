import { describe, expect, it } from 'vitest';
import { addSessions, matchUsers, type ExecSession } from './exec-sessions.ts';

const MINUTE = 60_000;
const START = Date.parse('2026-01-01T12:00:00Z');

const session = (user: string, minute = 0, more: Partial<ExecSession> = {}): ExecSession => ({
  namespace: 'shop',
  pod: 'web',
  container: 'app',
  user,
  kind: 'command',
  firstStart: START + minute * MINUTE,
  lastStart: START + minute * MINUTE,
  ...more,
});

describe('matchUsers', () => {
  const match = (
    sessions: ExecSession[],
    minute: number,
    origin: 'exec' | 'probe' | 'entrypoint' = 'exec',
    createdAt = 0,
  ) =>
    matchUsers(
      sessions,
      {
        containerName: 'app',
        origin,
        lastObservedTimestamp: new Date(START + minute * MINUTE).toISOString(),
      },
      createdAt,
    );

  it.each([
    ['at its start', {}, 0, true],
    ['on a node whose clock is a little behind', {}, -0.05, true],
    ['before its start', {}, -1, false],
    ['long after a command', {}, 6, false],
    ['long after a terminal was opened', { kind: 'interactive' }, 400, true],
    ['on the next day', { kind: 'interactive' }, 1440, false],
    ['in another container', { container: 'db' }, 0, false],
    ['in the only container', { container: '' }, 0, true],
  ] as const)('a violation %s', (_, more, minute, isMatch) => {
    expect(match([session('ann', 0, more)], minute)).toEqual(isMatch ? ['ann'] : []);
  });

  it("does not blame a user for the container's own processes, unless the user added the container", () => {
    expect(match([session('ann')], 1, 'entrypoint')).toEqual([]);
    expect(match([session('ann')], 1, 'probe')).toEqual([]);
    expect(match([session('ann', 0, { kind: 'debug' })], 1, 'entrypoint')).toEqual(['ann']);
  });

  it('ignores sessions of a previous pod with the same name', () => {
    expect(match([session('ann', 0, { kind: 'interactive' })], 10, 'exec', START + 5 * MINUTE)).toEqual([]);
  });

  it('names every user who fits, the most recent first', () => {
    expect(match([session('ann'), session('bob', 1), session('ann', 0, { kind: 'interactive' })], 2)).toEqual(
      ['bob', 'ann'],
    );
  });
});

describe('addSessions', () => {
  it('joins repeats, and stores nothing for quick ones', () => {
    const stored = [session('ann')];
    expect(addSessions(stored, [session('ann', 0.2)], START)).toEqual(stored);
    expect(addSessions(stored, [session('ann', 3)], START)).toEqual([
      session('ann', 0, { lastStart: START + 3 * MINUTE }),
    ]);
    expect(addSessions(stored, [session('ann', 10), session('bob')], START)).toHaveLength(3);
  });

  it('drops expired sessions', () => {
    const debug = session('bob', 0, { kind: 'debug' });
    expect(addSessions([session('ann'), debug], [], START + 120 * MINUTE)).toEqual([debug]);
  });

  it("keeps other users' sessions when one user starts too many", () => {
    const many = Array.from({ length: 600 }, (_, index) => session('script', 1, { pod: `web-${index}` }));
    expect(addSessions([session('ann')], many, START)).toEqual([session('ann'), ...many.slice(101)]);
  });
});
