/** The list of test suites, and which of them a command line selects. */
import type { SuiteScope } from './report.ts';

/** The levels need, in this order: only npm packages, an API server, virtual machines, a whole cluster. */
export const LEVELS = ['check', 'cluster', 'node', 'e2e'] as const;
export type Level = (typeof LEVELS)[number];

/**
 * When a suite runs without being named: `first` in `npm test`, `rest` after those in `npm run test:all`, and
 * `by-name` never.
 */
type Tier = 'first' | 'rest' | 'by-name';

export interface Suite {
  readonly name: string;
  readonly level: Level;
  readonly tier: Tier;
}

export interface SelectedSuite extends Suite {
  readonly scope: SuiteScope;
}

/** Within a level, suites run in this order. Short ones come last, so that both cores finish together. */
export const SUITES: readonly Suite[] = [
  { name: 'static', level: 'check', tier: 'first' },
  { name: 'unit', level: 'check', tier: 'first' },
  { name: 'features', level: 'check', tier: 'rest' },

  { name: 'api', level: 'cluster', tier: 'first' },
  { name: 'kubectl', level: 'cluster', tier: 'rest' },
  { name: 'plugin-output', level: 'cluster', tier: 'rest' },
  { name: 'ui', level: 'cluster', tier: 'by-name' },
  { name: 'packages', level: 'cluster', tier: 'by-name' },
  { name: 'controller', level: 'cluster', tier: 'rest' },
  { name: 'telemetry', level: 'cluster', tier: 'rest' },
  { name: 'chart', level: 'cluster', tier: 'rest' },
  { name: 'registry', level: 'cluster', tier: 'by-name' },
  { name: 'archives', level: 'cluster', tier: 'by-name' },
  { name: 'git', level: 'cluster', tier: 'by-name' },
  { name: 'compat', level: 'cluster', tier: 'by-name' },

  { name: 'native', level: 'node', tier: 'rest' },
  { name: 'host-package', level: 'node', tier: 'by-name' },
  { name: 'drafts', level: 'node', tier: 'by-name' },
  { name: 'applications', level: 'node', tier: 'by-name' },
  { name: 'kernel', level: 'node', tier: 'rest' },
  { name: 'runtime', level: 'node', tier: 'first' },
  { name: 'cluster-agent', level: 'node', tier: 'rest' },
  { name: 'truth', level: 'node', tier: 'rest' },
  { name: 'hardened', level: 'node', tier: 'by-name' },
  { name: 'arm64', level: 'node', tier: 'by-name' },
  { name: 'demo', level: 'node', tier: 'by-name' },
  { name: 'nri', level: 'node', tier: 'rest' },

  { name: 'images', level: 'e2e', tier: 'by-name' },
  { name: 'engines', level: 'e2e', tier: 'by-name' },
  { name: 'collector', level: 'e2e', tier: 'by-name' },
  { name: 'walk-through', level: 'e2e', tier: 'first' },
  { name: 'installation', level: 'e2e', tier: 'by-name' },
  { name: 'release', level: 'e2e', tier: 'by-name' },
  { name: 'kind', level: 'e2e', tier: 'by-name' },
  { name: 'alerts', level: 'e2e', tier: 'by-name' },
  { name: 'add-ons', level: 'e2e', tier: 'by-name' },
  { name: 'newest', level: 'e2e', tier: 'by-name' },
  { name: 'faults', level: 'e2e', tier: 'by-name' },
  { name: 'conformance', level: 'e2e', tier: 'by-name' },
];

/** The words that the runner accepts: groups of suites, and single suites. */
export const SELECTORS: readonly string[] = ['all', 'rest', ...LEVELS, ...SUITES.map(({ name }) => name)];

/**
 * Returns the suites that the words select; without words, those of `npm test`. A suite that is named runs whole. A
 * suite of a group runs in its short form.
 *
 * @throws RangeError for a word that is not in {@link SELECTORS}
 */
export function selectSuites(words: readonly string[]): SelectedSuite[] {
  const unknown = words.filter((word) => !SELECTORS.includes(word));
  if (unknown.length > 0) {
    throw new RangeError(
      `no such test suite: ${unknown.join(', ')}; expected one of: ${SELECTORS.join(', ')}`,
    );
  }
  const selected: SelectedSuite[] = [];
  for (const suite of SUITES) {
    if (words.includes(suite.name)) selected.push({ ...suite, scope: 'whole' });
    else if (isInGroup(suite, words)) selected.push({ ...suite, scope: 'part' });
  }
  return selected;
}

function isInGroup({ level, tier }: Suite, words: readonly string[]): boolean {
  if (tier === 'by-name') return false;
  if (words.length === 0) return tier === 'first';
  return words.includes('all') || words.includes(level) || words.includes(tier);
}
