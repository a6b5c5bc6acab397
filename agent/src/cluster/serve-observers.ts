import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { ClusterOptions } from '../options/cluster-options.ts';
import { CommandError } from '../base/command-error.ts';
import type { StopStack } from '../base/stop-stack.ts';
import type { AgentMetrics } from '../base/metrics.ts';
import {
  createObserverServer,
  type ObserverServer,
  type ObserverSources,
} from '../server/observer-server.ts';

const OBSERVER_STOP_MS = 2_300;
/** An empty host makes the server listen on all IPv4 addresses, and on all IPv6 addresses if the node has IPv6. */
const ALL_ADDRESSES = '';

/**
 * Starts the gRPC server that the controller and the debugger read. Rejects with a {@link CommandError} if it cannot
 * listen.
 */
export async function serveObservers(
  { log, stops, metrics }: { log: Logger; stops: StopStack; metrics: Pick<AgentMetrics, 'observeServer'> },
  { grpcPort, grpcControllerName, grpcDebuggerName }: ClusterOptions,
  certificates: Pick<CertificateStore, 'current' | 'onChange'>,
  sources: ObserverSources,
): Promise<ObserverServer> {
  const server = createObserverServer({
    sources,
    certificates,
    log,
    host: ALL_ADDRESSES,
    port: grpcPort,
    clients: new Map([
      [grpcControllerName, 'controller'],
      [grpcDebuggerName, 'debugger'],
    ]),
  });
  const port = await server.start().catch((cause: unknown) => {
    const message = `cannot serve gRPC at --grpc-port ${grpcPort}: ${describeError(cause)}`;
    throw new CommandError(message, { cause });
  });
  stops.add('gRPC server', OBSERVER_STOP_MS, () => server.stop());
  metrics.observeServer(server.counters);
  log.info({ port }, 'states and violations are served by gRPC');
  return server;
}
