// Loaded into a program with --import. Through a socket, the benchmark moves the program's clock and reads its heap.
// It imports only from Node.js, because the benchmark strips its types instead of bundling it.
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { getHeapSpaceStatistics } from 'node:v8';

/** One line of JSON. The probe answers with a {@link Heap}, which only `collect` makes meaningful. */
export type ProbeOrder = { readonly kind: 'jump'; readonly ms: number } | { readonly kind: 'collect' };

export interface Heap {
  readonly bytes: number;
  /** The part that is compiled code. V8 compiles more of a program the longer it runs, until the busy parts are done. */
  readonly codeBytes: number;
}

/** Shorter timeouts keep real time, so that requests and connections survive a jump. */
const PERIODIC_MS = 25_000;
/** So do the limits of a silent watch of an agent and of the API server, which a live peer would have restarted. */
const SILENCES_MS = [90_000, 150_000];
const COLLECTIONS = 4;

const { RUNTIME_ENFORCER_BENCH_PROBE: socketPath = '', RUNTIME_ENFORCER_BENCH_AHEAD_MS: startMs } =
  process.env;
const real = {
  setTimeout,
  setInterval,
  clearTimeout,
  wallMs: Date.now,
  monotonicMs: performance.now.bind(performance),
};
/** What each timer does if a jump passes its time. */
const periodic = new Map<NodeJS.Timeout, { readonly delayMs: number; readonly run: () => void }>();
let jumpedMs = 0;

function nowMs(): number {
  return real.wallMs() + Number(startMs) + jumpedMs;
}

function clear(timer: NodeJS.Timeout): void {
  periodic.delete(timer);
  real.clearTimeout(timer);
}

type Callback = (...values: unknown[]) => void;

Date.now = nowMs;
performance.now = () => real.monotonicMs() + jumpedMs;
Object.assign(globalThis, {
  Date: new Proxy(Date, {
    construct: (target, values, derived): object =>
      Reflect.construct(target, values.length === 0 ? [nowMs()] : values, derived) as object,
  }),
  clearTimeout: clear,
  clearInterval: clear,
  setTimeout(callback: Callback, delayMs = 0, ...values: unknown[]) {
    if (delayMs < PERIODIC_MS || SILENCES_MS.includes(delayMs))
      return real.setTimeout(callback, delayMs, ...values);
    const run = (): void => {
      clear(timer);
      callback(...values);
    };
    const timer = real.setTimeout(run, delayMs);
    periodic.set(timer, { delayMs, run });
    return timer;
  },
  setInterval(callback: Callback, delayMs = 0, ...values: unknown[]) {
    const timer = real.setInterval(callback, delayMs, ...values);
    periodic.set(timer, { delayMs, run: () => callback(...values) });
    return timer;
  },
});

async function obey(order: ProbeOrder): Promise<void> {
  if (order.kind === 'jump') {
    jumpedMs += order.ms;
    for (const [timer, { delayMs, run }] of Array.from(periodic))
      if (delayMs <= order.ms && periodic.has(timer)) run();
    return;
  }
  // Finalizers run between the collections, and free more.
  for (let round = 0; round < COLLECTIONS; round++) {
    globalThis.gc?.();
    await new Promise((resolve) => real.setTimeout(resolve, 20));
  }
}

function readHeap(): Heap {
  const heap = { bytes: 0, codeBytes: 0 };
  for (const { space_name: name, space_used_size: bytes } of getHeapSpaceStatistics()) {
    heap.bytes += bytes;
    // The trusted spaces hold bytecode, and what V8 needs to leave optimized code.
    if (name.startsWith('code_') || name.startsWith('trusted_')) heap.codeBytes += bytes;
  }
  return heap;
}

const socket = connect(socketPath).unref();
createInterface({ input: socket }).on('line', (line) => {
  void obey(JSON.parse(line) as ProbeOrder).then(() => socket.write(`${JSON.stringify(readHeap())}\n`));
});
