import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EVERYDAY, OLDER } from '@runtime-enforcer/kubectl-plugin/cli/tiers';
import { describe, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const OLDER_FIELDS = ['namespaceDefault', 'unlistedContainers', 'controller.pdb', 'wpgen', 'debugger'];
/** This page must name what each release contains. */
const INVENTORIES = ['docs/operate/upgrade.md'];
const PAGES = globSync(
  ['README.md', 'docs/runbooks.md', 'docs/{start,guides,operate}/*.md', 'docs/examples/**/*.yaml'],
  { cwd: REPOSITORY, exclude: INVENTORIES },
);

function read(file: string): string {
  return readFileSync(join(REPOSITORY, file), 'utf8');
}

/** The older commands that a text has as code or after the plugin's name, and its older fields. */
function findOlderNames(text: string): string[] {
  const isTyped = (command: string): boolean =>
    new RegExp(`(\`|runtime.enforcer )${command}(?![\\w-])`).test(text.replaceAll(/\s+/g, ' '));
  return [...Object.keys(OLDER).filter(isTyped), ...OLDER_FIELDS.filter((field) => text.includes(field))];
}

describe('older commands and fields', () => {
  it('are all on their page', () => {
    expect(findOlderNames(read('docs/reference/older.md'))).toEqual([...Object.keys(OLDER), ...OLDER_FIELDS]);
  });

  it.each(PAGES)('are not in %s', (page) => {
    expect(findOlderNames(read(page))).toEqual([]);
  });

  it("are not in the text of the chart's notes", () => {
    const text = read('charts/runtime-enforcer/templates/NOTES.txt').replaceAll(/\{\{.*?\}\}/g, '');
    expect(findOlderNames(text)).toEqual([]);
  });
});

describe('the everyday commands', () => {
  it('are the table of the concepts', () => {
    const rows = read('docs/start/concepts.md').matchAll(/^\| `([a-z ]+)`/gm);
    expect(Array.from(rows, ([, command]) => command)).toEqual(EVERYDAY);
  });

  it.each([
    { page: 'docs/start/quick-start.md', further: [] },
    { page: 'docs/operate/break-glass.md', further: [] },
    // The way to production needs no proposal and no label.
    { page: 'docs/guides/production.md', further: ['policy set', 'export', 'policy exceptions'] },
    // The README also shows an exception for a shell.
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
