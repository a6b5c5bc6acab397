// Counts how often the kernel skipped one of the agent's BPF programs. Some kernels do that while another task is
// preempted inside the same program on the same CPU, and the operation is then allowed without a check.

import { FILE_HOOKS, type FileHook, isFileHook } from '../file-checks.ts';

/** The hooks of the file checks that can deny. The `open` hook only reports, so skipping it allows nothing. */
const DENYING_HOOKS = FILE_HOOKS.filter((hook) => hook !== 'open');

export interface ProgramMisses {
  /** How often the kernel skipped any program that can deny. */
  readonly total: bigint;
  /**
   * How often the kernel skipped each program, except for file checks that only learning needed. An exec ran unchecked
   * only if all copies of the exec check were skipped. A file check has no copies, so each of its skips counts.
   */
  readonly byProgram: ReadonlyMap<string, bigint>;
}

export interface MissSources {
  readonly execPrograms: readonly string[];
  /** Reads the kernel's count of skips for a program. Returns undefined while the program is not attached. */
  readonly read: (name: string) => { readonly id: number; readonly misses: bigint } | undefined;
  /** Returns the hooks of the file checks that a policy has needed at any time since the previous call. */
  readonly takeEnforcedHooks: () => ReadonlySet<FileHook>;
}

/**
 * Returns a function that reads how often the kernel skipped the agent's BPF programs instead of running them. The
 * counts never decrease, even when a program is detached or replaced.
 */
export function createMissReader(sources: MissSources): () => ProgramMisses {
  const names = [...sources.execPrograms, ...DENYING_HOOKS];
  const previousById = new Map<number, bigint>();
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
