import { describeError } from '@runtime-enforcer/api/base/errors';
import { builtFiles } from '../base/built-files.ts';
import { loadNative } from '../kernel/addon.ts';
import { releaseNode, setOverrideOnNode } from '../kernel/load/node-control.ts';
import { BPF_FS, isBpfFs } from '../kernel/load/node-facts.ts';
import { removeReleaseMark, writeReleaseMark } from '../node/release-mark.ts';
import { requestStatus } from '../node/status-socket.ts';

/** Removes all enforcement from this node and marks it as released until {@link resume}. Returns the output. */
export async function release(stateDirectory: string): Promise<string> {
  // Write the mark first, for an agent that starts meanwhile. A failure does not prevent the release.
  const problem = await writeReleaseMark(stateDirectory).then(() => undefined, describeError);
  const removed = await releaseNode();
  const done =
    removed.length === 0
      ? 'nothing was enforced on this node'
      : `enforcement is disabled on this node (${removed.join(', ')} removed)`;
  return problem === undefined
    ? `${done}; to enable enforcement, run: agent resume\n`
    : `${done}, but the next agent enforces again because the release mark could not be written: ${problem}\n`;
}

/** Enables enforcement on a released node. Returns the output. */
export async function resume(stateDirectory: string): Promise<string> {
  const wasReleased = await removeReleaseMark(stateDirectory);
  if (!wasReleased) return 'this node was not released\n';
  const agent = await requestStatus(stateDirectory).catch(() => undefined);
  return agent === undefined
    ? 'enforcement resumes as soon as an agent runs on this node\n'
    : 'restart the agent on this node to resume enforcement\n';
}

/** Mounts the BPF file system unless there is one, whose pins a new mount would hide. Returns the output. */
export function mount(path = BPF_FS): string {
  const native = loadNative(builtFiles().addon);
  if (isBpfFs(native.filesystemType(path).magic)) return `a BPF file system is already mounted at ${path}\n`;
  native.mountBpfFs(path);
  return `mounted a BPF file system at ${path}\n`;
}

/** Sets or clears the override of all policies on this node. Returns the output. */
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
