// The `policies` map, and `monitor_windows` with the times at which the kernel changes a word's mode by itself. The kernel counts
// from its boot, so these times are written again when the wall clock is set.
import { uptime } from 'node:os';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { RuleSettings } from '@runtime-enforcer/api/policy/policy-digest';
import { FLAG_SETTINGS, SETTINGS } from '@runtime-enforcer/api/resources/rule-settings';
import { viewOf, readU64, u32, u64, usedIndexes } from '../kernel/bytes.ts';
import type { FileChecks } from '../kernel/file-checks.ts';
import { Mode, POLICY_FLAGS_SHIFT, POLICY_MODE_SHIFT, PolicyFlag } from '../kernel/gen/abi.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { NativeMap } from '../kernel/native.ts';

const NS_PER_MS = 1_000_000n;
/** 500 years, which fit into 64 bits as nanoseconds. */
const BOOT_MS_MAX = 500 * 365 * 86_400_000;
/** A smaller change of the wall clock is not followed. */
const CLOCK_STEP_MS = 1_000;

/** The settings of a rule, with those that no digest covers. */
export interface KernelSettings extends RuleSettings {
  /** It is the rule of one workload or image, with its exceptions. */
  readonly hasExceptions?: true;
  /**
   * Until then the rule only monitors, whatever its mode is. In milliseconds since 1970. A policy ID has one such time, so
   * this takes the place of `monitorUntilMs`.
   */
  readonly openUntilMs?: number;
}

/** A decoded 64-bit value of the `policies` map, with its entry of `monitor_windows`. */
export interface PolicyWord extends Omit<KernelSettings, 'ownMode'> {
  readonly list: number;
  readonly mode: PolicyMode;
  readonly hasPatterns?: boolean;
}

/** The `policies` map, by policy ID. A zero word denies all execs. */
export interface PolicyWords {
  /** Returns undefined if all IDs are in use. */
  allocate(): number | undefined;
  /** Keeps the file checks attached and the clock followed for a rule that may get an ID at any time. */
  prepare(rule: object, settings: RuleSettings | undefined): void;
  /** Sets allow-list and mode atomically. Throws a NativeError. */
  write(id: number, word: PolicyWord): void;
  /** Zeroes the word without freeing the ID. Throws a NativeError. */
  clear(id: number): void;
  /** No container may still refer to the ID. */
  free(id: number): void;
  /** Returns the previous agent's words and marks their IDs as allocated. */
  adopt(): Promise<Map<number, PolicyWord>>;
  /**
   * Writes the ends of monitor windows and openings again if the wall clock was set. Returns whether there are
   * any. Throws a NativeError.
   */
  followClock(): boolean;
  readonly capacity: number;
}

/** Each word keeps the file checks attached that its flags need. */
export function createPolicyWords(
  maps: Pick<KernelMaps, 'policies' | 'monitorWindows'>,
  fileChecks?: FileChecks,
): PolicyWords {
  const map = maps.policies;
  /** The words with a window or an opening that this agent has written, also if those have ended. */
  const timed = new Map<number, PolicyWord>();
  let bootedAtMs = readBootTime();
  const preparedWindows = new Set<object>();
  const taken = new Set<number>();
  const key = new Uint8Array(4);
  const value = new Uint8Array(8);
  const keyView = new DataView(key.buffer);
  const valueView = new DataView(value.buffer);
  // Id 0 stands for no policy.
  const capacity = map.maxEntries - 1;
  let last = 0;

  const store = (id: number, word: bigint): void => {
    keyView.setUint32(0, id, true);
    valueView.setBigUint64(0, word, true);
    map.update(key, value);
  };

  const storeEnd = (id: number, untilMs: number): void => {
    const bootMs = Math.min(Math.max(untilMs - readBootTime(), 0), BOOT_MS_MAX);
    maps.monitorWindows.update(u32(id), u64(BigInt(bootMs) * NS_PER_MS));
  };
  const readEnd = (id: number): number => bootedAtMs + readBootMs(maps.monitorWindows, id);

  /** A word and its time are two writes. Between them, every container has its previous or its next verdict. */
  const storeWithEnd = (id: number, wanted: PolicyWord): void => {
    // A time that has passed is not written, because it would close the window of the previous word.
    const word = withoutEnded(wanted);
    const untilMs = endOf(word);
    const previous = untilMs === undefined ? 0n : readWord(map, id);
    // A window and an opening share one time. Remove an opening first, or it would last until the window's end.
    if (word.openUntilMs === undefined && hasFlag(previous, PolicyFlag.POLICY_HAS_OPENING)) {
      const isOpen = readEnd(id) > Date.now();
      store(id, encodePolicyWord(isOpen ? word : decodePolicyWord(previous)));
    }
    if (untilMs !== undefined) storeEnd(id, untilMs);
    store(id, encodePolicyWord(word));
  };

  const followClock = (): void => {
    const nextMs = readBootTime();
    if (Math.abs(nextMs - bootedAtMs) < CLOCK_STEP_MS) return;
    for (const [id, word] of timed) storeWithEnd(id, word);
    bootedAtMs = nextMs;
  };

  return {
    capacity,
    followClock() {
      followClock();
      return timed.size > 0 || preparedWindows.size > 0;
    },
    prepare(rule, settings) {
      fileChecks?.require(rule, settings?.enabled);
      if (settings?.monitorUntilMs === undefined) preparedWindows.delete(rule);
      else preparedWindows.add(rule);
    },
    allocate() {
      if (taken.size >= capacity) return undefined;
      // Round robin, so that a freed ID is reused as late as possible.
      do last = last >= capacity ? 1 : last + 1;
      while (taken.has(last));
      taken.add(last);
      return last;
    },
    write(id, word) {
      const isTimed = endOf(word) !== undefined;
      if (isTimed) followClock();
      storeWithEnd(id, word);
      if (isTimed) timed.set(id, word);
      else timed.delete(id);
      fileChecks?.require(id, word.enabled);
    },
    clear(id) {
      timed.delete(id);
      store(id, 0n);
      fileChecks?.require(id, undefined);
    },
    free(id) {
      taken.delete(id);
    },
    async adopt() {
      const { keys, values } = await map.entries();
      const found = new Map<number, PolicyWord>();
      const allKeys = viewOf(keys);
      const allValues = viewOf(values);
      for (const i of usedIndexes(values, 8)) {
        const id = allKeys.getUint32(i * 4, true);
        const word = allValues.getBigUint64(i * 8, true);
        if (id === 0) continue;
        let decoded = decodePolicyWord(word);
        if (hasFlag(word, PolicyFlag.POLICY_HAS_MONITOR_WINDOW))
          decoded = { ...decoded, monitorUntilMs: readEnd(id) };
        if (hasFlag(word, PolicyFlag.POLICY_HAS_OPENING)) decoded = { ...decoded, openUntilMs: readEnd(id) };
        found.set(id, decoded);
        taken.add(id);
        fileChecks?.require(id, decoded.enabled);
      }
      return found;
    },
  };
}

