// Inspects and changes the pinned BPF objects of this node directly, for the commands that must work without a running
// agent: `agent release`, `agent override` and `agent status`.

import { utimes } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { ABI_VERSION } from '../gen/abi.ts';
import type { Native } from '../native.ts';
import { createNodeSettings, type Override } from '../node-settings.ts';
import { DEFAULT_PIN_ROOT, listPins, pinDirectory, pinnedAbis, removeAllPins } from './pins.ts';

/**
 * A running agent changes the `settings` map by reading it and writing it back, which can undo a write of this command.
 * This is the longest time that the agent is expected to need between the read and the write.
 */
const AGENT_WRITE_MS = 50;
const WRITES_MAX = 20;

/**
 * Ends enforcement on this node by removing the pinned BPF objects of every ABI version. Returns the names of the
 * removed directories.
 */
export async function releaseNode(pinRoot: string = DEFAULT_PIN_ROOT): Promise<readonly string[]> {
  return removeAllPins(pinRoot);
}

export interface PinnedNode {
  readonly abi: number;
  readonly programs: readonly string[];
  /** The node's override of the policy modes. Undefined for another ABI version, whose settings cannot be read. */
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

/**
 * Overrides the mode of all policies on this node, even if no agent is running. The override lasts until it is changed,
 * the node is released, or the node reboots. Rejects if no program of this ABI version is pinned.
 */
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
  // A running agent updates the `settings` map by reading it and writing it back, which can undo this write. So wait
  // briefly after writing, and write again if the override is gone.
  for (let write = 0; write < WRITES_MAX; write++) {
    withSettings(native, pinRoot, (settings) => settings.setOverride(override));
    await delay(AGENT_WRITE_MS);
    if (withSettings(native, pinRoot, (settings) => settings.override()) !== override) continue;
    // A running agent watches this directory, so updating its timestamp makes the agent notice the override at once. If
    // that fails, the agent still notices it within a minute.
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
  using map = native.openPinnedMap(pinDirectory(pinRoot, ABI_VERSION).map('settings'));
  return action(createNodeSettings(map));
}
