/** Runs every suite in its whole form, and keeps each result, so that a run of hours can be stopped and continued. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, open, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { HostCommandError, runHostCommand } from '../../../tools/host/host-command.ts';
import type { Progress } from '../../../tools/host/progress.ts';

const COUNTS = /^\d+ passed, \d+ failed, \d+ skipped$/;
const SHOWN_COMMIT_CHARACTERS = 8;
const MINUTE_MS = 60_000;

export interface ReleaseRunOptions {
  readonly checkout: string;
  /** Has the last result and the output of each suite. */
  readonly directory: string;
  readonly suites: readonly string[];
  readonly progress: Progress;
}

/** The last run of a suite that came to its end. */
interface SuiteRun {
  readonly commit: string;
  readonly passed: boolean;
  /** The last line of its output, if that has the numbers of tests. */
  readonly counts: string | undefined;
  readonly durationMs: number;
}

interface KnownRun extends SuiteRun {
  readonly laterCommits: number;
}

/** The checkout is in a state for which no result can be recorded. */
export class CheckoutError extends Error {}

export class ReleaseRun {
  readonly #options: ReleaseRunOptions;

  constructor(options: ReleaseRunOptions) {
    this.#options = options;
  }

  /** The suites that have not passed. Failed ones come last, so that a lasting failure holds up no other suite. */
  async pending(): Promise<string[]> {
    const missing: string[] = [];
    const failed: string[] = [];
    for (const suite of this.#options.suites) {
      const run = await this.#lastRun(suite);
      if (run === undefined) missing.push(suite);
      else if (!run.passed) failed.push(suite);
    }
    return [...missing, ...failed];
  }

  /**
   * Runs one suite and records its result. A suite that is stopped keeps its previous result.
   *
   * @throws CheckoutError if the checkout has uncommitted changes, or changes while the suite runs
   */
  async run(suite: string, stop: AbortSignal): Promise<void> {
    const { directory, progress } = this.#options;
    const commit = await this.#cleanCommit();
    const output = join(directory, `${suite}.log`);
    await mkdir(directory, { recursive: true });
    progress(`running ${suite}; its output is in ${output}`);
    const start = performance.now();
    const passed = await this.#runToFile(suite, output, stop);
    if (stop.aborted) return;
    if ((await this.#cleanCommit()) !== commit)
      throw new CheckoutError(`the checkout moved to another commit while ${suite} ran; run it again`);

    const lastLine = (await readFile(output, 'utf8')).trimEnd().split('\n').at(-1) ?? '';
    const counts = COUNTS.exec(lastLine)?.[0];
    const run: SuiteRun = { commit, passed, counts, durationMs: performance.now() - start };
    const file = join(directory, `${suite}.json`);
    await writeFile(`${file}.new`, JSON.stringify(run));
    await rename(`${file}.new`, file);
    progress(`${suite} ${passed ? 'passed' : 'failed'}`);
  }

  /** A table in Markdown, with one row for each suite. */
  async table(): Promise<string[]> {
    const head = ['suite', 'result', 'commit', 'later commits', 'minutes', 'tests'];
    const rows: string[][] = [];
    for (const suite of this.#options.suites) rows.push([suite, ...cellsOf(await this.#lastRun(suite))]);
    const widths = head.map((title, at) =>
      Math.max(title.length, ...rows.map((row) => row[at]?.length ?? 0)),
    );
    const rule = widths.map((width) => '-'.repeat(width));
    return [head, rule, ...rows].map(
      (row) => `| ${widths.map((width, at) => (row[at] ?? '').padEnd(width)).join(' | ')} |`,
    );
  }

  async #runToFile(suite: string, path: string, stop: AbortSignal): Promise<boolean> {
    await using output = await open(path, 'w');
    // npm does not pass a signal on to the suite's servers and guests, so they get a process group of their own.
    const child = spawn('npm', ['--silent', 'test', '--', suite], {
      cwd: this.#options.checkout,
      stdio: ['ignore', output.fd, output.fd],
      detached: true,
    });
    const end = (): void => {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGTERM');
    };
    if (stop.aborted) end();
    stop.addEventListener('abort', end);
    try {
      const [code] = (await once(child, 'exit')) as [number | null];
      return code === 0;
    } finally {
      stop.removeEventListener('abort', end);
    }
  }

  /** Returns nothing for a run of a commit that is not in the history of the checkout. */
  async #lastRun(suite: string): Promise<KnownRun | undefined> {
    let run: SuiteRun;
    try {
      run = JSON.parse(await readFile(join(this.#options.directory, `${suite}.json`), 'utf8')) as SuiteRun;
      await this.#git('merge-base', '--is-ancestor', run.commit, 'HEAD');
    } catch (error) {
      if (error instanceof HostCommandError || (error as NodeJS.ErrnoException).code === 'ENOENT')
        return undefined;
      throw error;
    }
    return { ...run, laterCommits: Number(await this.#git('rev-list', '--count', `${run.commit}..HEAD`)) };
  }

  async #cleanCommit(): Promise<string> {
    const changes = await this.#git('status', '--short');
    if (changes !== '')
      throw new CheckoutError(
        `a result belongs to a commit; commit these changes, or edit in another checkout:\n${changes}`,
      );
    return await this.#git('rev-parse', 'HEAD');
  }

  async #git(...args: readonly string[]): Promise<string> {
    return (await runHostCommand(['git', ...args], { cwd: this.#options.checkout })).trimEnd();
  }
}

function cellsOf(run: KnownRun | undefined): string[] {
  if (run === undefined) return ['not run'];
  return [
    run.passed ? 'passed' : 'FAILED',
    run.commit.slice(0, SHOWN_COMMIT_CHARACTERS),
    String(run.laterCommits),
    String(Math.ceil(run.durationMs / MINUTE_MS)),
    run.counts ?? 'no result; see its output',
  ];
}
