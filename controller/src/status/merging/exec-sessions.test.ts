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
    origin: 'exec' | 'entrypoint' = 'exec',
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
    expect(addSessions(stored, [session('ann', 0.2)], START).sessions).toEqual(stored);
    expect(addSessions(stored, [session('ann', 3)], START).sessions).toEqual([
      session('ann', 0, { lastStart: START + 3 * MINUTE }),
    ]);
    expect(addSessions(stored, [session('ann', 10), session('bob')], START).sessions).toHaveLength(3);
  });

  it('drops expired sessions', () => {
    const debug = session('bob', 0, { kind: 'debug' });
    expect(addSessions([session('ann'), debug], [], START + 120 * MINUTE).sessions).toEqual([debug]);
  });

  const flood = (count: number, of: (index: number) => ExecSession) =>
    Array.from({ length: count }, (_, index) => of(index));

  it('joins the sessions of a user who starts too many, so that the first still fits', () => {
    const stored = [session('ann'), session('mallory', 0, { pod: 'db', kind: 'interactive' })];
    const many = flood(600, (index) => session('mallory', 1, { pod: `web-${index}` }));
    const { sessions, lost } = addSessions(stored, many, START);
    expect([sessions.length, lost, sessions[0], sessions.at(-1)]).toEqual([100, 0, stored[0], many.at(-1)]);
    const violation = {
      containerName: 'app',
      origin: 'exec',
      lastObservedTimestamp: new Date(START + 60 * MINUTE).toISOString(),
    } as const;
    expect(
      matchUsers(
        sessions.filter(({ pod }) => pod === ''),
        violation,
        0,
      ),
    ).toEqual(['mallory']);
  });

  it.each([
    ['users', (index: number) => session(`account-${index}`, 1)],
    ['debug containers', (index: number) => session('mallory', 1, { kind: 'debug', container: `c${index}` })],
  ])('keeps the earlier sessions when a namespace has too many %s, and counts the loss', (_, of) => {
    const stored = [
      session('mallory'),
      ...flood(20, (index) => session(`user-${index}`, 0, { namespace: 'bank' })),
    ];
    const { sessions, lost } = addSessions(stored, flood(500, of), START);
    expect([sessions.slice(0, stored.length), sessions.length, lost]).toEqual([stored, 120, 401]);
  });

  it('has room for another namespace when the cluster is at its limit', () => {
    const stored = flood(500, (index) => session(`user-${index}`, 0, { namespace: `team-${index % 5}` }));
    const { sessions, lost } = addSessions(stored, [session('ann')], START);
    expect([sessions.length, sessions.at(-1), lost]).toEqual([500, session('ann'), 1]);
  });
});
