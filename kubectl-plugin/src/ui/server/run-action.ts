import { hash } from 'node:crypto';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import colors from 'picocolors';
import type { KubeFlags } from '../../cluster/kube-flags.ts';
import type { CommandContext } from '../../cluster/command-context.ts';
import { reportError } from '../../base/error-text.ts';
import { EXIT_ERROR } from '../../base/exit-code.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { runProgram } from '../../cli/program.ts';
import type { Terminal } from '../../base/terminal.ts';
import type { CommandSpec } from '../../cli/command-spec.ts';
import { toCommandLine, toCommands } from './actions.ts';
import type { Action, DiffLine, Outcome } from './protocol.ts';
import { diffOfWrite, isChanged } from './write-diff.ts';

export interface ActionTarget {
  /** The plugin's commands. */
  readonly root: CommandSpec;
  readonly client: ApiClient;
  readonly flags: KubeFlags;
  readonly signal: AbortSignal;
}

/** `changes` are the digests from the preview that the user confirmed. */
export type Step =
  | { readonly kind: 'preview' }
  | { readonly kind: 'apply'; readonly changes: readonly unknown[] };

/** Runs the commands of an action in this process; a preview as a dry run on the server. Never throws. */
export async function runAction(
  { root, client, flags, signal }: ActionTarget,
  action: Action,
  step: Step,
): Promise<Outcome> {
  const commands: string[] = [];
  const output: string[] = [];
  const notes: string[] = [];
  // By digest, because a write is repeated after a conflict.
  const diffs = new Map<string, readonly DiffLine[]>();

  const lastRead = new Map<string, unknown>();
  const confirmedPaths = new Set<string>();

  const request: ApiClient['request'] = async (given) => {
    const { method = 'GET', path } = given;
    if (method === 'GET') {
      const response = await client.request(given);
      lastRead.set(path, response);
      return response;
    }
    // `unprotect` deletes a policy after its update. Admission refuses a dry run of that deletion.
    if (method === 'DELETE' && confirmedPaths.has(path)) return await client.request(given);
    const diff = diffOfWrite(given, lastRead.get(path));
    const digest = hash('sha256', JSON.stringify([method, path, diff.filter(isChanged)]));
    diffs.set(digest, diff);
    if (step.kind === 'preview')
      return await client.request({ ...given, query: { ...given.query, dryRun: 'All' } });
    // For example, a proposal can learn a path while the user reads the preview of its promotion.
    if (!step.changes.includes(digest))
      throw new PluginError(
        'the object has changed since the preview',
        'check the new preview and confirm again',
      );
    confirmedPaths.add(path);
    return await client.request(given);
  };
  const terminal: Terminal = {
    colors: colors.createColors(false),
    interactive: false,
    write: (text) => void output.push(...text.trimEnd().split('\n')),
    note: (text) => void notes.push(...text.split('\n')),
    ask: () => Promise.resolve(undefined),
  };
  const namespace = 'namespace' in action ? action.namespace : 'default';
  const connection = {
    client: { ...client, request },
    namespace,
    close: () => Promise.resolve(),
  };
  const context: CommandContext = {
    terminal,
    flags: { namespace },
    connect: () => Promise.resolve(connection),
    now: () => new Date(),
    interruption: () => signal,
  };

  let error: readonly string[] = [];
  try {
    const all = toCommands(action);
    commands.push(...all.map((args) => toCommandLine(args, flags)));
    for (const args of all) {
      const line = step.kind === 'preview' ? [...args, '--dry-run=server'] : args;
      if ((await runProgram(root, line, terminal, () => context)) === EXIT_ERROR)
        throw new PluginError(notes.at(-1) ?? 'the command failed');
    }
  } catch (cause) {
    error = reportError(cause).text.split('\n');
  }
  return { commands, output, notes, diff: [...diffs.values()].flat(), changes: [...diffs.keys()], error };
}
