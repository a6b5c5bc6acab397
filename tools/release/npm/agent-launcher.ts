import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempDisposableSync, renameSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { cacheDirectory } from '../../host/cache.ts';
import { printProgress } from '../../host/progress.ts';

const REQUIREMENTS =
  'the agent is compiled at its first use, which needs Linux, make, g++ 11 or later, clang, llvm and libbpf-dev; install them, or use the Debian package';

/**
 * The variables for `make`. The empty `LDFLAGS` links the addon against the shared libstdc++, because some hosts have
 * no static libstdc++. That is safe, because this addon runs only on the host that builds it.
 */
const MAKE_VARIABLES = ['NODE_MODULES=headers', 'LDFLAGS='];

/** The directories of the package that have a Makefile. */
const NATIVE_PARTS = [
  { directory: 'bpf', title: 'the kernel program' },
  { directory: 'agent/native', title: 'the native addon' },
] as const;

/** Describes where the npm package keeps the agent, whose native parts are compiled on the user's machine. */
export interface PackagedAgent {
  /** The directory that holds `bundle/`, and the sources of the native parts under their paths in the repository. */
  readonly sources: string;
  /** A digest of all files in `sources`, which names the compiled agent in the cache. */
  readonly key: string;
  /** The files that `make` builds, with paths relative to `sources`. */
  readonly builtFiles: readonly string[];
}

/**
 * Runs the agent in this process. The first use compiles the agent's native parts in the user's cache directory,
 * because the directory of the npm package may be read-only.
 */
export async function launchAgent(agent: PackagedAgent): Promise<void> {
  const directory = join(cacheDirectory(), `npm-agent-${process.arch}-${agent.key}`);
  try {
    if (!existsSync(directory)) compile(agent, directory);
  } catch (error) {
    console.error(`error: ${describeError(error)}`);
    process.exitCode = 1;
    return;
  }
  await import(pathToFileURL(join(directory, 'agent.mjs')).href);
}

function compile({ sources, builtFiles }: PackagedAgent, target: string): void {
  if (process.platform !== 'linux') throw new Error(REQUIREMENTS);
  mkdirSync(dirname(target), { recursive: true });
  using work = mkdtempDisposableSync(`${target}.`);
  cpSync(sources, work.path, { recursive: true });
  for (const { directory, title } of NATIVE_PARTS) {
    printProgress(`compiling ${title}; only the first use does this`);
    const { status } = spawnSync('make', ['-s', `-j${availableParallelism()}`, ...MAKE_VARIABLES], {
      cwd: join(work.path, directory),
      // Send make's output to stderr, so that stdout carries only the agent's own output.
      stdio: ['ignore', 2, 2],
    });
    if (status !== 0) throw new Error(`${title} cannot be built: ${REQUIREMENTS}`);
  }
  for (const file of builtFiles) renameSync(join(work.path, file), join(work.path, 'bundle', basename(file)));
  // Another process may have compiled the agent in the meantime. In that case, keep its result.
  if (!existsSync(target)) renameSync(join(work.path, 'bundle'), target);
}
