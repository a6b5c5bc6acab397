// Renders the values that the manual recommends for production, as the manual prints them.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { objectsOf, podOf } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/** Parses the YAML block of a page that contains the given word. */
function readValues(page: string, word: string): object {
  const text = readFileSync(join(REPOSITORY, 'docs', page), 'utf8');
  const blocks = Array.from(text.matchAll(/^```yaml\n(.*?)^```/gms), ([, block = '']) => block);
  return parse(
    blocks.find((block) => block.includes(word)) ?? expect.fail(`${page} lacks ${word}`),
  ) as object;
}

it('makes only the agent critical, replaces it node by node, and adds the quota that GKE requires', async () => {
  const values = {
    ...readValues('guides/production.md', 'priorityClassName'),
    ...readValues('operate/platforms.md', 'ResourceQuota'),
  };
  const rendered = await renderChart({ namespace: 'security', values });

  expect(podOf('agent', 'priorityClassName')(rendered)).toBe('system-node-critical');
  expect(podOf('controller', 'priorityClassName')(rendered)).toBe('runtime-enforcer-priorityclass');
  expect(objectsOf(rendered, 'PriorityClass')).toMatchObject([
    { metadata: { name: 'runtime-enforcer-priorityclass' } },
  ]);
  expect(objectsOf(rendered, 'DaemonSet')).toMatchObject([
    { spec: { updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } } },
  ]);
  const scope = { scopeName: 'PriorityClass', operator: 'In', values: ['system-node-critical'] };
  expect(objectsOf(rendered, 'ResourceQuota')).toMatchObject([
    { metadata: { namespace: 'security' }, spec: { scopeSelector: { matchExpressions: [scope] } } },
  ]);
});
