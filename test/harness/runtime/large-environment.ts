import type { Cri } from './cri.ts';
import { type Pod, runSandbox } from './pod.ts';

/** Just below MAX_ARG_STRLEN. */
const VARIABLE_BYTES = 120_000;

/** 1.7 MB, so that three such containers exceed one message of NRI. */
const LARGE_ENVIRONMENT: Readonly<Record<string, string>> = Object.fromEntries(
  Array.from({ length: 14 }, (_, index) => [`LARGE_${index}`, 'x'.repeat(VARIABLE_BYTES)]),
);

/** NRI's library puts four containers into a message. Beside up to three small ones, one message gets three of these. */
export const LARGE_CONTAINERS = Array.from({ length: 5 }, (_, index) => ({
  name: `c${index}`,
  command: ['/opt/test/pause'],
  env: LARGE_ENVIRONMENT,
}));

/** NRI's library retries an oversized list with four pods per message, and panics on a node that has fewer. */
export async function runSparePods(cri: Cri): Promise<readonly Pod[]> {
  return await Promise.all([1, 2, 3].map((n) => runSandbox(cri, { name: `spare-${n}`, containers: [] })));
}
