import { expect, it } from 'vitest';
import { judgeSession, type SessionVerdict } from './session-verdict.ts';

const matchedUsers = ['alice'];

it.each<[Parameters<typeof judgeSession>[0], SessionVerdict, SessionVerdict]>([
  [{ origin: 'entrypoint' }, 'noSession', 'noSession'],
  [{ origin: 'snapshot' }, 'noSession', 'noSession'],
  [{ origin: 'exec' }, 'uncertain', 'session'],
  [{ origin: 'exec', matchedUsers, occurrences: 3 }, 'session', 'session'],
  [{ origin: 'exec', matchedUsers, occurrences: 4 }, 'uncertain', 'session'],
  [{ origin: 'entrypoint', matchedUsers, occurrences: 3 }, 'session', 'session'],
  [{ origin: 'entrypoint', matchedUsers, occurrences: 4 }, 'uncertain', 'uncertain'],
])('%j is %s, and %s in a container without probes and hooks', (exec, verdict, withoutProbes) => {
  expect(judgeSession(exec)).toBe(verdict);
  expect(judgeSession(exec, { isEnteredOnlyBySessions: true })).toBe(withoutProbes);
});
