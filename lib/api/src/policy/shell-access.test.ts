import { expect, it } from 'vitest';
import { policyWith, rulesIn } from '../testing/rules-example.ts';
import { allowsUsualShell, shellAccessOf } from './shell-access.ts';

const rulesWith = (executables: object) => rulesIn(policyWith({ executables }).spec);

it.each<[object, string]>([
  [{ allowedPatterns: ['/usr/local/bin/*'] }, 'allowed'],
  [{ allowedPatterns: ['/opt/*/bin/ba*'] }, 'allowed'],
  [{ allowedPatterns: ['/nix/store/*/bin/bash'] }, 'allowed'],
  [{ allowedPatterns: ['/opt/conda/**'] }, 'allowed'],
  [{ allowedPatterns: ['/opt/engine-*/run', '/app/*.py'] }, 'denied'],
  [{ allowedPatterns: ['/usr/local/bin/*'], shells: 'Deny' }, 'denied'],
  [{ allowedPatterns: ['/usr/local/bin/*'], denied: ['/usr/local/**'] }, 'denied'],
  [{ allowedPatterns: ['/usr/local/bin/*'], shells: 'Deny', allowedShellCommands: ['date'] }, 'limited'],
  [{ allowedInScripts: ['/usr/local/bin/*'] }, 'denied'],
  [{ allowedInScripts: ['/usr/local/bin/*'], allowedShellCommands: ['date'] }, 'limited'],
])('under %j, a shell is %s', (executables, access) => {
  expect(shellAccessOf([rulesWith(executables)])).toBe(access);
});

it('does not rely on a shell that only a pattern could match', () => {
  expect(allowsUsualShell(rulesWith({ allowedPatterns: ['/app/**'] }))).toBe(false);
  expect(allowsUsualShell(rulesWith({ allowedPatterns: ['/usr/bin/*'] }))).toBe(true);
});
