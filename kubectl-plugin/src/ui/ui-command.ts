import { once } from 'node:events';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import type { Connection } from '../cluster/connection.ts';
import type { KubeFlags } from '../cluster/kube-flags.ts';
import { ignoreForbidden, POLICIES } from '../cluster/objects.ts';
import type { CommandContext, CommandOptions } from '../cluster/command-context.ts';
import { parseTimeout } from '../base/duration.ts';
import { EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { UsageError } from '../base/plugin-error.ts';
import { createActionHandlers } from './server/action-handlers.ts';
import { openBrowser } from './server/browser.ts';
import { ClusterCache } from './server/cluster-cache.ts';
import { startLocalServer } from './server/local-server.ts';
import { loadPageFiles } from './server/page-files.ts';
import { parseRoute } from './server/route.ts';
import { toFrame, toWorkloadList } from './server/views.ts';

/**
 * The longest time for which the server holds a request of the browser page while it waits for a change in the cluster.
 * All tabs of a browser share six connections to the server, so longer waits would block the other tabs.
 */
const POLL_MS = 2_000;
const MAX_IDLE_MS = 7 * 86_400_000;
const MAX_PORT = 65_535;

/**
 * Runs the command `ui`. It serves the page until the user presses Ctrl-C, or until no tab is open for
 * `--idle-timeout`.
 */
export async function serveUi(
  { terminal, flags, connect, interruption }: CommandContext,
  _operands: readonly string[],
  options: CommandOptions,
): Promise<ExitCode> {
  const { port, idleMs } = readOptions(options);
  const connection = await connect();
  const { client, contextName } = connection;
  const scope = await findScope(connection, flags);
  const session = { context: flags.server ?? flags.cluster ?? contextName ?? '', scope: scope ?? '' };
  const cache = new ClusterCache(client, scope, terminal.printer);
  const idle = new AbortController();
  const signal = AbortSignal.any([interruption(), idle.signal]);
  const actions = createActionHandlers({ client, signal, printer: terminal.printer }, terminal);
  let idleTimer: NodeJS.Timeout | undefined;
  // An action for many workloads goes on after its page was closed, and can take longer than the idle time.
  const endUnlessBusy = (): void => {
    if (actions.listRunning().length === 0) idle.abort();
    else idleTimer?.refresh();
  };

  const server = await startLocalServer({
    port,
    printer: terminal.printer,
    files: await loadPageFiles(),
    handlers: {
      async 'GET /api/view'({ query }) {
        clearTimeout(idleTimer);
        if (idleMs > 0) idleTimer = setTimeout(endUnlessBusy, POLL_MS + idleMs).unref();
        await cache.changedSince(
          Number(new URLSearchParams(query).get('after')),
          AbortSignal.timeout(POLL_MS),
        );
        return toFrame(cache.snapshot(), parseRoute(query), { ...session, running: actions.listRunning() });
      },
      'GET /api/workloads': ({ query }) => toWorkloadList(cache.snapshot(), parseRoute(query)),
      ...actions.handlers,
    },
  });
  const explainAccess = (): void => {
    terminal.note('Open this address in a browser. From another machine, forward the port first:');
    terminal.note({ verbatim: `  ssh -L ${server.port}:127.0.0.1:${server.port} THIS-HOST` });
  };
  try {
    cache.start();
    terminal.write(`${server.url}\n`);
    terminal.note(
      'Keep this address private, because anyone who opens it acts with your permissions in the cluster. Press Ctrl-C to stop.',
    );
    if (options.flag('no-browser')) explainAccess();
    const removeFile = options.flag('no-browser') ? undefined : await openBrowser(server.url, explainAccess);
    if (!signal.aborted) await once(signal, 'abort');
    if (idle.signal.aborted)
      terminal.note('The server has stopped, because the page is not open in any browser.');
    await removeFile?.();
  } finally {
    await Promise.all([server.stop(), cache.stop()]);
  }
  return EXIT_OK;
}

function readOptions(options: CommandOptions): { readonly port: number; readonly idleMs: number } {
  const port = options.text('port') ?? '0';
  if (!/^\d+$/.test(port) || Number(port) > MAX_PORT)
    throw new UsageError(`--port: expected a number from 0 to ${MAX_PORT}`);
  const idleMs = parseTimeout(options.text('idle-timeout') ?? '15m', '--idle-timeout');
  if (idleMs > MAX_IDLE_MS) throw new UsageError('--idle-timeout: expected at most 7d, or 0 for none');
  return { port: Number(port), idleMs };
}

/**
 * Returns the namespace to which the page is limited. Returns undefined, for all namespaces, if the user gave no
 * `--namespace` and may list policies across the cluster. Throws if the user cannot list the namespace's policies.
 */
async function findScope({ client, namespace }: Connection, flags: KubeFlags): Promise<string | undefined> {
  const list = async (scope?: string) =>
    await client.request({ path: collectionPath(POLICIES, scope), query: { limit: 1 } });
  if (flags.namespace === undefined && (await list().catch(ignoreForbidden)) !== undefined) return undefined;
  await list(namespace);
  return namespace;
}
