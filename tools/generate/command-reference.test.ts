import { describe, expect, it } from 'vitest';
import { commandReference } from './command-reference.ts';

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
