import { pairsOf, readU32, viewOf } from './bytes.ts';
import { FurtherOutcome, Outcome } from './gen/abi.ts';
import type { KernelMaps } from './maps.ts';
import type { NativeMap } from './native.ts';

const FIRST_NAMES = namesByIndex(Outcome).slice(0, Outcome.OUTCOME_COUNT);
const FURTHER_NAMES = namesByIndex(FurtherOutcome);

/** The names of all outcomes that the BPF program counts, such as `untracked` and `denied`. */
export const OUTCOME_NAMES: readonly string[] = [...FIRST_NAMES, ...FURTHER_NAMES];

/** Returns how often each outcome has occurred, summed over all CPUs. Rejects with a NativeError. */
export async function readOutcomes(
  maps: Pick<KernelMaps, 'outcomes' | 'furtherOutcomes'>,
): Promise<Record<string, bigint>> {
  const [first, further] = await Promise.all([
    readSums(maps.outcomes, FIRST_NAMES),
    readSums(maps.furtherOutcomes, FURTHER_NAMES),
  ]);
  return { ...first, ...further };
}

async function readSums(map: NativeMap, names: readonly string[]): Promise<Record<string, bigint>> {
  const sums: Record<string, bigint> = Object.fromEntries(names.map((name) => [name, 0n]));
  for (const [key, value] of pairsOf(await map.entries())) {
    const name = names[readU32(key)];
    if (name === undefined) continue;
    const counts = viewOf(value);
    let sum = 0n;
    for (let at = 0; at < value.length; at += 8) sum += counts.getBigUint64(at, true);
    sums[name] = sum;
  }
  return sums;
}

function namesByIndex(enumeration: Readonly<Record<string, number>>): string[] {
  return Object.entries(enumeration)
    .sort(([, a], [, b]) => a - b)
    .map(([name]) => name.replace(/^.*OUTCOME_/, '').toLowerCase());
}
