import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const TITLE = 'known gap: ';
const PAGE = readFileSync(join(REPOSITORY, 'docs/reference/security.md'), 'utf8');
const GUIDE = PAGE.slice(PAGE.indexOf('\n## Known gaps\n'));
const TESTS = globSync('{agent,controller,lib,test}/**/*.test.ts', {
  cwd: REPOSITORY,
  exclude: (path) => /(^|\/)(node_modules|build|dist)(\/|$)/.test(path),
}).map((file) => readFileSync(join(REPOSITORY, file), 'utf8'));

/** Titles of tests that demonstrate a gap. */
const SHOWN = TESTS.flatMap((text) =>
  Array.from(
    text.matchAll(/\b(?:it|test)\(\s*['"`](?:field [\d, ]+: )?(known gap: .*?)['"`],/g),
    ([, title = '']) => title,
  ),
);
/** Titles that the page cites. "…" marks an abbreviation. */
const DOCUMENTED = Array.from(
  GUIDE.matchAll(/"(?:field [\d, ]+: )?(known gap: [^"]+?)(?: ?…)?"/g),
  ([, title = '']) => title,
);

describe('the known gaps of docs/reference/security.md', () => {
  it('cites an existing test for each gap, or marks it as untested', () => {
    const [, ...entries] = GUIDE.split(/^#### /m);
    expect(entries.length).toBeGreaterThan(10);
    for (const entry of entries) {
      const shown = /^<!-- test: (.+) -->$/m.exec(entry)?.[1] ?? '';
      const titles = Array.from(shown.matchAll(/"([^"]+)"/g), ([, title = '']) => title);
      if (titles.length === 0) expect(shown).toBe('none');
      for (const title of titles) {
        const parts = title.split('…').map((part) => part.trim());
        expect(
          TESTS.some((text) => parts.every((part) => text.includes(part))),
          title,
        ).toBe(true);
      }
    }
  });

  it('documents every gap that a test demonstrates', () => {
    expect(SHOWN.length).toBeGreaterThan(5);
    const undocumented = SHOWN.filter((shown) => !DOCUMENTED.some((title) => shown.startsWith(title)));
    expect(undocumented.map((title) => title.slice(TITLE.length))).toEqual([]);
  });
});
