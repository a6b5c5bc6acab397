import { execFileSync } from 'node:child_process';
import { reportError } from '../../../kubectl-plugin/src/base/error-text.ts';
import { createTerminal, type Terminal } from '../../../kubectl-plugin/src/base/terminal.ts';
import { runProgram } from '../../../kubectl-plugin/src/cli/program.ts';
import { ROOT } from '../../../kubectl-plugin/src/cli/root-command.ts';
import { connect, type PlainConnection } from '../../../kubectl-plugin/src/cluster/connection.ts';
import type { View } from '../../../kubectl-plugin/src/ui/server/views.ts';
import type { CommandResult } from '../../harness/plugin/plugin-runner.ts';

/** The plugin's command line, in this process: a run asks thousands of questions. */
export interface Plugin {
  /** Runs the words of a shell's command line that follow `kubectl runtime-enforcer`. */
  run(line: string): Promise<CommandResult>;
  /** Runs a command with `-o json`. Throws if it prints nothing. */
  json<Data>(line: string): Promise<Data>;
  /** Reads a view of the page that `ui` serves. */
  view(query: string): Promise<View>;
  stop(): Promise<void>;
}

export async function startPlugin(kubeconfig: string): Promise<Plugin> {
  const connections = new Map<string, PlainConnection>();
  const stopped = new AbortController();

  async function run(line: string, onOutput?: (text: string) => void): Promise<CommandResult> {
    let stdout = '';
    let stderr = '';
    const { colors, printer } = createTerminal();
    const terminal: Terminal = {
      colors,
      printer,
      interactive: false,
      write(text) {
        stdout += text;
        onOutput?.(text);
      },
      note(text) {
        stderr += `${printer.toPlainText(text)}\n`;
      },
      ask: () => Promise.resolve(undefined),
    };
    const code = await runProgram(ROOT, toWords(line), terminal, (given) => {
      const flags = { ...given, kubeconfig };
      return {
        terminal,
        flags,
        now: () => new Date(),
        interruption: () => stopped.signal,
        connect() {
          const key = JSON.stringify(flags);
          const connection =
            connections.get(key) ?? connect({ flags, note: () => undefined, interactive: false });
          connections.set(key, connection);
          return Promise.resolve(connection);
        },
      };
    }).catch((error: unknown) => {
      const { text, exitCode } = reportError(error);
      terminal.note(text);
      return exitCode;
    });
    return { code, stdout, stderr };
  }

  const printed = Promise.withResolvers<string>();
  const ui = run('ui --no-browser --idle-timeout 0', printed.resolve);
  void ui.then(({ stderr }) => printed.reject(new Error(`ui has stopped: ${stderr}`)));
  const page = new URL((await printed.promise).trim());
  const headers = { authorization: `Bearer ${/[\w-]{43}/.exec(page.hash)?.[0] ?? ''}` };

  return {
    run,
    async json<Data>(line: string) {
      const { stdout, stderr } = await run(`${line} -o json`);
      if (stdout === '') throw new Error(`${line} failed: ${stderr}`);
      return JSON.parse(stdout) as Data;
    },
    async view(query) {
      const response = await fetch(`${page.origin}/api/view?${query}`, { headers });
      if (!response.ok) throw new Error(`the page failed for ${query}: ${await response.text()}`);
      return ((await response.json()) as { readonly view: View }).view;
    },
    async stop() {
      stopped.abort();
      await ui;
      await Promise.all([...connections.values()].map(async (each) => await each.close()));
    },
  };
}

/** A shell splits every line that has quotes or wildcards, so that a printed command runs as it would for a user. */
function toWords(line: string): string[] {
  if (/^[\w ./=+-]+$/.test(line)) return line.split(' ');
  return execFileSync('/bin/sh', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' })
    .split('\0')
    .slice(0, -1);
}
