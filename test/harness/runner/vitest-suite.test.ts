import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createSuiteReport } from './report.ts';
import { runVitestSuite } from './vitest-suite.ts';

const HEAD = `
import { logIfFailed } from ${JSON.stringify(join(import.meta.dirname, 'failed-commands.ts'))};
function run(name) {
  logIfFailed([name, 'now'], { code: 1, stdout: '', stderr: 'cause of ' + name });
  return 1;
}`;
const FILES = {
  'set-up.test.js': `beforeAll(() => { expect(run('install')).toBe(0); }); it('waits', () => {});`,
  'tests.test.js': `describe('group', () => {
    it('passes', () => { run('refuse'); });
    it('fails', () => { expect(run('promote')).toBe(0); });
  });`,
};

it('prints the failed commands of a failed test or set-up, and why its tests did not run', async () => {
  const root = await mkdtemp(join(tmpdir(), 'vitest-suite-'));
  onTestFinished(async () => await rm(root, { recursive: true }));
  for (const [name, body] of Object.entries(FILES)) await writeFile(join(root, name), `${HEAD}\n${body}`);
  const lines: string[] = [];
  const report = createSuiteReport('sample', (line) => lines.push(line));
  const { failures } = await runVitestSuite(report, ['--root', root, '--globals', '--maxWorkers=1']);
  const messageOf = (end: string) => failures.find(({ test }) => test.endsWith(end))?.message;

  expect(messageOf('the file')).toMatch(/install now: exit code 1\n.*cause of install/);
  expect(messageOf('group fails')).toMatch(/promote now: exit code 1\n.*cause of promote/);
  expect(messageOf('group fails')).not.toMatch(/cause of (refuse|install)/);
  expect(lines.join('\n')).toMatch(/waits.*not run; see the failure in its file/);
});
