// Records what each release stores, and what the last release does, with its own programs:
// node test/harness/released/record.ts [RELEASE...]
// It adds what is missing in recorded/ and stored/. To record something again, delete it.
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import type { reportCodec } from '@runtime-enforcer/rpc/report-codec';
import { parse } from 'yaml';
import { HostCommandError } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { LAST_RELEASE, UNTAGGED_RELEASES, type UntaggedRelease } from './releases.ts';
import type { ValueCase } from '../chart/component-values.ts';
import { renderChart } from '../chart/render-chart.ts';
import { readCommandLines, readRecording, type RecordedTopic, recordingPath } from './command-behaviour.ts';
import { startCommandRunner } from './command-runner.ts';
import { FULL_REPORT, toPlainReport } from './full-report.ts';
import { releasedPlugin } from './released-programs.ts';
import { releasedSources } from './released-sources.ts';

async function save(
  release: UntaggedRelease,
  topic: RecordedTopic,
  entries: readonly object[],
): Promise<void> {
  await writeFile(
    recordingPath(release, topic),
    entries.map((entry) => `${JSON.stringify(entry)}\n`).join(''),
  );
}

async function recordCommands(release: UntaggedRelease): Promise<void> {
  const lines = readCommandLines();
  const known = existsSync(recordingPath(release, 'commands'))
    ? readRecording<{ line: string }>(release, 'commands')
    : [];
  const entries = new Map(known.map((entry) => [entry.line, entry]));
  const missing = lines.filter((line) => !entries.has(line));
  if (missing.length === 0) return;
  const plugin = [process.execPath, await releasedPlugin(release)] as const;
  const runner = await startCommandRunner();
  try {
    for (const line of missing) {
      const { output, ...behaviour } = await runner.observe(plugin, line);
      printProgress(
        `${release.name}: ${line}: exit code ${behaviour.pipe.exitCode}: ${output.split('\n', 1).join()}`,
      );
      entries.set(line, { line, ...behaviour });
      await save(
        release,
        'commands',
        lines.flatMap((each) => entries.get(each) ?? []),
      );
    }
  } finally {
    await runner.stop();
  }
}

/** Values that no test of a release has, and that a later chart refused. */
const MORE_VALUES = [{ 'x-trace-bin': 'AAAA' }, { 'api key': 'x' }, { tenant: 'café' }].map((headers) => ({
  telemetry: { collectorStrategy: 'external', externalCollector: { endpoint: 'collector:4317', headers } },
}));

/**
 * The values that the release's own tests render. If its chart accepts them, also the values above, and its defaults,
 * which `helm upgrade --reuse-values` passes on.
 */
async function recordValues(release: UntaggedRelease): Promise<void> {
  if (existsSync(recordingPath(release, 'values'))) return;
  const sources = await releasedSources(release);
  const chart = join(sources, 'charts/runtime-enforcer');
  const tests = release.version === '0.1.0' ? 'test/chart' : 'test/cluster/chart';
  const tested = (await import(join(sources, tests, 'value-cases.ts'))) as {
    VALUE_CASES: readonly ValueCase[];
  };
  const defaults = parse(await readFile(join(chart, 'values.yaml'), 'utf8')) as object;
  const accepted = tested.VALUE_CASES.map(([, values]) => values);
  for (const values of [defaults, ...MORE_VALUES]) {
    try {
      await renderChart({ chart, values });
      accepted.push(values);
    } catch (error) {
      if (!(error instanceof HostCommandError)) throw error;
      printProgress(`${release.name} refuses ${JSON.stringify(values)}`);
    }
  }
  await save(release, 'values', accepted);
}

async function recordReport(release: UntaggedRelease): Promise<void> {
  if (existsSync(recordingPath(release, 'reports'))) return;
  const library = join(await releasedSources(release), 'lib/rpc');
  const { reportCodec: codec } = (await import(join(library, 'src/report-codec.ts'))) as {
    reportCodec: typeof reportCodec;
  };
  const bytes = codec.encode(FULL_REPORT);
  await save(release, 'reports', [
    { sent: Buffer.from(bytes).toString('base64'), read: toPlainReport(codec.decode(bytes)) },
  ]);
}

async function recordStored(release: UntaggedRelease): Promise<void> {
  const directory = join(import.meta.dirname, 'stored', release.name);
  if (existsSync(directory)) return;
  const { writeStoredData } = (await import(join(import.meta.dirname, 'stored-writer.mjs'))) as {
    writeStoredData: (sources: string, version: string, directory: string) => Promise<void>;
  };
  try {
    await writeStoredData(await releasedSources(release), release.version, directory);
  } catch (error) {
    await rm(directory, { recursive: true, force: true });
    throw error;
  }
}

// The test code of a release imports these, which are not among the dependencies of its programs.
const TEST_PACKAGES = new Map(['vitest', 'fast-check'].map((name) => [name, import.meta.resolve(name)]));
registerHooks({
  resolve: (specifier, context, next) => next(TEST_PACKAGES.get(specifier) ?? specifier, context),
});

const names = process.argv.slice(2);
const unknown = names.find((name) => !UNTAGGED_RELEASES.some((release) => release.name === name));
if (unknown !== undefined)
  throw new Error(`unknown release ${unknown}; see test/harness/released/releases.ts`);
const releases = UNTAGGED_RELEASES.filter(({ name }) => names.length === 0 || names.includes(name));
for (const release of releases) {
  await recordStored(release);
  await recordValues(release);
}
if (releases.includes(LAST_RELEASE)) {
  await recordReport(LAST_RELEASE);
  await recordCommands(LAST_RELEASE);
}
