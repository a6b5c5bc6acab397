import { expect, it } from 'vitest';
import { attributeExec, type ExecAttribution } from './exec-attribution.ts';

const matchedUsers = ['alice'];

it.each<[Parameters<typeof attributeExec>[0], ExecAttribution, ExecAttribution]>([
  [{ origin: 'entrypoint' }, 'noSession', 'noSession'],
  [{ origin: 'snapshot' }, 'noSession', 'noSession'],
  [{ origin: 'exec' }, 'uncertain', 'session'],
  [{ origin: 'exec', matchedUsers, occurrences: 3 }, 'session', 'session'],
  [{ origin: 'exec', matchedUsers, occurrences: 4 }, 'uncertain', 'session'],
  [{ origin: 'entrypoint', matchedUsers, occurrences: 3 }, 'session', 'session'],
  [{ origin: 'entrypoint', matchedUsers, occurrences: 4 }, 'uncertain', 'uncertain'],
])('%j is %s, and %s in a container without probes and hooks', (exec, verdict, withoutProbes) => {
  expect(attributeExec(exec)).toBe(verdict);
  expect(attributeExec(exec, { isEnteredOnlyBySessions: true })).toBe(withoutProbes);
});
