import { expect, it } from 'vitest';
import { describeShellMismatch } from './shell-mismatch.ts';

const SHELL = '/usr/bin/dash';
const PING = 'ping -c1 {}';
const RULES = { imageFiles: 'All', drift: 'Deny', shells: 'Deny', allowedShellCommands: [PING] } as const;

it.each<[string[], string | undefined]>([
  [['sh', '-c', 'ping -c1 a'], undefined],
  [
    ['sh', '-c', 'ping -c1 a; id'],
    'the command matches the allowed shell command "ping -c1 {}" up to "ping -c1 a", but then continues with "; id"',
  ],
  [
    ['sh', '-c', 'ping -c1 '],
    'the command ends after "ping -c1 ", but the allowed shell command "ping -c1 {}" continues',
  ],
  [['sh', '-c', 'ps'], 'no allowed shell command begins like "ps"'],
  [
    ['sh', '-i'],
    'allowedShellCommands applies only to a POSIX shell that is started with -c COMMAND or -c -- COMMAND, with at most 1,018 bytes of arguments',
  ],
])('says why %j fits no entry', (command, clause) => {
  const exec = { containerName: 'app', executablePath: SHELL, caller: '/app/server', arguments: command };
  expect(describeShellMismatch(RULES, exec)).toBe(clause);
});
