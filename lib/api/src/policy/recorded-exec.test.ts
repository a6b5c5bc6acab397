import { expect, it } from 'vitest';
import { policyWith, rulesIn } from '../testing/rules-example.ts';
import { decideRecorded, listablePath, type RecordedExec } from './recorded-exec.ts';

const EXEC = { containerName: 'app', executablePath: '/bin/tool (deleted)' };

it.each<[string, Partial<RecordedExec>, string | undefined]>([
  ['the kernel reports it as unlinked', { reason: 'Unlinked' }, '/bin/tool'],
  ['it was found running', { reason: 'Denied', origin: 'snapshot' }, '/bin/tool'],
  ['it is an observation', {}, '/bin/tool'],
  ['a tenant has only named it so', { reason: 'Unlisted' }, undefined],
])('finds the former path of a deleted file, if %s', (_, facts, path) => {
  expect(listablePath({ ...EXEC, ...facts })).toBe(path);
});

it('does not take a file that is named like a deleted one for the listed file', () => {
  const rules = rulesIn(policyWith({ executables: { allowed: ['/bin/tool'] } }).spec);
  const decision = decideRecorded(rules, { ...EXEC, reason: 'Unlisted' });
  expect(decision).toMatchObject({ outcome: 'violation' });
  expect(decision).not.toMatchObject({ reason: 'Unlinked' });
});
