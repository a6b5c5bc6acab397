import { existsSync } from 'node:fs';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { builtFiles } from '../base/built-files.ts';
import { runAgent } from '../commands/run.ts';
import { readRunOptions } from '../options/run-options.ts';
import { loadNative } from '../kernel/addon.ts';
import { acquireOwnership } from '../kernel/owner-lock.ts';
import { createFakeKernel, fakeEvent } from './fake-kernel.ts';
import type { SupportedNode } from '../node/kernel-side.ts';

/**
 * Runs a cluster agent with an in-memory kernel and the agent's flags. The directory `FAKE_NODE` represents the node.
 * SIGUSR2 causes a violation in each container. `FAKE_READ_MS` delays each reading of the kernel's counters.
 * SIGHUP advances the monotonic clock by three minutes. While the file `hang-POD` exists in `FAKE_NODE`, the agent of
 * that pod does not finish loading the eBPF program. While the file `keep-POD` exists, the agent does not finish
 * closing the kernel, and so keeps the node's lock.
 */
const directory = process.env['FAKE_NODE'] ?? '';
const readMs = Number(process.env['FAKE_READ_MS'] ?? 0);
const native = loadNative(builtFiles().addon);
const lockPath = join(directory, 'owner.lock');
const openedBy = join(directory, 'opened-by');

/** Detects two agents that have the kernel open at the same time. */
async function claim(): Promise<void> {
  const other = Number(await readFile(openedBy, 'utf8').catch(() => '0'));
  if (other !== process.pid && (await hasFilesOpen(other))) {
    await writeFile(join(directory, 'overlap'), `${other} ${process.pid}`);
  }
  await writeFile(openedBy, String(process.pid));
}

/** A zombie still accepts signals, but its files are closed before its locks are released. */
async function hasFilesOpen(pid: number): Promise<boolean> {
  const files = await readdir(`/proc/${pid}/fd`).catch(() => []);
  return files.length > 0;
}

let report = (): void => undefined;
process.on('SIGUSR2', () => report());

let skippedMs = 0;
const realNow = performance.now.bind(performance);
performance.now = () => realNow() + skippedMs;
process.on('SIGHUP', () => (skippedMs += 180_000));

async function waitWhileFileExists(prefix: 'hang' | 'keep'): Promise<void> {
  while (existsSync(join(directory, `${prefix}-${process.env['POD_NAME'] ?? ''}`))) await sleep(50);
}

function fakeFit(): SupportedNode {
  return {
    lockPath,
    own: (wait) => acquireOwnership(native, lockPath, wait),
    ownNow: () => acquireOwnership(native, lockPath),
    openCgroupTree: () => createFakeKernel().tree,
    removeEnforcement: () => writeFile(join(directory, 'cleared'), ''),
    async open() {
      await waitWhileFileExists('hang');
      await claim();
      const kernel = createFakeKernel();
      report = () => kernel.deliver([...kernel.binder.containers()].map((container) => fakeEvent(container)));
      return {
        ...kernel,
        enforcer: { ...kernel.enforcer, seen: () => sleep(readMs, kernel.seen) },
        async close() {
          report = () => undefined;
          await waitWhileFileExists('keep');
          await rm(openedBy);
        },
      };
    },
  };
}

// The program is bundled as a script and not as a module, so top-level `await` is not available.
void runAgent(readRunOptions(process.argv.slice(2), process.env), fakeFit).then((code) => process.exit(code));
