// Recognizes containers that run on a kernel of their own, as under gVisor or Kata, where the agent cannot check execs.
// It remembers which runtime handlers start such containers.

import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { existsSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import type { NriPodSandbox } from '../nri/messages.ts';

/**
 * Matches the programs that run on the host for a container with a separate kernel: gVisor, and Kata's shim and
 * hypervisors.
 */
const SANDBOX_PROGRAMS =
  /^(?:runsc|runsc-sandbox|qemu-kvm|qemu-system-[\w-]+|cloud-hypervisor|firecracker|stratovirt|acrn-dm|containerd-shim-kata-v2)$/;
const MARKS = /^\/memfd:| \(deleted\)$/g;
const HANDLERS_MAX = 256;

/**
 * Thrown if a container's policy cannot be enforced on this node. The message gives the reason as part of a sentence.
 */
export class NotEnforceableError extends Error {
  override readonly name: string = 'NotEnforceableError';
  /** The policy that cannot be enforced. It is undefined if the problem affects all of the container's policies. */
  readonly policy: PolicyKey | undefined;

  constructor(message: string, policy?: PolicyKey) {
    super(message);
    this.policy = policy;
  }
}

/** Thrown if a container's programs appear to run on a kernel of their own, where the agent cannot check them. */
export class SandboxedRuntimeError extends NotEnforceableError {
  override readonly name = 'SandboxedRuntimeError';
  /** The runtime handler of the pod. It is empty for the runtime's default handler. */
  readonly handler: string;
  readonly program: string | undefined;

  /**
   * @param program the program that runs on the node for the container, such as `runsc`, or undefined if none is
   * visible
   */
  constructor(handler: string, program: string | undefined) {
    const named =
      handler === '' ? 'the default runtime handler' : `runtime handler ${JSON.stringify(handler)}`;
    const by = program ?? 'no process of it is on this node';
    super(`${named} runs its programs on a kernel of their own (${by}), where they cannot be checked`);
    this.handler = handler;
    this.program = program;
  }
}

/**
 * Returns the name of a process if it belongs to a sandbox such as gVisor or Kata, and otherwise undefined. It reads
 * /proc synchronously, because the runtime is waiting and /proc is in memory.
 */
export function sandboxProgram(pid: number): string | undefined {
  if (pid <= 0) return undefined;
  const names = [
    () => readlinkSync(`/proc/${pid}/exe`).replaceAll(MARKS, ''),
    () => readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0', 1)[0] ?? '',
  ];
  for (const read of names) {
    try {
      const name = basename(read());
      if (SANDBOX_PROGRAMS.test(name)) return name;
    } catch {
      // The process has ended, or is a kernel thread.
    }
  }
  return undefined;
}

/**
 * Remembers which runtime handlers (the `handler` of a RuntimeClass) start containers on a separate kernel, as gVisor
 * does. A handler can have any name, so the agent finds that out by observing the containers that each handler starts.
 */
export function createHandlerKinds(log: Logger) {
  const kinds = new Map<string, boolean>();
  const logged = new Set<string>();
  const note = (handler: string, isSandboxed: boolean): void => {
    if (kinds.size < HANDLERS_MAX || kinds.has(handler)) kinds.set(handler, isSandboxed);
  };
  return {
    /**
     * Returns an error if a pod runs on a separate kernel, as under gVisor. If the pod's process is visible on the
     * node, a process name such as `runsc` shows that. If the process is not visible, the function returns an error if
     * the most recently recorded container of the same runtime handler ran on a separate kernel.
     */
    sandboxError: ({ runtimeHandler, pid }: Pick<NriPodSandbox, 'runtimeHandler' | 'pid'>) => {
      const program = sandboxProgram(pid);
      if (program !== undefined) return new SandboxedRuntimeError(runtimeHandler, program);
      const isKnown = !isProcessPresent(pid) && kinds.get(runtimeHandler) === true;
      return isKnown ? new SandboxedRuntimeError(runtimeHandler, undefined) : undefined;
    },
    /**
     * Whether this runtime handler may start containers on a separate kernel, as gVisor does. The result is false only
     * if the handler's most recently recorded container ran on the node's own kernel.
     */
    mayBeSandboxed: (handler: string): boolean => kinds.get(handler) !== false,
    noteNative: (handler: string): void => note(handler, false),
    noteSandboxed({ handler, program, message }: SandboxedRuntimeError, phase: 'starting' | 'running'): void {
      // Mark the runtime handler as one that uses a separate kernel only if a program such as `runsc` was really seen.
      // A missing process is not enough. A tenant could get its own process killed before the start, and so cause an
      // ordinary handler to be marked.
      if (phase === 'starting' && program !== undefined) note(handler, true);
      const text = `containers of a runtime handler are neither learned nor enforced: ${message}`;
      if (!logged.has(handler)) log.warn({ runtimeHandler: handler }, text);
      logged.add(handler);
    },
  };
}

export function isProcessPresent(pid: number): boolean {
  return pid > 0 && existsSync(`/proc/${pid}`);
}
