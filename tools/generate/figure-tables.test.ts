import { expect, it } from 'vitest';
import { parseResults, withCosts, withLimitedFigures } from './figure-tables.ts';

const createPage = (...sections: string[]): string =>
  sections.map((name) => `<!-- ${name}: made by npm run generate -->\n<!-- end of ${name} -->\n`).join('');

const fillBenchmarks = (figures: string): string =>
  withLimitedFigures(
    createPage('figures', 'kernels', 'bursts', 'requests'),
    parseResults(`bench: {release: 0.3.0, ${figures}}`),
  );

const COSTS = `
exec:
  release: 0.2.0
  exec.allowed.3: { '5.10': 1, '6.12': 2 }
  kubewarden.exec.allowed.3: { '6.12': 3000 }
node:
  release: 0.3.0
  node.working_set_mib: 4
  node.working_set_20_mib: 5
  node.ready: 6000
  kubewarden.node.working_set_mib: 7
  kubewarden.node.working_set_20_mib: 8
  kubewarden.node.ready: 9
  node.unreclaimable_mib: 10
  kubewarden.node.unreclaimable_mib: 11
  node.ready_1000: 12
  kubewarden.node.ready_1000: 13
`;

it("shows each cost beside that of Kubewarden's product", () => {
  const page = withCosts(createPage('costs'), parseResults(COSTS));
  expect(page).toContain('| instructions to check a listed program | 2 (0.2.0) | 3,000 (version 0.10) |');
  expect(page).toContain('with 1,000 policies | 5 MiB (0.3.0) | 8 MiB (version 0.8) |');
  expect(page).toContain('without policies | 6,000 million (0.3.0) | 9 million (version 0.8) |');
  expect(page).toContain('cannot reclaim, without policies | 10 MiB (0.3.0) | 11 MiB (version 0.8) |');
  expect(page).toContain('with 1,000 policies | 12 million (0.3.0) | 13 million (version 0.8) |');
});

it('prints only the figures that have a limit, and marks those that miss it', () => {
  const page = fillBenchmarks('node.idle: 0.4, node.bare_ready: 40, load.policies_per_second: 999');
  expect(page).toContain('| `node.idle` | 0.4 | 0.439 | 0.3.0 |');
  expect(page).toContain('| `load.policies_per_second` | **999** | at least 1,000 |');
  expect(page).not.toContain('bare_ready');
});

it('compares the value of each kernel with the limit for that kernel', () => {
  const page = fillBenchmarks("exec.allowed.3: { '5.10': 1300, '6.1': 1000, '6.12': 1000 }");
  expect(page).toContain('| `exec.allowed.3` | **1,300** | 1,000 | **1,000** | – | 900 |');
});

it.each([
  ['is missing', COSTS.replace('node.ready: 6000', ''), 'no number for node.ready'],
  ['is text', COSTS.replace('6000', '6,000'), 'no number for node.ready'],
  ['has no release', COSTS.replace('release: 0.2.0', ''), 'the release of exec.allowed.3'],
  ['stands twice', `${COSTS}other:\n  node.ready: 1`, 'node.ready twice'],
])('names a figure that %s', (_, text, message) => {
  expect(() => withCosts(createPage('costs'), parseResults(text))).toThrow(message);
});

it('names a column that no table shows', () => {
  expect(() => fillBenchmarks('exec.allowed.3: { 5.10: 900 }')).toThrow('exec.allowed.3 has the column 5.1:');
});
