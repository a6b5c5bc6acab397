import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import type { ExecOrigin } from '@runtime-enforcer/api/resources/exec-origin';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ExecTraits } from '@runtime-enforcer/api/learning/learned-paths';
import type { BoundContainer } from '../base/bound-container.ts';

/** A summary of one or more execs of the same path in one container. */
export interface Execs extends ExecTraits {
  readonly origin: ExecOrigin;
  /**
   * The number of execs. A count of 0 only adds the other fields to what is already recorded for the path, and is
   * ignored if nothing is recorded.
   */
  readonly count: number;
  /** The time of the first exec, in milliseconds since 1970. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** Where the learner stores proposals: in files or on the API server. */
export interface LearningOutput {
  start(): Promise<void> | void;
  /** Buffers execs and never blocks. Execs over a limit are dropped and counted. */
  add(container: BoundContainer, path: ExecutablePath, execs: Execs, kind: 'new' | 'repeat'): void;
  /** Returns whether the output has accepted the container for learning, and so needs the repeats of its execs. */
  isLearning(containerId: string): boolean;
  /** Called when the kernel counts execs of a container whose paths this agent never received, as after a restart. */
  resume?(container: BoundContainer): void;
  /** Forgets the containers that are not in `presentIds`. Their buffered paths are still written. */
  retain(presentIds: ReadonlySet<string>): void;
  /** Stops the output, after writing the paths that are still buffered. */
  stop(): Promise<void>;
}

/** Returns whether the value of a proposal's promote label asks for promotion, which ends learning. */
export function isMarkedForPromotion(label: string | undefined): boolean {
  return POLICY_MODES.some((mode) => mode === label);
}
