import { join } from 'node:path';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runTest } from '../../harness/runner/run-test.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { runDemoInGuest } from './guest-demo.ts';

/** A successful demo prints these lines in this order. */
const EXPECTED_LINES = [
  '✔ the proposal lists /bin/sh, /usr/bin/date, /usr/bin/sleep',
  '✔ the agent loaded the policy into the kernel',
  '✔ the violation was reported',
  '✔ /usr/bin/id was denied',
  '✔ /usr/bin/date ran',
  '✔ the denial was reported',
  '✔ /usr/bin/id ran',
  '✔ /tmp/miner was denied',
  '✔ the denial was reported',
  '✔ the injected command ran',
  '✔ a name with a space was served',
  '✔ the injection got no shell',
  '✔ the denial was reported',
  'The agent is killed (SIGKILL)',
  '✔ /tmp/miner was denied',
  '✔ a name with a space was served',
  '✔ the injection got no shell',
];

/** Checks that `npm run demo` succeeds, and that it fails when enforcement does not work. */
export const run: RunSuite = async (report) => {
  await runTest(report, 'shows every step and exits with 0', async () => {
    const output = await runHostCommand([process.execPath, join(import.meta.dirname, 'main.ts')]);
    requireInOrder(output, EXPECTED_LINES);
    report.note(/Done in .*/.exec(output)?.[0] ?? 'the demo printed no duration');
  });
  await runTest(report, 'exits with 1 and the reason when an unlisted executable is not denied', async () => {
    const lines: string[] = [];
    const { exitCode } = await runDemoInGuest({ forceMonitor: true, onLine: (line) => lines.push(line) });
    const output = lines.join('\n');
    if (exitCode !== 1) throw new Error(`exit code ${exitCode}, expected 1:\n${output}`);
    requireInOrder(output, [
      'The policy is switched to protect',
      'A step failed: expected: /usr/bin/id was denied',
    ]);
  });
  return report.result();
};

function requireInOrder(output: string, texts: readonly string[]): void {
  let from = 0;
  for (const text of texts) {
    const at = output.indexOf(text, from);
    if (at < 0) throw new Error(`expected ${JSON.stringify(text)} (in order) in:\n${output}`);
    from = at + text.length;
  }
}
