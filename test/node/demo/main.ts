import { DEMO_KERNEL, runDemoInGuest } from './guest-demo.ts';

async function main(): Promise<number> {
  const start = performance.now();
  process.stdout.write(
    `Booting Debian's kernel ${DEMO_KERNEL} with containerd and the agent in a virtual machine ...\n`,
  );
  const result = await runDemoInGuest({ onLine: (line) => process.stdout.write(`${line}\n`) });
  const seconds = ((performance.now() - start) / 1_000).toFixed(1);
  if (result.exitCode === 0) {
    process.stdout.write(`\nDone in ${seconds} s, including the boot.\n`);
    return 0;
  }
  process.stderr.write(
    `\nThe demo failed after ${seconds} s. The machine's console:\n${result.consoleLog}\n`,
  );
  return 1;
}

process.exitCode = await main();
