// Chooses which shell commands of one caller are kept, so that a rule can later be suggested from them. Both the list
// of violations and learning use this sample. A command's "shape" is what remains of it without its values.
import { isDeepStrictEqual } from 'node:util';
import { type CommandStructure, findAddedPart, type ShellCommand, structureOf } from './command-structure.ts';
import { findPatterns } from './value-patterns.ts';

/**
 * Once a sample has this many commands that differ only in their values, it keeps a further such command only if that
 * would change the suggested rule.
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
   * The most commands to keep in total. If injections such as `ping a; id` have filled the sample, the original
   * `ping a` must still fit, or they would not be recognized. The room beyond `regular` plus `additions` is reserved
   * for that.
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
   * Adds a command to the sample. It is not added if it would not change the suggested rule (`covered`), or if there is
   * no room (`full`).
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
