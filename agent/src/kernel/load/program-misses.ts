// Counts the runs of the BPF programs that the kernel has skipped.

import { FILE_HOOKS, type FileHook, isFileHook } from '../file-checks.ts';

/** The open hook only reports, so skipping it allows nothing. */
const DENYING_HOOKS = FILE_HOOKS.filter((hook) => hook !== 'open');

export interface ProgramMisses {
  /** The skips of all programs that can deny. */
  readonly total: bigint;
  /**
   * The skips by program, without those of a file check that only learning needed. An exec has passed unchecked only if
   * every program of the attachment was skipped. A file check has no copy.
   */
  readonly byProgram: ReadonlyMap<string, bigint>;
}

export interface MissSources {
  readonly execPrograms: readonly string[];
  /** The kernel's counter of a program. Undefined while the program is not attached. */
  readonly read: (name: string) => { readonly id: number; readonly misses: bigint } | undefined;
  /** The file checks that a policy has needed at any time since the previous call. */
  readonly takeEnforcedHooks: () => ReadonlySet<FileHook>;
}

/** Returns a function that reads the counters. No count falls when a program is detached or replaced. */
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
