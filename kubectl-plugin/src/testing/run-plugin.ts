import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { Printer } from '../base/line.ts';
import { reportError } from '../base/error-text.ts';
import type { ExitCode } from '../base/exit-code.ts';
import type { Widths } from '../base/screen.ts';
import { createColors, createScreen, formatLine, withoutRepeatedWarnings } from '../base/terminal.ts';
import { runProgram } from '../cli/program.ts';
import { ROOT } from '../cli/root-command.ts';
import { clusterNow } from '../base/cluster-clock.ts';

/** The namespace of the context. */
export const NAMESPACE = 'shop';

export interface PluginResult {
  readonly code: ExitCode;
  readonly stdout: string;
  /** With the warnings of the API server. */
  readonly stderr: string;
}

interface Surroundings {
  /** @param warn prints a warning of the API server */
  readonly connect: (warn: (text: string) => void) => ApiClient;
  /** The answer to each question. Without it, there is no terminal. */
  readonly answer: string | (() => string) | undefined;
  readonly interruption?: AbortSignal | undefined;
  /** Without them, both streams are printed as for a pipe. */
  readonly widths?: Widths | undefined;
}

/** Runs `kubectl runtime-enforcer WORDS` in this process. */
export async function runPlugin(words: readonly string[], surroundings: Surroundings): Promise<PluginResult> {
  const { connect, answer, interruption = new AbortController().signal } = surroundings;
  let stdout = '';
  let stderr = '';
  const printer = new Printer();
  const screen = createScreen(surroundings.widths ?? {}, printer);
  const { terminal, noteOfServer } = withoutRepeatedWarnings({
    printer,
    screen,
    colors: createColors(false),
    interactive: answer !== undefined,
    write: (text) => void (stdout += text),
    note: (line) => void (stderr += formatLine(line, { printer, screen }, 'stderr')),
    ask: () => Promise.resolve(typeof answer === 'function' ? answer() : answer),
  });
  const warnings = new Set<string>();
  const client = connect((text) => {
    if (!warnings.has(text)) noteOfServer(`warning: ${escapeUnprintable(text)}`);
    warnings.add(text);
  });
  try {
    const code = await runProgram(ROOT, words, terminal, (flags) => ({
      terminal,
      flags,
      interruption: () => interruption,
      now: clusterNow,
      connect: () =>
        Promise.resolve({
          client,
          namespace: flags.namespace ?? NAMESPACE,
          close: () => Promise.resolve(),
        }),
    }));
    return { code, stdout, stderr };
  } catch (error) {
    const { lines, exitCode } = reportError(error);
    for (const line of lines) terminal.note(line);
    return { code: exitCode, stdout, stderr };
  }
}
