import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { CHART, REPOSITORY } from '../../../tools/host/repository.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { documentBlocks } from '../../harness/checks/document-blocks.ts';

const GROUPS = Object.keys(parse(readFileSync(join(CHART, 'values.yaml'), 'utf8')) as object);

/** The YAML blocks of a page that begin with a key of the chart's values. */
function findValues(page: string): string[] {
  const blocks = documentBlocks(readFileSync(join(REPOSITORY, page), 'utf8'));
  const texts = blocks.filter(({ language }) => language === 'yaml').map(({ text }) => text);
  return texts.filter((text) => GROUPS.some((group) => text.startsWith(`${group}:`)));
}

it(
  'accepts the values that the reference and the pages on operations show',
  { timeout: 120_000 },
  async () => {
    const pages = globSync('docs/{reference,operate}/*.md', { cwd: REPOSITORY }).toSorted();
    expect(pages.filter((page) => findValues(page).length > 0)).toEqual([
      'docs/operate/gate.md',
      'docs/operate/install-options.md',
      'docs/operate/install.md',
      'docs/reference/agent.md',
      'docs/reference/flags.md',
      'docs/reference/limits.md',
    ]);
    for (const text of pages.flatMap(findValues)) {
      const rendered = renderChart({ values: parse(text) as object });
      await expect(rendered, text).resolves.not.toEqual([]);
    }
  },
);
