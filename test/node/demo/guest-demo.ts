import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { AGENT_PROGRAM } from '../../harness/runtime/agent-process.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import { bundleForGuest } from '../../harness/vm/guest-bundle.ts';
import { type GuestResult, runInGuest } from '../../harness/vm/guest.ts';
import { REPORT_SERVER_IN_GUEST } from './report-server.ts';

/** The kernel of Debian stable. */
export const DEMO_KERNEL = '6.12';

const GUEST_BUDGET_MS = 600_000;
const DEMO_IN_GUEST = '/run/payload/demo.mjs';

export interface DemoOptions {
  onLine: (line: string) => void;
  /** Forces monitor mode with `agent override`, so that a test can see the demo fail. */
  forceMonitor?: boolean;
}

/** Runs the demo in a guest. The exit code is 0 only if every step succeeds. */
export async function runDemoInGuest({ onLine, forceMonitor = false }: DemoOptions): Promise<GuestResult> {
  const demo = join(import.meta.dirname, 'demo.guest.ts');
  const payload = [
    ...(await agentPayload()),
    { path: DEMO_IN_GUEST, source: await bundleForGuest(`import ${JSON.stringify(demo)};`) },
    { path: REPORT_SERVER_IN_GUEST, source: await buildReportServer() },
  ];
  // The override fails until the agent has loaded the BPF program.
  const hold = `until node ${AGENT_PROGRAM} override --mode monitor; do sleep 0.2; done >/dev/null 2>&1 &`;
  return await runInGuest({
    kernel: DEMO_KERNEL,
    containerd: true,
    payload,
    command: forceMonitor ? ['sh', '-c', `${hold} exec node ${DEMO_IN_GUEST}`] : ['node', DEMO_IN_GUEST],
    timeoutMs: GUEST_BUDGET_MS,
    onLine,
  });
}

/** Compiles report-server.c, and returns the path of the program. It is static, because the pod's image has no libraries. */
async function buildReportServer(): Promise<string> {
  const source = join(import.meta.dirname, 'report-server.c');
  const make = async (directory: string) => {
    const flags = ['-O2', '-Wall', '-Werror', '-static', '-s'];
    await runHostCommand(['cc', ...flags, '-o', join(directory, 'server'), source]);
  };
  const key = contentKey([await readFile(source)]);
  const asset = { kind: 'report-server', key, title: "the demo's web application", make };
  return join(await cachedAsset(asset), 'server');
}
