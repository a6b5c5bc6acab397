// Keeps a small sample of the shell commands that one caller ran, from which a rule can later be suggested. Both
// violations and learning use such a sample. Two commands have the same "shape" if they differ only in their values, as
// `gzip a.log` and `gzip b.log` do.
import { isDeepStrictEqual } from 'node:util';
import { type CommandStructure, findAddedPart, type ShellCommand, structureOf } from './command-structure.ts';
import { findPatterns } from './value-patterns.ts';

/**
 * How many commands that differ only in their values, such as `gzip a` and `gzip b`, count as a full sample. A further
 * such command is kept only if it would change what is known about the values. A rule can be suggested from fewer.
 */
export const SAMPLE_OF_SHAPE = 6;

export interface SampleLimits {
  readonly ofOneShape: number;
  /** The most commands to keep that do not look like an injection into another kept command. */
  readonly regular: number;
  /**
   * The most commands to keep that look like an injection into another kept command, as `ping a; id` does for `ping a`.
   */
  readonly additions: number;
  /**
   * The most commands to keep in total. An original command that arrives after its injections may exceed the other
   * limits, but not this one. Without `ping a`, for example, `ping a; id` would not be recognized as an injection.
   */
  readonly all: number;
}

interface Kept {
  readonly structure: CommandStructure;
  isAddition: boolean;
}

export class CommandSample {
  readonly #kept: Kept[] = [];

  /**
   * Tries to add a command to the sample. Returns `kept` if it was added, `covered` if the sample already has enough
   * similar commands to suggest a rule for it, and `full` if there is no room.
   */
  admit(command: ShellCommand, limits: SampleLimits): 'kept' | 'covered' | 'full' {
    const structure = structureOf(command);
    const similar = this.#kept.map((each) => each.structure).filter(({ shape }) => shape === structure.shape);
    const isCovered =
      similar.length >= limits.ofOneShape &&
      isDeepStrictEqual(findPatterns(similar), findPatterns([...similar, structure]));
    if (isCovered) return 'covered';

    const isAddition = this.isAddition(command);
    const extending = this.#kept.filter((each) => findAddedPart(each.structure, structure) !== undefined);
    const alike = this.#kept.filter((each) => each.isAddition === isAddition).length;
    const isWithinLimits =
      alike < (isAddition ? limits.additions : limits.regular) &&
      this.#kept.length < limits.regular + limits.additions;
    const isAttacked = !isAddition && extending.length > 0;
    if (this.#kept.length >= limits.all || !(isWithinLimits || isAttacked)) return 'full';
    for (const each of extending) each.isAddition = true;
    this.#kept.push({ structure, isAddition });
    return 'kept';
  }

  isAddition(command: ShellCommand): boolean {
    const structure = structureOf(command);
    return this.#kept.some((base) => findAddedPart(structure, base.structure) !== undefined);
  }
}
