/**
 * Work whose size a tenant decides. It yields wherever it may be interrupted, so that a program can answer others in
 * between. A command-line tool calls {@link finishSteps}.
 */
export type Steps<Result = void> = Generator<undefined, Result, undefined>;

export function finishSteps<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