/** The mode that the kernel applies now to a pod that is no canary. Undefined if the ID has no word. */
export function readModeInForce(
  { policies, monitorWindows }: Pick<KernelMaps, 'policies' | 'monitorWindows'>,
  id: number,
): PolicyMode | undefined {
  const word = readWord(policies, id);
  if (word === 0n) return undefined;
  const isOpen =
    hasFlag(word, PolicyFlag.POLICY_HAS_OPENING) && uptime() * 1_000 < readBootMs(monitorWindows, id);
  return isOpen ? 'monitor' : decodePolicyWord(word).mode;
}

/** Whether the kernel decides alike under both words. A time that was read back from the kernel is not exact. */
export function isSameWord(one: PolicyWord, other: PolicyWord): boolean {
  const [first, second] = [withoutEnded(one), withoutEnded(other)];
  const distanceMs = Math.abs((endOf(first) ?? 0) - (endOf(second) ?? 0));
  return encodePolicyWord(first) === encodePolicyWord(second) && distanceMs < CLOCK_STEP_MS;
}

function endOf({ openUntilMs, monitorUntilMs }: PolicyWord): number | undefined {
  return openUntilMs ?? monitorUntilMs;
}

function withoutEnded(word: PolicyWord): PolicyWord {
  if (endOf(word) === undefined) return word;
  const { openUntilMs = 0, monitorUntilMs = 0, ...lasting } = word;
  const nowMs = Date.now();
  if (openUntilMs > nowMs) return { ...lasting, openUntilMs };
  return monitorUntilMs > nowMs ? { ...lasting, monitorUntilMs } : lasting;
}

function readWord(policies: NativeMap, id: number): bigint {
  return readU64(policies.lookup(u32(id)) ?? u64(0n));
}

function readBootMs(map: NativeMap, id: number): number {
  return Number(readU64(map.lookup(u32(id)) ?? u64(0n)) / NS_PER_MS);
}

function readBootTime(): number {
  return Math.round(Date.now() - uptime() * 1_000);
}

function hasFlag(word: bigint, flag: number): boolean {
  return (Number(word >> BigInt(POLICY_FLAGS_SHIFT)) & flag) !== 0;
}

function encodePolicyWord({ list, mode, ...word }: PolicyWord): bigint {
  const code = mode === 'monitor' ? Mode.MODE_MONITOR : Mode.MODE_PROTECT;
  let flags = 0;
  for (const name of word.enabled) flags |= PolicyFlag[SETTINGS[name].flag];
  if (word.sharedMappings === true) flags |= PolicyFlag.POLICY_ALLOWS_SHARED_MAPPINGS;
  if (word.hasPatterns === true) flags |= PolicyFlag.POLICY_HAS_PATTERNS;
  if (word.hasExceptions === true) flags |= PolicyFlag.POLICY_HAS_EXCEPTIONS;
  if (word.openUntilMs !== undefined) flags |= PolicyFlag.POLICY_HAS_OPENING;
  else if (word.monitorUntilMs !== undefined) flags |= PolicyFlag.POLICY_HAS_MONITOR_WINDOW;
  return (
    BigInt(list) | (BigInt(code) << BigInt(POLICY_MODE_SHIFT)) | (BigInt(flags) << BigInt(POLICY_FLAGS_SHIFT))
  );
}

/** Like the BPF program, treats every mode but `monitor` as `protect`. */
export function decodePolicyWord(word: bigint): PolicyWord {
  const code = Number((word >> BigInt(POLICY_MODE_SHIFT)) & 255n);
  const decoded: Writable<PolicyWord> = {
    list: Number(word & 0xffff_ffffn),
    mode: code === Mode.MODE_MONITOR ? 'monitor' : 'protect',
    enabled: FLAG_SETTINGS.filter((name) => hasFlag(word, PolicyFlag[SETTINGS[name].flag])),
  };
  if (hasFlag(word, PolicyFlag.POLICY_ALLOWS_SHARED_MAPPINGS)) decoded.sharedMappings = true;
  if (hasFlag(word, PolicyFlag.POLICY_HAS_PATTERNS)) decoded.hasPatterns = true;
  if (hasFlag(word, PolicyFlag.POLICY_HAS_EXCEPTIONS)) decoded.hasExceptions = true;
  return decoded;
}
