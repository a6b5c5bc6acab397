// Holds the distinct violations of one container, with limits so that a tenant cannot exhaust the agent's memory.
// Violations of one executable that differ in caller or arguments are called variants. When there are too many
// variants, further occurrences are counted without their arguments, and finally without their caller.

import { CommandSample, SAMPLE_OF_SHAPE } from '@runtime-enforcer/api/policy/suggestions/command-sample';
import { toShellCommand } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { fileUseOf, violationVariant } from '@runtime-enforcer/api/resources/violation';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { causeOf, type ViolationFacts } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { selectKept } from '@runtime-enforcer/api/status/violations/violation-retention';
import type { RecordKey } from '../kernel/enforcer.ts';
import { type Occurrence, withArgumentsCut, withoutArguments, withoutCaller } from './occurrence.ts';

/**
 * The maximum number of executables whose violations are tracked for one container and policy. An executable counts
 * again for each mode and each use, for example as a program and as a library, and again if it was found already
 * running. A further executable either displaces a less important one, or is counted without its path.
 */
export const MAX_VIOLATIONS_PER_CONTAINER = 100;
/**
 * How long a newly tracked executable cannot be displaced by an equally important one. This limits how fast a container
 * can produce new violation records.
 */
export const HOLD_MS = 60_000;
/**
 * If the agent has found no room to track another executable of a container, it does not look again for this long. That
 * applies only to executables with the same mode and the same cause of alert. It avoids ranking all violations of the
 * container again for each exec.
 */
const REFUSAL_MS = 1_000;
/**
 * The limits on separate violations of the same executable that differ only in their caller or arguments.
 * `perContainer` applies to the whole container, and the limits that begin with `with` apply to one executable. Beyond
 * a limit, execs are counted without their arguments, and then without their caller. The number of executables has its
 * own limit, so a program with ever new arguments cannot push other executables out.
 *
 * Shell commands have separate limits, because users write exceptions from the recorded commands. A sample of the
 * commands is kept for each caller and each version of the policy's rules. `ofOneShape`, `regular` and `additions`
 * apply to one such sample:
 * - If the sample already has enough similar commands to suggest a rule for a new command, the new command is counted
 *   without its arguments.
 * - If the sample is full, the new command is counted with `argumentsTruncated`, which shows that commands are missing.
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
/**
 * The replacement for `MAX_VARIANTS` that is used when saved violations are restored after a restart of the agent. Its
 * limits are all infinite, because the real limits were applied before the violations were saved.
 */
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
  /**
   * The keys of the kernel's counters for this violation, starting with the most recently used counter. There can be
   * several, for example one for each caller.
   */
  keys: readonly RecordKey[];
  /** Whether the kernel counted these occurrences. It did not for a program that was found already running. */
  inTotal: boolean;
  changed: boolean;
}

/**
 * The numbers of separate violations that are tracked for one executable. `withShellText` counts the violations that
 * record a shell command, and `others` counts the rest.
 */
interface Variants {
  withShellText: number;
  others: number;
  /** The recorded shell commands. There is a separate sample for each caller and each version of the policy's rules. */
  readonly samples: Map<string, CommandSample>;
}

export class ViolationEntries {
  /**
   * The tracked violations of the container. The key is the executable, followed by the caller and the arguments if
   * those make it a separate violation.
   */
  readonly #entries = new Map<string, ViolationEntry>();
  /** The number of entries of each executable. */
  readonly #variants = new Map<string, Variants>();
  /**
   * The time at which the agent last found no room to track a new executable. The key is the violation's cause of alert
   * and its mode, such as `other/monitor`.
   */
  readonly #refusedMs = new Map<string, number>();

  values(): IteratorObject<ViolationEntry, undefined> {
    return this.#entries.values();
  }

  /**
   * Makes room to track the executable of `occurrence` when the container has reached its limit. It removes all
   * violations of the least important executable, and returns them. Nothing is removed if the new executable is itself
   * the least important, or if a similar executable has just been turned away (see `REFUSAL_MS`).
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

  /**
   * Returns the tracked violation to which an exec belongs, and creates it with a count of 0 if necessary. Returns
   * undefined if the executable is new and the container has reached its limit of tracked executables.
   */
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
    // `perContainer` limits only the additional violations that differ in caller or arguments. The first violation of
    // each executable is therefore subtracted. `#variants.size` is the number of executables.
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
