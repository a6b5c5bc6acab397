import type { NriContainer, NriPodSandbox } from './messages.ts';

export interface NriRuntime {
  name: string;
  version: string;
  requestTimeoutMs: number;
}

/** Refuses a container. The handler reports the refusal; the plugin logs the kubelet's retries at debug level. */
export class ContainerRefusedError extends Error {
  override readonly name = 'ContainerRefusedError';
}

/** Calls may overlap. */
export interface NriHandlers {
  /** Receives the full state on each connection. Starts, stops and removals wait for it. If it rejects, the plugin reconnects. */
  synchronize(
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
    runtime: NriRuntime,
  ): Promise<void>;
  /** The pod's sandbox has started. Must not block. Without it, the plugin does not subscribe to the event. */
  runPod?(pod: NriPodSandbox): void;
  /** Throws or rejects to refuse the container. The user sees the message, and the kubelet retries. Must end within `budgetMs`. */
  createContainer(pod: NriPodSandbox, container: NriContainer, budgetMs: number): Promise<void> | void;
  /**
   * Called when the first process exists but has not executed the entrypoint. A rejection refuses the container. CRI-O
   * starts a refused container anyway, so the handler must deny its executables first.
   *
   * When `deadline` aborts, the handler must at once let the container start or refuse it. If the handler does neither,
   * the container is refused shortly afterwards.
   */
  startContainer(pod: NriPodSandbox, container: NriContainer, deadline: AbortSignal): Promise<void>;
  /** Every plugin has seen the start, and the entrypoint runs. Must not block. Without it, the plugin does not subscribe to the event. */
  readonly postStartContainer?: ((container: NriContainer) => void) | undefined;
  /** The first process has exited or has been signalled. Must not block. */
  stopContainer(container: NriContainer): void;
  /** Errors are logged and not returned to the runtime. */
  removeContainer(pod: NriPodSandbox, container: NriContainer): Promise<void>;
  /** Synchronize has succeeded. */
  connected?(): void;
  /** A connection has ended before a Synchronize succeeded. */
  unsynchronized?(): void;
  /** A synchronized connection has ended. */
  disconnected?(reason: Error): void;
}
