type Stop = () => void | Promise<void>;

/** Collects the components that have been started, and stops them in reverse order. */
export interface StopStack {
  /**
   * Registers a started component. If `stop` takes longer than `timeoutMs` plus what is left of the stack's
   * `reserveMs`, the next component is stopped anyway.
   */
  add(name: string, timeoutMs: number, stop: Stop): void;
  /** Stops all components added since the last call, even if some fail. Never rejects. */
  stop(): Promise<void>;
}

/**
 * Creates an empty {@link StopStack}.
 * @param onProblem is called for each component that fails to stop or times out
 * @param reserveMs the total time by which all components together may exceed their timeouts
 */
export function createStopStack(onProblem: (name: string, error: unknown) => void, reserveMs = 0): StopStack {
  const parts: { readonly name: string; readonly timeoutMs: number; readonly stop: Stop }[] = [];
  return {
    add(name, timeoutMs, stop) {
      parts.push({ name, timeoutMs, stop });
    },
    async stop() {
      let leftMs = reserveMs;
      for (const { name, timeoutMs, stop } of parts.splice(0).reverse()) {
        const startMs = performance.now();
        const limitMs = Math.round(timeoutMs + leftMs);
        const expired = Promise.withResolvers<never>();
        const timer = setTimeout(() => expired.reject(new Error(`not stopped after ${limitMs} ms`)), limitMs);
        try {
          await Promise.race([stop(), expired.promise]);
        } catch (error) {
          onProblem(name, error);
        } finally {
          clearTimeout(timer);
          const overrunMs = Math.max(0, performance.now() - startMs - timeoutMs);
          leftMs = Math.max(0, leftMs - overrunMs);
        }
      }
    },
  };
}
