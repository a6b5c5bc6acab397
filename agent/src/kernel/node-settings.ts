import { viewOf } from './bytes.ts';
import { Override as AbiOverride, SETTINGS_LAYOUT } from './gen/abi.ts';
import type { NativeMap } from './native.ts';

/** A node-wide override of all policy modes: `monitor` denies nothing, `off` checks nothing. */
export type Override = 'none' | 'monitor' | 'off';

/** The number of cgroup levels that the BPF program searches for a container. The value must match bpf/cgroup.h. */
export const CGROUP_LEVELS_MAX = 32;

const OFFSETS = SETTINGS_LAYOUT.offsets;
const KEY = new Uint8Array(4);
/**
 * The value of `shallowest_level` in the `settings` map until the agent has found the first container's cgroup. From
 * then on, that field holds the smallest cgroup depth that was ever passed to `coverLevels`.
 */
const NO_LEVEL = 0xffff_ffff;
const CODES: Readonly<Record<Override, number>> = {
  none: AbiOverride.OVERRIDE_NONE,
  monitor: AbiOverride.OVERRIDE_MONITOR,
  off: AbiOverride.OVERRIDE_OFF,
};

/**
 * Reads and writes the `settings` map, which applies to the whole node. The settings are never cached, because the
 * agent's command line also writes to the map.
 */
export interface NodeSettings {
  /**
   * Writes the initial values to a new `settings` map. The modes of policies are not overridden, and the range of
   * cgroup depths at which the BPF program looks for containers is empty.
   */
  reset(): void;
  override(): Override;
  setOverride(override: Override): void;
  /**
   * Makes the BPF program also look for containers at the cgroup depths `from` to `to`. For example, the cgroup `/a/b`
   * has depth 2. Throws a RangeError if the resulting range includes depth 0, or has more than
   * {@link CGROUP_LEVELS_MAX} levels.
   */
  coverLevels(from: number, to: number): void;
  /**
   * Sets the number by which the BPF program recognizes the agent's test exec (bpf/self_test.h). 0 disables the test.
   */
  setSelfTest(word: number): void;
  /**
   * Returns the number that was passed to `setSelfTest`. If the BPF program has seen the agent's test exec since then,
   * it has inverted all bits of that number.
   */
  selfTest(): number;
  levels(): { readonly shallowest: number; readonly deepest: number } | undefined;
}

export function createNodeSettings(map: NativeMap): NodeSettings {
  const read = (): DataView => viewOf(map.lookup(KEY) ?? new Uint8Array(SETTINGS_LAYOUT.size));
  const write = (view: DataView): void => map.update(KEY, new Uint8Array(view.buffer, view.byteOffset));
  /**
   * Returns the range of cgroup depths at which the BPF program looks for containers. Returns undefined if no container
   * has been bound yet.
   */
  const levelsIn = (view: DataView): { shallowest: number; deepest: number } | undefined => {
    const shallowest = view.getUint32(OFFSETS.shallowest_level, true);
    const deepest = view.getUint32(OFFSETS.deepest_level, true);
    return deepest === 0 || shallowest > deepest ? undefined : { shallowest, deepest };
  };
  const set = (offset: number, value: number): void => {
    const view = read();
    view.setUint32(offset, value, true);
    write(view);
  };

  return {
    reset() {
      const view = new DataView(new ArrayBuffer(SETTINGS_LAYOUT.size));
      view.setUint32(OFFSETS.shallowest_level, NO_LEVEL, true);
      write(view);
    },
    levels: () => levelsIn(read()),
    override() {
      const code = read().getUint32(OFFSETS.override, true);
      if (code === AbiOverride.OVERRIDE_MONITOR) return 'monitor';
      return code === AbiOverride.OVERRIDE_OFF ? 'off' : 'none';
    },
    setOverride: (override) => set(OFFSETS.override, CODES[override]),
    setSelfTest: (word) => set(OFFSETS.self_test, word),
    selfTest: () => read().getUint32(OFFSETS.self_test, true),
    coverLevels(from, to) {
      const view = read();
      const known = levelsIn(view);
      const shallowest = Math.min(from, known?.shallowest ?? from);
      const deepest = Math.max(to, known?.deepest ?? to);
      if (shallowest === known?.shallowest && deepest === known.deepest) return;
      if (from < 1 || to < from || deepest - shallowest + 1 > CGROUP_LEVELS_MAX) {
        throw new RangeError(
          `cannot bind a cgroup at level ${from} to ${to}: containers must be below the root and span at most ${CGROUP_LEVELS_MAX} levels` +
            (known === undefined ? '' : `; others are at ${known.shallowest} to ${known.deepest}`),
        );
      }
      view.setUint32(OFFSETS.shallowest_level, shallowest, true);
      view.setUint32(OFFSETS.deepest_level, deepest, true);
      write(view);
    },
  };
}
