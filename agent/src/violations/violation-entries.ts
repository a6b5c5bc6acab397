// The distinct violations of one container, within limits that a tenant cannot exceed. When an executable has too many
// variants, a further occurrence joins an entry without its arguments, and then one without its caller.

import { CommandSample, SAMPLE_OF_SHAPE } from '@runtime-enforcer/api/policy/shell-offer/command-sample';
import { toShellCommand } from '@runtime-enforcer/api/policy/shell-offer/text-structure';
import { fileUseOf, violationVariant } from '@runtime-enforcer/api/resources/violation';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { causeOf, type ViolationFacts } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { selectKept } from '@runtime-enforcer/api/status/violations/violation-retention';
import type { RecordKey } from '../kernel/enforcer.ts';
import { type Occurrence, withArgumentsCut, withoutArguments, withoutCaller } from './occurrence.ts';

/** Limit of the executables of a container. A further one displaces another, or is counted without a path. */
export const MAX_VIOLATIONS_PER_CONTAINER = 100;
/** For this long, no executable of the same rank displaces a new one. That bounds how fast a container adds entries. */
export const HOLD_MS = 60_000;
/** Ranking takes time, so a refusal holds this long for all executables with the same cause and action. */
const REFUSAL_MS = 1_000;
/**
 * Limits of the entries that differ from another one only in caller or arguments: of one executable, and of the container.
 * They have their own quota, so that changing arguments cannot displace other executables. Further occurrences are counted
 * without their arguments, and then without their caller.
 *
 * The commands with which an application starts a shell are the evidence for its exception, so they are counted apart, in
 * one sample for each caller and version of the rules. A command that a kept one covers is counted without its arguments.
 * One that finds no room is counted with `argumentsTruncated`, so that the sample is not taken for the whole.
 */
export const MAX_VARIANTS = {
  withArguments: 8,
  withCaller: 16,
  withShellText: 96,
  ofOneShape: SAMPLE_OF_SHAPE,
  regular: 64,
  additions: 16,
  perContainer: 100,
} as const;
/** The previous agent has applied the limits to what it left. */
export const NO_LIMITS = {
  withArguments: Infinity,
  withCaller: Infinity,
  withShellText: Infinity,
  ofOneShape: Infinity,
  regular: Infinity,
  additions: Infinity,
  perContainer: Infinity,
};

type Limits = typeof NO_LIMITS;

/** One distinct violation, with the number of its occurrences. */
export interface ViolationEntry {
  count: bigint;
  firstMs: number;
  lastMs: number;
  latest: Occurrence;
  /** Its counters, the most recently used one first. */
  keys: readonly RecordKey[];
  /** Whether the kernel's total includes its occurrences. */
  inTotal: boolean;
  changed: boolean;
}

/** The number of entries of one executable. */
interface Variants {
  withShellText: number;
  others: number;
  /** By version of the rules and caller. */
  readonly samples: Map<string, CommandSample>;
}

export class ViolationEntries {
  /** By executable and variant. */
  readonly #entries = new Map<string, ViolationEntry>();
  /** By executable. */
  readonly #variants = new Map<string, Variants>();
  /** By cause and action, when an executable last found no room. */
  readonly #refusedMs = new Map<string, number>();

  values(): IteratorObject<ViolationEntry, undefined> {
    return this.#entries.values();
  }

