/**
 * A computation that can be paused, for work whose size a tenant controls. It yields wherever it may be interrupted, so
 * that a server can answer other requests in between. A command-line tool runs it at once with {@link finishSteps}.
 */
export type Steps<Result = void> = Generator<undefined, Result, undefined>;

export function finishSteps<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
