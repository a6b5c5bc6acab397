import type { Cri } from './cri.ts';
import { type Pod, runSandbox } from './pod.ts';

/** Just below MAX_ARG_STRLEN. */
const VARIABLE_BYTES = 120_000;

/** 1.7 MB for a container. NRI's library cannot send eight of them in one message, and sends no fewer. */
export const LARGE_ENVIRONMENT: Readonly<Record<string, string>> = Object.fromEntries(
  Array.from({ length: 14 }, (_, index) => [`LARGE_${index}`, 'x'.repeat(VARIABLE_BYTES)]),
);

/** NRI's library retries an oversized list with four pods per message, and panics on a node that has fewer. */
export async function runSparePods(cri: Cri): Promise<readonly Pod[]> {
  return await Promise.all([1, 2, 3].map((n) => runSandbox(cri, { name: `spare-${n}`, containers: [] })));
}
