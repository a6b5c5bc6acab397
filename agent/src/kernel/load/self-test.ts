import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { Native } from '../native.ts';
import type { NodeSettings } from '../node-settings.ts';

export const FTRACE_SWITCH = '/proc/sys/kernel/ftrace_enabled';
/**
 * How often the test exec is tried. One attempt can fail although the program works: a kernel with preemption can skip
 * the program, and a command such as `agent override` can overwrite the test's setting.
 */
const ATTEMPTS = 4;
const PAUSE_MS = 50;

/**
 * Makes a test exec to find out whether the kernel calls the BPF program. Returns undefined if it does. Otherwise it
 * returns a description of the problem, or rejects if a test exec has itself failed.
 */
export async function testProgram(
  native: Pick<Native, 'executeItself'>,
  settings: Pick<NodeSettings, 'setSelfTest' | 'selfTest'>,
): Promise<string | undefined> {
  let failure: Error | undefined;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    if (attempt > 0) await delay(PAUSE_MS);
    // Give the test process a random name of four ASCII characters, and write those four bytes to the `settings` map.
    // When the BPF program sees an exec by that name, it inverts the bits in the map. Inverted bytes are not ASCII, so
    // that answer cannot be confused with the name from another test.
    const name = randomBytes(3).toString('base64url');
    const word = Buffer.from(name).readUInt32LE();
    settings.setSelfTest(word);
    try {
      await native.executeItself(name);
    } catch (error) {
      failure = error as Error;
    }
    const isCalled = settings.selfTest() === ~word >>> 0;
    settings.setSelfTest(0);
    if (isCalled) return undefined;
  }
  if (failure !== undefined) throw failure;
  return describeNotCalled(await readFile(FTRACE_SWITCH, 'utf8').catch(() => undefined));
}

/**
 * Returns the message for a kernel that does not call the attached program, with the likely cause and its remedy.
 * @param ftraceSwitch the text of /proc/sys/kernel/ftrace_enabled
 */
export function describeNotCalled(ftraceSwitch: string | undefined): string {
  const why =
    ftraceSwitch?.trim() === '0'
      ? 'kernel.ftrace_enabled is 0. On the node, run: sysctl -w kernel.ftrace_enabled=1'
      : 'the compiler may have optimized the hook away in this kernel. If the agent attaches by fmod_ret, ' +
        "add bpf to the boot option lsm=. Otherwise use a distribution's stock kernel";
  return `no exec is checked, because the kernel does not call the attached program: ${why}`;
}
