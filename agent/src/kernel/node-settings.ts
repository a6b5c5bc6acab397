import { viewOf } from './bytes.ts';
import { Override as AbiOverride, SETTINGS_LAYOUT } from './gen/abi.ts';
import type { NativeMap } from './native.ts';

/** A node-wide override of all policy modes: `monitor` denies nothing, `off` checks nothing. */
export type Override = 'none' | 'monitor' | 'off';

/** Must match bpf/cgroup.h. */
export const CGROUP_LEVELS_MAX = 32;

const OFFSETS = SETTINGS_LAYOUT.offsets;
const KEY = new Uint8Array(4);
/** The value of shallowest_level while no container is bound. */
const NO_LEVEL = 0xffff_ffff;
const CODES: Readonly<Record<Override, number>> = {
  none: AbiOverride.OVERRIDE_NONE,
  monitor: AbiOverride.OVERRIDE_MONITOR,
  off: AbiOverride.OVERRIDE_OFF,
};

/** Node-wide settings. Every write reads the map first, because the command line writes it too. */
export interface NodeSettings {
  /** For new maps: no container is bound at any level. */
  reset(): void;
  override(): Override;
  setOverride(override: Override): void;
  /** Adds cgroup levels for the program to search (the root is 0). Throws a RangeError beyond the limit. */
  coverLevels(from: number, to: number): void;
  /** Sets the word that identifies the self-test's exec, see bpf/self_test.h; 0 disables it. */
  setSelfTest(word: number): void;
  /** The same word, or its complement once the program has recognised it. */
  selfTest(): number;
  levels(): { readonly shallowest: number; readonly deepest: number } | undefined;
}

export function createNodeSettings(map: NativeMap): NodeSettings {
  const read = (): DataView => viewOf(map.lookup(KEY) ?? new Uint8Array(SETTINGS_LAYOUT.size));
  const write = (view: DataView): void => map.update(KEY, new Uint8Array(view.buffer, view.byteOffset));
  /** All zeros means that no level is bound. */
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
