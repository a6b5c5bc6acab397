import { describeError } from '@runtime-enforcer/api/base/errors';
import { builtFiles } from '../base/built-files.ts';
import { loadNative } from '../kernel/addon.ts';
import { releaseNode, setOverrideOnNode } from '../kernel/load/node-control.ts';
import { BPF_FS, isBpfFs } from '../kernel/load/node-facts.ts';
import { removeReleaseFile, writeReleaseFile } from '../node/release-file.ts';
import { requestStatus } from '../node/status-socket.ts';

/**
 * Implements `agent release`: ends all enforcement on this node, and writes a file that tells agents to leave it off
 * until `agent resume`. Returns the text to print.
 */
export async function release(stateDirectory: string): Promise<string> {
  // First write the file that tells agents to leave enforcement off. Otherwise an agent that starts just now could turn
  // it on again. If the write fails, remove the eBPF programs anyway.
  const problem = await writeReleaseFile(stateDirectory).then(() => undefined, describeError);
  const removed = await releaseNode();
  const done =
    removed.length === 0
      ? 'nothing was enforced on this node'
      : `enforcement is disabled on this node (${removed.join(', ')} removed)`;
  return problem === undefined
    ? `${done}; to enable enforcement, run: agent resume\n`
    : `${done}, but the next agent enforces again because the release mark could not be written: ${problem}\n`;
}

/** Implements `agent resume`: lets agents enforce on a released node again. Returns the text to print. */
export async function resume(stateDirectory: string): Promise<string> {
  const wasReleased = await removeReleaseFile(stateDirectory);
  if (!wasReleased) return 'this node was not released\n';
  const agent = await requestStatus(stateDirectory).catch(() => undefined);
  return agent === undefined
    ? 'enforcement resumes as soon as an agent runs on this node\n'
    : 'restart the agent on this node to resume enforcement\n';
}

/**
 * Implements `agent mount`: mounts the BPF file system, and returns the text to print. If one is already mounted,
 * nothing is done, because a new mount would hide the pinned programs.
 */
export function mount(path = BPF_FS): string {
  const native = loadNative(builtFiles().addon);
  if (isBpfFs(native.filesystemType(path).magic)) return `a BPF file system is already mounted at ${path}\n`;
  native.mountBpfFs(path);
  return `mounted a BPF file system at ${path}\n`;
}

/** Implements `agent override`: sets or clears the mode that overrides all policies here. Returns the text to print. */
export async function override(mode: 'monitor' | 'off' | 'clear'): Promise<string> {
  await setOverrideOnNode(loadNative(builtFiles().addon), mode === 'clear' ? 'none' : mode);
  switch (mode) {
    case 'monitor':
      return 'all policies on this node now only report violations, and nothing is denied until you run: agent override --mode clear\n';
    case 'off':
      return 'all policies on this node are suspended, and no exec is checked until you run: agent override --mode clear\n';
    case 'clear':
      return 'the policies of this node apply again\n';
  }
}