  /**
   * Removes the least important executable in favour of a new one, and returns its entries. Returns none if the new
   * one is the least important.
   */
  displaceFor(
    occurrence: Occurrence,
    container: Pick<ViolationFacts, 'podName' | 'containerName' | 'nodeName'>,
  ): ViolationEntry[] {
    const nowMs = occurrence.timeMs;
    const violation = { ...container, ...occurrence };
    const rank = `${causeOf(violation)}/${occurrence.action}`;
    if (Math.abs(nowMs - (this.#refusedMs.get(rank) ?? Infinity)) < REFUSAL_MS) return [];

    const candidates = Array.from(this.#entries.values(), ({ latest, inTotal, firstMs, lastMs }) => ({
      executable: toExecutableKey(latest, inTotal),
      violation: { ...container, ...latest },
      lastMs,
      precedenceMs: nowMs - firstMs < HOLD_MS ? lastMs + HOLD_MS : lastMs,
    }));
    const added = { executable: 'new', violation, lastMs: nowMs, precedenceMs: nowMs };
    const kept = new Set<string>();
    const { displaced } = selectKept([added, ...candidates], {
      describe: (candidate) => candidate,
      take({ executable }) {
        if (kept.size < MAX_VIOLATIONS_PER_CONTAINER) kept.add(executable);
        return kept.has(executable);
      },
      nowMs,
    });
    const [last = added] = displaced;
    if (last === added) {
      this.#refusedMs.set(rank, nowMs);
      return [];
    }
    this.#variants.delete(last.executable);
    const removed: ViolationEntry[] = [];
    for (const [id, entry] of this.#entries) {
      if (!id.startsWith(last.executable)) continue;
      this.#entries.delete(id);
      removed.push(entry);
    }
    return removed;
  }

  /** The entry that counts an occurrence. A new one has the count 0. Undefined if the container has too many executables. */
  entryFor(
    occurrence: Occurrence,
    {
      inTotal,
      limits = MAX_VARIANTS,
      rulesVersion = '',
    }: { inTotal: boolean; limits?: Limits; rulesVersion?: string },
  ): ViolationEntry | undefined {
    const { executablePath, timeMs } = occurrence;
    const executable = toExecutableKey(occurrence, inTotal);
    const isKnownExecutable = this.#variants.has(executable);
    if (!isKnownExecutable && this.#variants.size >= MAX_VIOLATIONS_PER_CONTAINER) return undefined;
    const variants = this.#variants.get(executable) ?? {
      withShellText: 0,
      others: 0,
      samples: new Map<string, CommandSample>(),
    };
    // The first entry of each executable is no variant.
    const isContainerFull =
      isKnownExecutable && this.#entries.size - this.#variants.size >= limits.perContainer;

    const idOf = (each: Occurrence) => `${executable}${JSON.stringify(violationVariant(each))}`;
    const add = (latest: Occurrence, quota: 'withShellText' | 'others'): ViolationEntry => {
      const entry = { count: 0n, firstMs: timeMs, lastMs: timeMs, latest, keys: [], inTotal, changed: false };
      this.#entries.set(idOf(latest), entry);
      this.#variants.set(executable, variants);
      variants[quota]++;
      return entry;
    };
    const equal = this.#entries.get(idOf(occurrence));
    if (equal !== undefined) return equal;

    let reductions = [occurrence, withoutArguments(occurrence)];
    const isShell = occurrence.reason === 'Caller' && hasShellName(executablePath, 'restricted');
    const command = isShell ? toShellCommand(occurrence) : undefined;
    if (command !== undefined) {
      const key = JSON.stringify([rulesVersion, occurrence.caller]);
      const sample = variants.samples.get(key) ?? new CommandSample();
      const isFull = isContainerFull || variants.withShellText >= limits.withShellText;
      const outcome = sample.admit(command, { ...limits, all: isFull ? 0 : Infinity });
      if (outcome === 'kept') {
        variants.samples.set(key, sample);
        return add(occurrence, 'withShellText');
      }
      reductions = [outcome === 'covered' ? withoutArguments(occurrence) : withArgumentsCut(occurrence)];
    }

    for (const latest of reductions) {
      const known = this.#entries.get(idOf(latest));
      if (known !== undefined) return known;
      const limit = latest.arguments === undefined ? limits.withCaller : limits.withArguments;
      const isVariant = violationVariant(latest).length > 0;
      if (!isVariant || (!isContainerFull && variants.others < limit)) return add(latest, 'others');
    }
    const anonymous = withoutCaller(occurrence);
    return this.#entries.get(idOf(anonymous)) ?? add(anonymous, 'others');
  }
}

function toExecutableKey(occurrence: Occurrence, inTotal: boolean): string {
  return JSON.stringify([occurrence.action, occurrence.executablePath, fileUseOf(occurrence), inTotal]);
}
