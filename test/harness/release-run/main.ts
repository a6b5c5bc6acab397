/** `npm run test:release [-- SUITE...]`: runs the named suites, or else those that have not passed for this version. */
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { cacheDirectory } from '../../../tools/host/cache.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { SCOPE_VARIABLE } from '../runner/scope.ts';
import { SUITES } from '../runner/suites.ts';
import { CheckoutError, ReleaseRun } from './release-run.ts';

const TABLE_FLAG = '--table';
const USAGE_EXIT_CODE = 2;
/** Each of these leaves tests out of a suite. */
const NARROWING_VARIABLES = [
  'RUNTIME_ENFORCER_SUITE',
  'RUNTIME_ENFORCER_BOOT',
  'RUNTIME_ENFORCER_TEST_NAME',
  SCOPE_VARIABLE,
  'RUNTIME_ENFORCER_SEEDS',
  'RUNTIME_ENFORCER_STEPS',
  'SEED',
  'SEEDS',
  'KILLS',
];

async function main(args: readonly string[]): Promise<number> {
  const suites = SUITES.map(({ name }) => name);
  const named = args.filter((arg) => arg !== TABLE_FLAG);
  const unknown = named.filter((name) => !suites.includes(name));
  if (unknown.length > 0) {
    console.error(`no such test suite: ${unknown.join(', ')}; expected one of: ${suites.join(', ')}`);
    return USAGE_EXIT_CODE;
  }
  const narrowing = NARROWING_VARIABLES.filter((name) => process.env[name] !== undefined);
  if (narrowing.length > 0) {
    console.error(`a release needs whole suites; unset ${narrowing.join(', ')}`);
    return USAGE_EXIT_CODE;
  }

  const directory = join(cacheDirectory(), 'release-run', PRODUCT_VERSION);
  const release = new ReleaseRun({ checkout: REPOSITORY, directory, suites, progress: printProgress });
  const isEnded =
    args.includes(TABLE_FLAG) || (await runAll(release, named.length > 0 ? named : await release.pending()));

  for (const line of await release.table()) console.log(line);
  const passed = suites.length - (await release.pending()).length;
  console.log(
    `\n${passed} of ${suites.length} suites have passed for ${PRODUCT_VERSION}. Their output is in ${directory}`,
  );
  return isEnded && passed === suites.length ? 0 : 1;
}

/** @returns false if the run ended early */
async function runAll(release: ReleaseRun, suites: readonly string[]): Promise<boolean> {
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop.abort());
  try {
    for (const suite of suites) if (!stop.signal.aborted) await release.run(suite, stop.signal);
  } catch (error) {
    if (!(error instanceof CheckoutError)) throw error;
    console.error(error.message);
    return false;
  }
  return !stop.signal.aborted;
}

process.exitCode = await main(process.argv.slice(2));
