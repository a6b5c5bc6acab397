// Tracks the variables of a shell script during its analysis, and whether the current line is reached. After a branch,
// the states of all alternatives are merged.
import { mergeVariables, type Value, type Variables } from './values.ts';

/**
 * What is known at one point of a shell script, combined over all the ways in which the script can reach that point.
 */
export class ShellState {
  variables: Map<string, Value>;
  /**
   * The values that the variables had at each `return`, `break` and `continue` seen so far in the current shell
   * function, combined into at most one item. These values are merged into `variables` at the end of the function or
   * loop, where the script continues.
   */
  jumps: Variables[] = [];
  /** Whether the script is certain to run, and the current point is outside its optional branches and its loops. */
  isUnconditional: boolean;
  /** Whether an earlier command, such as `exit 0` or `exec`, may have ended the script successfully. */
  mayHaveEnded = false;
  /**
   * Whether the script has certainly ended before this point, for example through `exit`. It stays false while the
   * analysis visits all branches regardless of their conditions.
   */
  hasEnded = false;

  constructor(variables: Variables, { isUnconditional }: { readonly isUnconditional: boolean }) {
    this.variables = new Map(variables);
    this.isUnconditional = isUnconditional;
  }

  /** Whether the script is expected to reach this point. Earlier failures, such as `exit 1`, are disregarded. */
  get isCertain(): boolean {
    return this.isUnconditional && !this.mayHaveEnded && this.jumps.length === 0;
  }

  /**
   * Follows each alternative of a branch, starting from the same state each time, and merges the resulting variables.
   */
  branch<Choice>(choices: readonly Choice[], follow: (choice: Choice) => void): void {
    if (choices.length <= 1) {
      for (const choice of choices) follow(choice);
      return;
    }
    const { variables, isUnconditional, hasEnded } = this;
    this.isUnconditional = false;
    const results = choices.flatMap((choice) => {
      [this.variables, this.hasEnded] = [new Map(variables), hasEnded];
      follow(choice);
      return this.hasEnded ? [] : [this.variables];
    });
    this.hasEnded = results.length === 0;
    this.variables = this.hasEnded ? variables : mergeVariables(results);
    this.isUnconditional = isUnconditional;
  }

  /**
   * Runs `follow` as a subshell, whose changes do not affect this state. Returns the variables at the subshell's end.
   */
  inSubshell(follow: () => void): Variables {
    const { variables, mayHaveEnded, hasEnded, jumps } = this;
    [this.variables, this.jumps] = [new Map(variables), []];
    follow();
    const inner = this.variables;
    Object.assign(this, { variables, mayHaveEnded, hasEnded, jumps });
    return inner;
  }

  jump(): void {
    this.jumps = [mergeVariables([this.variables, ...this.jumps])];
  }

  /**
   * Called at the end of a function or a loop. The script can also get there through an earlier `return`, `break` or
   * `continue`, so the values that the variables had at those statements are merged in.
   */
  land(): void {
    this.variables = mergeVariables([this.variables, ...this.jumps]);
    this.hasEnded &&= this.jumps.length === 0;
  }
}
