import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import type { SuiteReport, SuiteResult } from '../runner/report.ts';
import { runParts } from '../runner/reports-in-turn.ts';
import { runTest } from '../runner/run-test.ts';
import { sourceFiles } from './source-files.ts';

const CONCURRENCY = 2;

export interface Check {
  name: string;
  argv: readonly [string, ...string[]];
  /** A command that fixes a failure. */
  remedy?: string;
}

const SHELL_SCRIPTS = '{.ci/run,.github/*.sh,{test,tools}/**/*.sh}';
/** With `--check`, a generator fails if its committed output is out of date. */
const GENERATORS = '{agent,lib,test,tools}/**/generate.ts';

/** Runs each static check as one test. */
export async function runStaticSuite(report: SuiteReport): Promise<SuiteResult> {
  await runParts(await checks(), CONCURRENCY, report, runCheck);
  return report.result();
}

async function checks(): Promise<Check[]> {
  const generators = await sourceFiles(GENERATORS);
  return [
    { name: 'types (tsc)', argv: ['tsc', '--noEmit'] },
    { name: 'types of the page (tsc)', argv: ['tsc', '--project', 'kubectl-plugin/src/ui/page'] },
    { name: 'words', argv: ['node', 'test/harness/checks/word-check.ts'] },
    { name: 'direction of imports', argv: ['node', 'test/harness/checks/import-direction.ts'] },
    { name: 'unused files, exports and dependencies (knip)', argv: ['knip', '--no-progress'] },
    { name: 'lint (oxlint)', argv: ['oxlint'] },
    { name: 'formatting (oxfmt)', argv: ['oxfmt', '--check'], remedy: 'npm run format' },
    {
      name: 'shell scripts parse (bash)',
      argv: [
        'bash',
        '-c',
        'set -e; for script; do bash -n "$script"; done',
        'bash',
        ...(await sourceFiles(SHELL_SCRIPTS)),
      ],
    },
    ...generators.map((generator): Check => ({
      name: `generated code is current (${generator})`,
      argv: ['node', generator, '--check'],
      remedy: `node ${generator}`,
    })),
  ];
}

export async function runCheck({ name, argv, remedy }: Check, report: SuiteReport): Promise<void> {
  const check = async (): Promise<unknown> => await runHostCommand(argv, { cwd: REPOSITORY });
  await runTest(report, name, check, remedy && `to fix it, run: ${remedy}`);
}
