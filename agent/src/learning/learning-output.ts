import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import type { ExecOrigin } from '@runtime-enforcer/api/resources/exec-origin';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { LearnedPath, ExecTraits } from '@runtime-enforcer/api/learning/learned-paths';
import type { BoundContainer } from '../base/bound-container.ts';

/** Execs of one path in one container. */
export interface Execs extends ExecTraits {
  readonly origin: ExecOrigin;
  /** 0: only adds traits to the path's observation, if it has one. */
  readonly count: number;
  /** Unix epoch, in milliseconds. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** Where the learner stores proposals: in files or on the API server. */
export interface LearningOutput {
  start(): Promise<void> | void;
  /** Buffers execs and never blocks. Execs over a limit are dropped and counted. */
  add(container: BoundContainer, path: ExecutablePath, execs: Execs, kind: 'new' | 'repeat'): void;
  /** Whether the output has accepted the container, so that its repeated execs are needed. */
  isLearning(containerId: string): boolean;
  /** Called if the kernel counts execs whose path is unknown, as after a restart of the agent. */
  resume?(container: BoundContainer): void;
  /** Releases the state of all other containers, except for pending paths. */
  retain(presentIds: ReadonlySet<string>): void;
  /** Writes pending paths. */
  stop(): Promise<void>;
}

/** Whether the value of a proposal's promotion label ends learning. */
export function isMarkedForPromotion(label: string | undefined): boolean {
  return POLICY_MODES.some((mode) => mode === label);
}

export function pathKey({ containerName, executablePath }: LearnedPath): string {
  return `${containerName} ${executablePath}`;
}
