import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Printer } from '../../../kubectl-plugin/src/base/line.ts';
import { runProgram } from '@runtime-enforcer/kubectl-plugin/cli/program';
import { ROOT } from '@runtime-enforcer/kubectl-plugin/cli/root-command';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { REPOSITORY } from '../../../tools/host/repository.ts';

interface IssueForm {
  readonly body: readonly {
    readonly attributes: { readonly value?: string; readonly description?: string };
  }[];
}

const FORM = parse(readFileSync(join(REPOSITORY, '.github/ISSUE_TEMPLATE/bug.yml'), 'utf8')) as IssueForm;
const TEXT = FORM.body.map(({ attributes }) => attributes.value ?? attributes.description).join('\n');

it('asks for the output of commands that the plugin has', async () => {
  const commands = Array.from(TEXT.matchAll(/`kubectl runtime-enforcer ([^`]+)`/g), ([, line = '']) => line);
  expect(commands).toEqual(['version', 'doctor -o wide']);
  for (const command of commands) {
    // The plugin opens a command's context only after it has parsed the command line.
    const parsed = new Error('the command line is valid');
    const running = runProgram(
      ROOT,
      command.split(' '),
      { printer: new Printer(), write: () => undefined, screen: undefined },
      () => {
        throw parsed;
      },
    );
    await expect(running, command).rejects.toBe(parsed);
  }
});

it('links to the security policy', () => {
  const files = Array.from(TEXT.matchAll(/\]\(\.\.\/blob\/main\/([^)]+)\)/g), ([, file = '']) => file);
  expect(files).toEqual(['SECURITY.md']);
  for (const file of files) expect(existsSync(join(REPOSITORY, file)), file).toBe(true);
});
