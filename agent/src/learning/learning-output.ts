import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import type { ExecOrigin } from '@runtime-enforcer/api/resources/exec-origin';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ExecTraits } from '@runtime-enforcer/api/learning/learned-paths';
import type { BoundContainer } from '../base/bound-container.ts';

/** A summary of one or more execs of the same path in one container. */
export interface Execs extends ExecTraits {
  readonly origin: ExecOrigin;
  /**
   * The number of execs. It is 0 if nothing was executed, and this object only adds details to a known path, such as
   * the libraries that were loaded. Such an object is ignored if the path has not been recorded yet.
   */
  readonly count: number;
  /** The time of the first exec, in milliseconds since 1970. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** Where the learner stores proposals: in files or on the API server. */
export interface LearningOutput {
  start(): Promise<void> | void;
  /**
   * Buffers execs until they are written to a proposal. It never blocks: if the buffer is full, it drops the execs and
   * counts them in a metric.
   */
  add(container: BoundContainer, path: ExecutablePath, execs: Execs, kind: 'new' | 'repeat'): void;
  /**
   * Returns whether the container is being learned. Only then must the caller keep passing its repeated execs to `add`.
   */
  isLearning(containerId: string): boolean;
  /**
   * Called when the kernel has counted execs of a container, but the learner does not know which program they started.
   * The kernel's counters hold no paths, and the learner may not have received the event with the path yet, or may not
   * have kept the path.
   */
  resume?(container: BoundContainer): void;
  /** Forgets the containers that are not in `presentIds`. Their buffered paths are still written. */
  retain(presentIds: ReadonlySet<string>): void;
  /** Stops the output, after writing the paths that are still buffered. */
  stop(): Promise<void>;
}

/**
 * Returns whether a user has requested the promotion of a proposal, which ends learning.
 * @param label the value of the proposal's promote label; only `monitor` and `protect` request promotion
 */
export function isMarkedForPromotion(label: string | undefined): boolean {
  return POLICY_MODES.some((mode) => mode === label);
}
