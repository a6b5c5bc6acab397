import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createMetricsEndpoint } from '@runtime-enforcer/telemetry/http-endpoint';
import type { BoundedOutput } from '../base/bounded-output.ts';
import type { AgentMetrics } from '../base/metrics.ts';
import type { AgentStatus } from './agent-status.ts';
import { createStatusSocket } from './status-socket.ts';
import { CommandError } from '../base/command-error.ts';
import type { RunOptions } from '../options/run-options.ts';
import type { StopStack } from '../base/stop-stack.ts';

const SERVER_STOP_MS = 200;

/** The options and the services that a running agent has, both in a cluster and standalone. */
export interface RunContext {
  readonly options: RunOptions;
  readonly log: Logger;
  readonly metrics: AgentMetrics;
  /** The agent's standard output. */
  readonly out: BoundedOutput;
  readonly stops: StopStack;
  /** Called when all components have started. That happens again if the agent takes its node back. */
  readonly onStarted: () => void;
  /** Called when the policies that existed at the start are loaded. */
  readonly onPoliciesLoaded: () => void;
  /** Aborts when the agent receives SIGTERM or SIGINT. */
  readonly termination: AbortSignal;
}

/** Starts the socket that answers the command `agent status`. Rejects with a CommandError if it cannot listen. */
export async function startStatusSocket(
  { options }: RunContext,
  stops: StopStack,
  status: () => Promise<AgentStatus>,
): Promise<void> {
  const socket = createStatusSocket(options.stateDirectory, status);
  await socket.start();
  stops.add('status socket', SERVER_STOP_MS, () => socket.stop());
}

/**
 * Starts the metrics endpoint if an address is set, with TLS if there are certificates. Rejects with a CommandError if
 * it cannot listen.
 *
 * The endpoint does not ask the API server whether a client may read the metrics. A compromised agent could use the
 * permission for such requests to find out which accounts are privileged.
 */
export async function startMetricsEndpoint(
  { options, log, metrics, stops }: RunContext,
  certificates?: CertificateStore,
): Promise<void> {
  if (options.metricsAddress === undefined) return;
  const { host } = options.metricsAddress;
  const endpoint = createMetricsEndpoint({
    address: options.metricsAddress,
    metrics,
    certificates,
    onRefused: (error) => log.error({ err: error }, 'metrics certificate rejected; keeping the previous one'),
  });
  try {
    const port = await endpoint.start();
    stops.add('metrics', SERVER_STOP_MS, () => endpoint.stop());
    log.info({ host, port, tls: certificates !== undefined }, 'metrics are served');
  } catch (cause) {
    const address = `--metrics-bind-address ${host}:${options.metricsAddress.port}`;
    throw new CommandError(`cannot serve metrics at ${address}: ${describeError(cause)}`, { cause });
  }
}
