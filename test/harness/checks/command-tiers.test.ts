import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EVERYDAY } from '@runtime-enforcer/kubectl-plugin/cli/tiers';
import { describe, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';

function read(file: string): string {
  return readFileSync(join(REPOSITORY, file), 'utf8');
}

describe('the everyday commands', () => {
  it.each([
    { page: 'docs/start/quick-start.md', further: [] },
    { page: 'docs/operate/break-glass.md', further: [] },
    // The way to production needs no proposal.
    { page: 'docs/guides/production.md', further: ['export', 'policy exceptions'] },
    { page: 'docs/guides/restrict-a-cluster.md', further: ['policy set', 'export'] },
    // The README also lists a shell command.
    { page: 'README.md', further: ['policy set'] },
  ])('suffice for $page', ({ page, further }) => {
    const commands = [...EVERYDAY, ...further];
    const typed = Array.from(
      read(page).matchAll(/kubectl runtime-enforcer (\w.*)/g),
      ([, line = '']) => line,
    );
    expect(typed.length).toBeGreaterThan(1);
    expect(
      typed.filter((line) => !commands.some((command) => new RegExp(`^${command}(?![\\w-])`).test(line))),
    ).toEqual([]);
  });
});
