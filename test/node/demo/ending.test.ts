import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { pathToFileURL } from 'node:url';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';

const ENDING = pathToFileURL(join(import.meta.dirname, 'ending.ts')).href;

/** Leaves a child with open pipes and a timer running, as a failed demo leaves its agent. */
async function runDemo(end: string): Promise<{ code: number | null; output: string }> {
  const script = `
    import { spawn } from 'node:child_process';
    import { runAndExit } from '${ENDING}';
    await runAndExit(async () => {
      const child = spawn('sleep', ['600'], { stdio: 'pipe' });
      setInterval(() => undefined, 1_000);
      process.stdout.write(\`child \${child.pid}\\n\`);
      await Promise.resolve();
      ${end}
    });`;
  const demo = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let output = '';
  demo.stdout.on('data', (data: Buffer) => (output += data.toString()));
  const [code] = (await once(demo, 'close')) as [number | null];
  process.kill(Number(/child (\d+)/.exec(output)?.[1]), 'SIGKILL');
  return { code, output };
}

describe('the demo', () => {
  it('exits with 1 and the reason when a step fails, although a child still runs', async () => {
    const { code, output } = await runDemo("throw new Error('expected: it ran');");
    expect(code).toBe(1);
    expect(output).toMatch(/\nA step failed: expected: it ran\n$/);
  });

  it('exits with 0 when every step succeeds', async () => {
    const { code, output } = await runDemo('');
    expect([code, output.includes('A step failed')]).toEqual([0, false]);
  });
});
