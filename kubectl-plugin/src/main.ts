import type { PlainConnection } from './cluster/connection.ts';
import type { KubeFlags } from './cluster/kube-flags.ts';
import type { PlainContext } from './cluster/command-context.ts';
import { reportError } from './base/error-text.ts';
import { EXIT_OK, type ExitCode } from './base/exit-code.ts';
import { runProgram } from './cli/program.ts';
import { createTerminal, type Terminal, withoutRepeatedWarnings } from './base/terminal.ts';
import { ROOT } from './cli/root-command.ts';
import { clusterNow } from './base/cluster-clock.ts';

const COMPLETE = '__complete';
/**
 * Matches the program names under which the plugin acts as the older tool `wpgen`. The file of that name can be a link
 * to the plugin, a copy of it, or a script that loads the bundle.
 */
const WPGEN = /(?:^|[/\\])wpgen(?:[-.][^/\\]*)?$/i;
const WPGEN_INTERRUPTED = 130;

/** Aborted when a reader such as `head` has closed the pipe of standard output or standard error. */
const outputClosed = new AbortController();

/** Runs the plugin and returns its exit code. Commands and the API client are imported on demand, for a fast start. */
async function main(args: readonly string[]): Promise<ExitCode> {
  const terminal = createTerminal();
  const connections: PlainConnection[] = [];
  const open = (flags: KubeFlags): PlainContext => createContext(terminal, flags, connections);
  try {
    if ([process.argv0, process.argv[1] ?? ''].some((name) => WPGEN.test(name))) {
      interruption().addEventListener('abort', () => process.exit(WPGEN_INTERRUPTED));
      return await (await import('./kubewarden/wpgen/program.ts')).runWpgen(args, terminal);
    }
    if (args[0] === COMPLETE) {
      const { complete } = await import('./cli/completion/complete.ts');
      terminal.write(await complete(args.slice(1), ROOT, open));
      return EXIT_OK;
    }
    return await runProgram(ROOT, args, terminal, open);
  } catch (error) {
    const { lines, exitCode } = reportError(error);
    for (const line of lines) terminal.note(line);
    return exitCode;
  } finally {
    await Promise.all(connections.map(async (connection) => await connection.close()));
  }
}

function createContext(shared: Terminal, flags: KubeFlags, connections: PlainConnection[]): PlainContext {
  const { terminal, noteOfServer } = withoutRepeatedWarnings(shared);
  return {
    terminal,
    flags,
    interruption: () => AbortSignal.any([interruption(), outputClosed.signal]),
    now: clusterNow,
    async connect() {
      const { connect } = await import('./cluster/connection.ts');
      const connection = connect({ flags, note: noteOfServer, interactive: terminal.interactive });
      connections.push(connection);
      return connection;
    },
  };
}

function interruption(): AbortSignal {
  const controller = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => controller.abort());
  return controller.signal;
}

// A closed pipe ends only the commands that run until they are interrupted. Any other command must finish, or it would
// leave its changes half done, and a failed check would lose its exit code.
for (const stream of [process.stdout, process.stderr]) {
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') process.exit(1);
    outputClosed.abort();
  });
}

void main(process.argv.slice(2)).then((exitCode) => {
  process.exitCode = exitCode;
});
