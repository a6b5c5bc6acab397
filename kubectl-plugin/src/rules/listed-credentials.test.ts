import { expect, it } from 'vitest';
import { describeListedCredentials } from './listed-credentials.ts';

it('names the entries that hold a credential, and none with a placeholder or a reference', () => {
  const executables = {
    allowedShellCommands: ['PGPASSWORD={}{} psql', 'tool --token=$T', 'PGPASSWORD=hunter2 psql {}'],
    allowedCommands: [
      { command: ['redis-cli', '-a', '$(PASSWORD)'] },
      { command: ['redis-cli', '-a', 'hunter2'] },
    ],
  };
  const spec = { rulesByContainer: new Map([['app', { executables }]]), exceptions: [{}, { executables }] };
  const clauses = [...describeListedCredentials(spec)];
  expect(clauses.map((clause) => clause.split(' ')[0])).toEqual([
    'spec.rulesByContainer.app.executables.allowedShellCommands[2]',
    'spec.rulesByContainer.app.executables.allowedCommands[1]',
    'spec.exceptions[1].executables.allowedShellCommands[2]',
    'spec.exceptions[1].executables.allowedCommands[1]',
  ]);
  expect(clauses.join()).not.toContain('hunter2');
});
