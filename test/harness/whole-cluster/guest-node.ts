import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { kubernetesBinary } from '../control-plane/kubernetes-binary.ts';
import { eventually } from '../runner/eventually.ts';
import { logIfFailed } from '../runner/failed-commands.ts';
import { bundleForGuest } from '../vm/guest-bundle.ts';
import { COARSE_TIMERS, type GuestOptions, runInGuest } from '../vm/guest.ts';
import { NODE_ADDRESS, TAP } from './cluster-network.ts';
import { CONTROL_PORT, createNodeFiles, type KubeletCredentials, SUPERVISOR } from './node-files.ts';
import type { NodeCommandResult } from './node-supervisor.ts';

const MEMORY_MIB = 4_096;
const RELEASE_LIMIT_MS = 5_000;
const COMMAND_LIMIT_MS = 130_000;
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const QUESTION_LIMIT_MS = 5_000;
const REBOOT_LIMIT_MS = 240_000;
const POWER_OFF_LIMIT_MS = 15_000;
/** The lifetime of the node, long enough for an interactive demo. */
const LIFETIME_MS = 86_400_000;
const CONTROL = `http://${NODE_ADDRESS}:${CONTROL_PORT}`;

/** A virtual machine with containerd, kubelet and the product's images. */
export interface GuestNode {
  /** Runs a program on the node as root. */
  run(...argv: readonly string[]): Promise<NodeCommandResult>;
  /** Runs a program and returns its output. @throws Error with its stderr if it fails */
  read(...argv: readonly string[]): Promise<string>;
  /** @throws Error with the console output if the guest has exited */
  assertRunning(): void;
  /** The supervisor and kernel output so far. */
  readonly output: readonly string[];
  /**
   * Resets the node without stopping its pods, and waits until it responds.
   *
   * @param before a shell command that runs first. By default, it writes everything to the disk.
   */
  reboot(before?: string): Promise<void>;
  /**
   * Replaces the machine with one that has a fresh disk, and waits until it responds.
   *
   * @param append additional kernel command-line arguments
   */
  replace(append: string): Promise<void>;
  /** Powers the machine off, or kills it if it does not respond. */
  stop(): Promise<void>;
}

/**
 * Starts the guest without waiting for the node to become ready.
 *
 * @param disk see assets-disk.ts
 * @param containerd a directory with a containerd to use instead of Debian's
 */
export async function startGuestNode(
  disk: string,
  containerd: string | undefined,
  credentials: KubeletCredentials,
): Promise<GuestNode> {
  const payload = createNodeFiles(await kubernetesBinary('kubelet'), containerd, credentials);
  return await startSupervisedGuest({ disk, payload, memoryMib: MEMORY_MIB });
}

type GuestParts = Required<Pick<GuestOptions, 'disk' | 'payload' | 'memoryMib'>>;

/** Starts a guest at the node's address that runs the host's commands, and kubelet if the payload has it. */
export async function startSupervisedGuest(parts: GuestParts): Promise<GuestNode> {
  const source = await bundleForGuest(
    `import ${JSON.stringify(join(import.meta.dirname, 'node-supervisor.ts'))};\n`,
  );
  const payload = [...parts.payload, { path: SUPERVISOR, source }];
  const output: string[] = [];
  const start = (append: string): Machine => startMachine({ ...parts, payload }, append, output);
  let machine = start('');
  const ask = async (argv: readonly string[], limitMs: number): Promise<NodeCommandResult> => {
    const response = await fetch(`${CONTROL}/run`, {
      method: 'POST',
      body: JSON.stringify(argv),
      signal: AbortSignal.timeout(limitMs),
    });
    return (await response.json()) as NodeCommandResult;
  };
  const run = async (...argv: readonly string[]): Promise<NodeCommandResult> => {
    const result = await ask(argv, COMMAND_LIMIT_MS);
    logIfFailed(argv, result);
    return result;
  };
  const bootId = async (): Promise<string> => (await ask(['cat', BOOT_ID], QUESTION_LIMIT_MS)).stdout;
  return {
    run,
    async reboot(before = 'sync') {
      const previous = await bootId();
      // The response must be sent before the reset.
      await run('sh', '-c', `(sleep 1; ${before}; echo b > /proc/sysrq-trigger) > /dev/null 2>&1 &`);
      await eventually(
        'the node answers after its reboot',
        async () => {
          const now = await bootId();
          return now !== '' && now !== previous ? true : undefined;
        },
        REBOOT_LIMIT_MS,
      );
    },
    async read(...argv) {
      const { code, stdout, stderr } = await run(...argv);
      if (code === 0) return stdout;
      throw new Error(`on the node, ${argv.join(' ')} ended with code ${code}: ${stderr}`);
    },
    assertRunning() {
      const end = machine.end();
      if (end !== undefined) throw new Error(`the node ended ${end}`);
    },
    output,
    async replace(append) {
      await machine.stop();
      machine = start(append);
      await eventually(
        'the replacement machine responds',
        async () => ((await bootId()) === '' ? undefined : true),
        REBOOT_LIMIT_MS,
      );
    },
    stop: async () => await machine.stop(),
  };
}

/** One run of QEMU. */
interface Machine {
  /** Describes the exit; undefined while QEMU runs. */
  end(): string | undefined;
  /** Powers the machine off, or kills it if it does not respond. */
  stop(): Promise<void>;
}

function startMachine(parts: GuestParts, append: string, output: string[]): Machine {
  const kill = new AbortController();
  let end: string | undefined;
  const ended = runInGuest({
    kernel: '6.12',
    mayReboot: true,
    ...parts,
    append: `${COARSE_TIMERS} ${append}`,
    network: { tap: TAP },
    command: ['node', SUPERVISOR],
    timeoutMs: LIFETIME_MS,
    onLine: (line) => void output.push(line),
    signal: kill.signal,
  }).then(
    ({ exitCode, consoleLog }) => (end = `with code ${exitCode}\n${consoleLog}`),
    (error: unknown) => (end = `: ${String(error)}`),
  );
  return {
    end: () => end,
    async stop() {
      const budget = AbortSignal.timeout(RELEASE_LIMIT_MS);
      await fetch(`${CONTROL}/release`, { method: 'POST', signal: budget }).catch(() => undefined);
      const forget = new AbortController();
      await Promise.race([
        ended,
        sleep(POWER_OFF_LIMIT_MS, undefined, { signal: forget.signal }).catch(() => undefined),
      ]);
      forget.abort();
      kill.abort();
      await ended;
    },
  };
}
