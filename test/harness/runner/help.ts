import { LEVELS, type Level, SUITES, type Suite } from './suites.ts';

const NEEDS: Readonly<Record<Level, string>> = {
  check: 'only the npm packages',
  cluster: 'an API server',
  node: 'the native build and virtual machines',
  e2e: 'the images and a whole cluster',
};

const TIERS: Readonly<Record<Suite['tier'], string>> = {
  first: 'in npm test',
  rest: 'in all and rest',
  'by-name': 'only by name',
};

const USAGE = `Usage: npm test -- [--serial] [SUITE | LEVEL | all | rest]...

A suite that is named runs whole. A suite of a level or group runs in its short form.
  all       the suites of npm test, and the rest
  rest      the suites that all adds to npm test
  --serial  run one suite at a time`;

const VARIABLES = `Variables:
  RUNTIME_ENFORCER_SUITE       only these guest or e2e files, without suffix, separated by commas
  RUNTIME_ENFORCER_BOOT        only boots whose title contains this, such as 6.12
  RUNTIME_ENFORCER_TEST_NAME   only tests in virtual machines that match this regular expression
  RUNTIME_ENFORCER_GUESTS      how many virtual machines may run at once (default: 2)
  RUNTIME_ENFORCER_KUBERNETES  another version of Kubernetes, such as 1.36.3
  RUNTIME_ENFORCER_CHROMIUM    another browser than Debian's Chromium

See docs/development/testing.md.`;

/** What the runner prints for `--help`. */
export function formatHelp(): string {
  return [USAGE, ...LEVELS.map(formatLevel), VARIABLES].join('\n\n');
}

function formatLevel(level: Level): string {
  const lines = [`Level ${level} needs ${NEEDS[level]}:`];
  for (const [tier, title] of Object.entries(TIERS)) {
    const suites = SUITES.filter((suite) => suite.level === level && suite.tier === tier);
    if (suites.length > 0) lines.push(`  ${title.padEnd(17)}${suites.map(({ name }) => name).join(', ')}`);
  }
  return lines.join('\n');
}
