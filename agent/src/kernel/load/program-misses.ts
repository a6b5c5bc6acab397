// Counts how often the kernel skipped one of the agent's BPF programs. Some kernels do that while another task is
// preempted inside the same program on the same CPU, and the operation is then allowed without a check.

import { FILE_HOOKS, type FileHook, isFileHook } from '../file-checks.ts';

/**
 * The kernel hooks at which the checks of interpreters and libraries can deny something. The program at the `open` hook
 * only reports, so nothing is wrongly allowed if the kernel skips it.
 */
const DENYING_HOOKS = FILE_HOOKS.filter((hook) => hook !== 'open');

export interface ProgramMisses {
  /** How often the kernel skipped any program that can deny. */
  readonly total: bigint;
  /**
   * For each BPF program that can deny, by name, how often the kernel skipped it instead of running it. Skips are left
   * out if only learning has needed the program since the previous read.
   *
   * The exec check can be attached in several copies, and an exec ran unchecked only if all copies were skipped. The
   * checks of interpreters and libraries have no copies, so each of their skips is a missed check.
   */
  readonly byProgram: ReadonlyMap<string, bigint>;
}

export interface MissSources {
  readonly execPrograms: readonly string[];
  /**
   * Returns how often the kernel has skipped the named BPF program instead of running it. Returns undefined while the
   * program is not attached.
   */
  readonly read: (name: string) => { readonly id: number; readonly misses: bigint } | undefined;
  /**
   * Returns the kernel hooks, such as `mmap`, at which a policy has needed a check at any time since the previous call.
   */
  readonly takeEnforcedHooks: () => ReadonlySet<FileHook>;
}

/**
 * Returns a function that reads how often the kernel skipped the agent's BPF programs instead of running them. The
 * counts never decrease, even when a program is detached or replaced. Those of the checks of interpreters and libraries
 * start at 0, even if the agent has kept the programs of the previous agent.
 */
export function createMissReader(sources: MissSources): () => ProgramMisses {
  const names = [...sources.execPrograms, ...DENYING_HOOKS];
  const previousById = new Map<number, bigint>();
  // It is not known which of a kept program's earlier skips happened while only learning needed the program.
  for (const hook of DENYING_HOOKS) {
    const program = sources.read(hook);
    if (program !== undefined) previousById.set(program.id, program.misses);
  }
  const byProgram = new Map(names.map((name) => [name, 0n]));
  let total = 0n;
  return () => {
    const programs = new Map(names.map((name) => [name, sources.read(name)]));
    const enforced = sources.takeEnforcedHooks();
    for (const [name, program] of programs) {
      if (program === undefined) continue;
      const added = program.misses - (previousById.get(program.id) ?? 0n);
      previousById.set(program.id, program.misses);
      total += added;
      if (!isFileHook(name) || enforced.has(name)) byProgram.set(name, (byProgram.get(name) ?? 0n) + added);
    }
    return { total, byProgram: new Map(byProgram) };
  };
}
