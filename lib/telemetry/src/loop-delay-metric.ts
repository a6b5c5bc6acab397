import { createHistogram, performance } from 'node:perf_hooks';
import { clearImmediate, setImmediate } from 'node:timers';
import { Gauge, type Registry } from '@prometheus-io/client';

/** The interval at which the measured delays are reset. The reported maximum also covers the previous interval. */
const LOOP_DELAY_WINDOW_MS = 60_000;
const MICROSECONDS_PER_MS = 1e3;
const MICROSECONDS = 1e6;

/**
 * Registers a gauge of how long each iteration of the event loop is busy, which is how long a new request may have to
 * wait. Returns a function that stops the measurement.
 */
export function observeLoopDelay(registry: Registry): () => void {
  const { nodeTiming } = performance;
  const histogram = createHistogram({ figures: 2 });
  let previousMax = 0;
  let windowStartMs = performance.now();
  let workedMs = windowStartMs - nodeTiming.idleTime;

  const sample = (): void => {
    const now = performance.now();
    if (now - windowStartMs >= LOOP_DELAY_WINDOW_MS) {
      previousMax = histogram.max;
      histogram.reset();
      windowStartMs = now;
    }
    const previous = workedMs;
    workedMs = now - nodeTiming.idleTime;
    histogram.record(Math.max(1, Math.round((workedMs - previous) * MICROSECONDS_PER_MS)));
    // With `unref`, the callback runs in the loop's next iteration but does not cause one, so an idle process can
    // sleep.
    next = setImmediate(sample).unref();
  };
  let next = setImmediate(sample).unref();

  new Gauge({
    name: 'runtime_enforcer_event_loop_delay_seconds',
    help: 'How long the process was too busy to handle new requests, as quantiles of the delay of the Node.js event loop. The maximum covers the last one to two minutes, and the other quantiles cover at most the last minute.',
    labelNames: ['share'],
    registers: [registry],
    collect() {
      for (const percent of [50, 99])
        this.set({ share: String(percent / 100) }, histogram.percentile(percent) / MICROSECONDS);
      this.set({ share: '1' }, Math.max(previousMax, histogram.max) / MICROSECONDS);
    },
  });
  return () => clearImmediate(next);
}
