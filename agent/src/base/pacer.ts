import { nextTurn } from './event-loop.ts';

const SLICE_MS = 4;

/** Resumes callers in order and yields every 4 ms, so that thousands of them do not block the event loop. */
export function createPacer(): () => Promise<void> {
  const waiting: (() => void)[] = [];
  let head = 0;
  let running = false;

  const run = async (): Promise<void> => {
    let sliceStart = performance.now();
    while (head < waiting.length) {
      waiting[head++]?.();
      // The caller continues in the next microtask.
      await Promise.resolve();
      if (performance.now() - sliceStart < SLICE_MS) continue;
      await nextTurn();
      sliceStart = performance.now();
    }
    waiting.length = head = 0;
    running = false;
  };

  return () => {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    waiting.push(() => resolve(undefined));
    if (!running) {
      running = true;
      void run();
    }
    return promise;
  };
}
