// Tells the gate what the agent has answered. The agent writes a mark, such as `start CONTAINER_ID`, for each creation
// and start of a container that it has allowed.

import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { NriHandlers } from '../nri/handlers.ts';
import type { GateFiles } from './gate-files.ts';

/**
 * If the agent stays connected this long, the gate's time limit ends although no container has started. The refused pod
 * may have been deleted, and the gate would otherwise be open from the beginning of the next outage.
 */
const STEADY_MS = 60_000;

interface GateMarksParts {
  readonly files: GateFiles;
  /** Whether the agent has bound the container to a policy. */
  readonly isEnforced: (containerId: string) => boolean;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}

export class GateMarks {
  readonly #parts: GateMarksParts;
  #steadyTimer: NodeJS.Timeout | undefined;
  #isFailing = false;

  constructor(parts: GateMarksParts) {
    this.#parts = parts;
  }

  /** Returns handlers that call the given ones, and mark what those have allowed. */
  observe(handlers: NriHandlers): NriHandlers {
    const { files, isEnforced } = this.#parts;
    const resetTimeLimit = (): void => this.#attempt(() => files.resetTimeLimit());
    return {
      ...handlers,
      synchronize: (pods, containers, runtime) => {
        this.#attempt(() => files.mark('connected'));
        return handlers.synchronize(pods, containers, runtime);
      },
      createContainer: async (pod, container, budgetMs) => {
        await handlers.createContainer(pod, container, budgetMs);
        this.#attempt(() => files.mark(`create ${container.id}`));
      },
      startContainer: async (pod, container, deadline) => {
        await handlers.startContainer(pod, container, deadline);
        this.#attempt(() => files.mark(`start ${container.id}`));
        if (isEnforced(container.id)) resetTimeLimit();
      },
      connected: () => {
        this.#steadyTimer = setTimeout(resetTimeLimit, STEADY_MS).unref();
        handlers.connected?.();
      },
      disconnected: (reason) => {
        clearTimeout(this.#steadyTimer);
        handlers.disconnected?.(reason);
      },
    };
  }

  stop(): void {
    clearTimeout(this.#steadyTimer);
  }

  /** Writes one of the gate's files. A failure must not fail the container, which the agent has already allowed. */
  #attempt(write: () => void): void {
    try {
      write();
      this.#isFailing = false;
    } catch (err) {
      this.#parts.failures('gate');
      if (!this.#isFailing)
        this.#parts.log.error(
          { err },
          'failed to write to /run, so protected containers start unchecked if this agent stops answering',
        );
      this.#isFailing = true;
    }
  }
}
