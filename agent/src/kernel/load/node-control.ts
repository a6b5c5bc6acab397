import { utimes } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { ABI_VERSION } from '../gen/abi.ts';
import type { Native } from '../native.ts';
import { createNodeSettings, type Override } from '../node-settings.ts';
import { DEFAULT_PIN_ROOT, listPins, pinDirectory, pinnedAbis, removeAllPins } from './pins.ts';

/** Upper bound on a running agent's read-modify-write of the settings. */
const AGENT_WRITE_MS = 50;
const WRITES_MAX = 20;

/** Removes the pins of every ABI, which ends enforcement. Returns the names of the removed directories. */
export async function releaseNode(pinRoot: string = DEFAULT_PIN_ROOT): Promise<readonly string[]> {
  return removeAllPins(pinRoot);
}

export interface PinnedNode {
  readonly abi: number;
  readonly programs: readonly string[];
  /** Undefined for another ABI. */
  readonly override: Override | undefined;
}

export async function inspectNode(
  native: Native,
  pinRoot: string = DEFAULT_PIN_ROOT,
): Promise<readonly PinnedNode[]> {
  const nodes: PinnedNode[] = [];
  for (const abi of await pinnedAbis(pinRoot)) {
    const pins = await listPins(pinDirectory(pinRoot, abi));
    if (pins === undefined) continue;
    const override =
      abi === ABI_VERSION ? withSettings(native, pinRoot, (settings) => settings.override()) : undefined;
    nodes.push({ abi, programs: pins.links, override });
  }
  return nodes;
}

/** Sets the override until the next change, release or reboot. Needs no agent. Rejects if this ABI is not pinned. */
export async function setOverrideOnNode(
  native: Native,
  override: Override,
  pinRoot: string = DEFAULT_PIN_ROOT,
): Promise<void> {
  const abis = await pinnedAbis(pinRoot);
  if (!abis.includes(ABI_VERSION)) {
    throw new Error(
      abis.length === 0
        ? `nothing is pinned under ${pinRoot}: no agent has enforced on this node since it was booted or released`
        : `the program on this node is of ABI ${abis.join(', ')} and this command of ABI ${ABI_VERSION}; ` +
            'use the command of the agent that runs there, or release the node',
    );
  }
  // A running agent may overwrite the value with one that it read earlier.
  for (let write = 0; write < WRITES_MAX; write++) {
    withSettings(native, pinRoot, (settings) => settings.setOverride(override));
    await delay(AGENT_WRITE_MS);
    if (withSettings(native, pinRoot, (settings) => settings.override()) !== override) continue;
    // Notifies a running agent. Without this, it finds the change within a minute.
    await utimes(pinDirectory(pinRoot, ABI_VERSION).path, new Date(), new Date()).catch(() => undefined);
    return;
  }
  throw new Error(`failed to set the override '${override}': another process on this node keeps changing it`);
}

function withSettings<T>(
  native: Native,
  pinRoot: string,
  action: (settings: ReturnType<typeof createNodeSettings>) => T,
): T {
  const map = native.openPinnedMap(pinDirectory(pinRoot, ABI_VERSION).map('settings'));
  try {
    return action(createNodeSettings(map));
  } finally {
    map.close();
  }
}
