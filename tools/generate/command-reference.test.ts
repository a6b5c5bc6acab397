import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ROOT } from '@runtime-enforcer/kubectl-plugin/cli/root-command';
import { commandReference, withReference } from './command-reference.ts';

describe('docs/reference/commands.md', () => {
  it('has a current command reference (node tools/generate/write-commands.ts)', async () => {
    const document = await readFile(join(import.meta.dirname, '../../docs/reference/commands.md'), 'utf8');
    expect(document).toBe(withReference(document, ROOT));
  });
});

describe('commandReference', () => {
  it('renders operands, options and examples of commands, and skips groups', () => {
    const reference = commandReference({
      name: 'x',
      summary: 'x',
      subcommands: [
        {
          name: 'group',
          summary: 'A group',
          subcommands: [
            {
              name: 'do',
              summary: 'Do it',
              operands: [{ name: 'A' }, { name: 'B', optional: true, repeated: true }],
              options: [{ flags: '--fast', help: 'at once' }],
              examples: [['group do a', 'does it']],
              load: async () => await Promise.reject(new Error('not to be loaded')),
            },
          ],
        },
      ],
    });
    expect(reference).toBe(
      '### `group do A [B...]`\n\nDo it.\n\n- `--fast`: at once\n\n```console\n# does it\n' +
        'kubectl runtime-enforcer group do a\n```\n\n',
    );
  });
});
