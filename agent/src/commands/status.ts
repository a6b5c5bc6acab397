import { describeError } from '@runtime-enforcer/api/base/errors';
import { loadNative } from '../kernel/addon.ts';
import { formatStatus, type AgentStatus } from '../node/agent-status.ts';
import { readReleaseFile, describeRelease } from '../node/release-file.ts';
import { requestStatus } from '../node/status-socket.ts';
import { builtFiles } from '../base/built-files.ts';
import { inspectNode } from '../kernel/load/node-control.ts';
import { CommandError } from '../base/command-error.ts';

/**
 * Implements `agent status`: returns the status of the running agent as text or JSON. If no agent listens on the status
 * socket, for example because none is running, it throws a CommandError that says what the kernel still enforces.
 */
export async function agentStatus(stateDirectory: string, format: 'text' | 'json'): Promise<string> {
  const status = await requestStatus(stateDirectory);
  if (status === undefined) {
    throw new CommandError(
      `no agent enforces with --state-dir ${stateDirectory}; ${await describePinnedPrograms()}${await readReleaseNote(stateDirectory)}`,
    );
  }
  // Do not validate the response, because the running agent may be of another version than this command.
  return format === 'json'
    ? `${JSON.stringify(status, undefined, 2)}\n`
    : formatStatus(status as AgentStatus);
}

async function readReleaseNote(stateDirectory: string): Promise<string> {
  const mark = await readReleaseFile(stateDirectory).catch(() => undefined);
  return mark === undefined ? '' : `; ${describeRelease(mark)}`;
}

async function describePinnedPrograms(): Promise<string> {
  try {
    const nodes = await inspectNode(loadNative(builtFiles().addon));
    if (nodes.length === 0) return 'nothing is enforced on this node';
    const each = nodes.map(
      ({ abi, programs, override }) =>
        `${programs.join(', ')} (ABI ${abi}${override === undefined ? '' : `, override ${override}`})`,
    );
    return `the programs of the previous agent still enforce: ${each.join('; ')}`;
  } catch (error) {
    return `cannot read the pinned programs: ${describeError(error)}`;
  }
}
