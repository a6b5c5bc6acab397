import { mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runGuestSuite } from '../../harness/vm/guest-suite.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';

/** The host-package suite: each package of the agent enforces in a guest with systemd. */
export const run: RunSuite = async (report) => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-packages-'));
  try {
    await runHostCommand([NODE_BINARY, 'tools/release/host-package/main.ts', '--output', directory], {
      cwd: REPOSITORY,
    });
    await runHostCommand(['npm', 'pack', '--pack-destination', directory], { cwd: REPOSITORY });
    // The guest has no compiler, so the first use of the npm package's agent happens here.
    await runHostCommand([NODE_BINARY, 'dist/npm/bin/runtime-enforcer-agent.cjs', '--version'], {
      cwd: REPOSITORY,
      env: { XDG_CACHE_HOME: directory },
    });
    await rename(join(directory, 'runtime-enforcer'), join(directory, 'compiled'));
    await runGuestSuite(
      {
        kernel: '6.12',
        init: 'systemd',
        containerd: true,
        mayReboot: true,
        payload: [{ path: '/run/payload/packages', source: directory }],
        files: [join(import.meta.dirname, 'host.guest.test.ts')],
        timeoutMs: 1_800_000,
        testTimeoutMs: 600_000,
      },
      report,
    );
    return report.result();
  } finally {
    await rm(directory, { recursive: true });
  }
};
