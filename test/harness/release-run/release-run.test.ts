import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { eventually } from '../runner/eventually.ts';
import { CheckoutError, ReleaseRun } from './release-run.ts';

/** The `npm test` of the checkout. It has a suite for each way in which a run can end. */
const TEST_SCRIPT = `case $1 in
  passes) echo '3 passed, 0 failed, 0 skipped' ;;
  fails) echo '2 passed, 1 failed, 0 skipped'; exit 1 ;;
  crashes) echo 'setup failed'; exit 1 ;;
  edits) echo changed > edited; echo '1 passed, 0 failed, 0 skipped' ;;
  waits) sh -c 'trap "touch ../ended; exit" TERM; touch ../started; while :; do sleep 1; done' ;;
esac`;
const NEVER = new AbortController().signal;

let root: string;
let checkout: string;

const git = async (...args: string[]): Promise<string> =>
  await runHostCommand(['git', '-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args], {
    cwd: checkout,
  });

async function commit(message: string): Promise<string> {
  await git('add', '.');
  await git('commit', '--allow-empty', '--no-gpg-sign', '--message', message);
  return (await git('rev-parse', 'HEAD')).slice(0, 8);
}

async function appearanceOf(file: string): Promise<void> {
  await eventually(`the suite creates ${file}`, () => existsSync(join(root, file)) || undefined);
}

/** Each call stands for a new start of the command. */
const release = (...suites: string[]): ReleaseRun =>
  new ReleaseRun({ checkout, directory: join(root, 'results'), suites, progress: () => undefined });

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'release-run-'));
  checkout = join(root, 'checkout');
  mkdirSync(checkout);
  writeFileSync(join(checkout, 'package.json'), JSON.stringify({ scripts: { test: 'sh suites.sh' } }));
  writeFileSync(join(checkout, 'suites.sh'), TEST_SCRIPT);
  await git('init');
  await commit('first');
});

afterEach(() => rmSync(root, { recursive: true }));

it('continues with the suites that have not passed, and names the commit of each result', async () => {
  const suites = ['fails', 'passes', 'crashes', 'waits'];
  const first = await commit('second');
  await release(...suites).run('fails', NEVER);
  await release(...suites).run('passes', NEVER);
  const second = await commit('third');
  await release(...suites).run('crashes', NEVER);

  expect(await release(...suites).pending()).toEqual(['waits', 'fails', 'crashes']);
  expect(await release(...suites).table()).toEqual([
    '| suite   | result  | commit   | later commits | minutes | tests                         |',
    '| ------- | ------- | -------- | ------------- | ------- | ----------------------------- |',
    `| fails   | FAILED  | ${first} | 1             | 1       | 2 passed, 1 failed, 0 skipped |`,
    `| passes  | passed  | ${first} | 1             | 1       | 3 passed, 0 failed, 0 skipped |`,
    `| crashes | FAILED  | ${second} | 0             | 1       | no result; see its output     |`,
    '| waits   | not run |          |               |         |                               |',
  ]);
  expect(readFileSync(join(root, 'results/crashes.log'), 'utf8')).toBe('setup failed\n');
});

it('ends all processes of a stopped suite, and records nothing', async () => {
  const stop = new AbortController();
  const running = release('waits').run('waits', stop.signal);
  await appearanceOf('started');
  stop.abort();
  await running;

  await appearanceOf('ended');
  expect((await release('waits').table()).at(-1)).toContain('not run');
});

it('does not count a result from another branch', async () => {
  await commit('dropped');
  await release('passes').run('passes', NEVER);
  await git('reset', '--hard', 'HEAD^');

  expect(await release('passes').pending()).toEqual(['passes']);
});

it('records no result for a checkout that differs from its commit', async () => {
  await expect(release('edits').run('edits', NEVER)).rejects.toThrow(CheckoutError);
  await expect(release('passes').run('passes', NEVER)).rejects.toThrow(
    /commit these changes.*\n\?\? edited$/,
  );

  expect(await release('edits', 'passes').pending()).toEqual(['edits', 'passes']);
});
