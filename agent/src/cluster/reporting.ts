// Starts the parts of a cluster agent through which others observe it: the certificates, the export to a collector and
// the metrics endpoint. No container needs them, so they wait until the agent has answered the container runtime.

import { createCertificateStore, type CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { LogExport } from '@runtime-enforcer/telemetry/log-export';
import { createStopStack } from '../base/stop-stack.ts';
import { type RunContext, startMetricsEndpoint } from '../node/run-context.ts';
import type { ClusterOptions } from '../options/cluster-options.ts';

/** The longest delay of the reporting. An agent whose start hangs must still be visible in the metrics. */
const MAX_DELAY_MS = 2_000;
const CERTIFICATES_STOP_MS = 200;
/** The time for finishing the start of the reporting, and for stopping all of its parts. */
const REPORTING_STOP_MS = 2_000;

interface ReportingParts {
  /** The certificates of the gRPC server. They are undefined if that server is disabled. */
  readonly certificates: CertificateStore | undefined;
  readonly exporter: LogExport | undefined;
}

export interface Reporting {
  /** Ends the delay. Further calls do nothing. */
  readonly startNow: () => void;
  /** Resolves when the reporting runs. Rejects with a CommandError if the metrics endpoint cannot listen. */
  readonly started: Promise<ReportingParts>;
}

/** Starts the reporting at the call of `startNow`, or after two seconds. `context.stops` stops it. */
export function scheduleReporting(context: RunContext, cluster: ClusterOptions): Reporting {
  const due = Promise.withResolvers<undefined>();
  const timer = setTimeout(startNow, MAX_DELAY_MS);
  function startNow(): void {
    clearTimeout(timer);
    due.resolve(undefined);
  }
  // The parts take their place in the order of stops now. If they took it at their start, the export would stop before
  // the components that still have violations to export.
  const stops = createStopStack((part, err) =>
    context.log.error({ err, part }, 'agent component failed to stop'),
  );
  const started = due.promise.then(() => startParts({ ...context, stops }, cluster));
  context.stops.add('reporting', REPORTING_STOP_MS, async () => {
    // Violations may be waiting for the export.
    startNow();
    await started.catch(() => undefined);
    await stops.stop();
  });
  return { startNow, started };
}

async function startParts(context: RunContext, cluster: ClusterOptions): Promise<ReportingParts> {
  const certificates = await openCertificates(context, cluster);
  if (certificates === undefined)
    context.log.warn({}, 'gRPC is disabled by --grpc-mtls-enabled=false: no controller sees this node');
  let exporter: LogExport | undefined;
  if (cluster.otlp !== undefined) {
    const { openExport } = await import('./collector-export.ts');
    exporter = await openExport(context, cluster, cluster.otlp, certificates);
  }
  await startMetricsEndpoint(context, certificates);
  return { certificates, exporter };
}

/**
 * Loads and watches the certificates of the gRPC server. If there is no valid certificate, clients cannot connect, but
 * the agent keeps running. Exiting would be worse, because containers would then start unchecked.
 */
async function openCertificates(
  { log, metrics, stops }: RunContext,
  { grpcCertificateDirectory: directory }: ClusterOptions,
): Promise<CertificateStore | undefined> {
  if (directory === undefined) return undefined;
  let isUsable = false;
  const store = createCertificateStore({
    directory,
    onRefused: (error) =>
      log.error(
        { err: error, directory },
        isUsable
          ? 'rejected the new certificate; the previous one stays in use'
          : 'there is no usable certificate in --grpc-mtls-cert-dir: the node is enforced, and no controller sees it',
      ),
    async placeholder() {
      const { createPlaceholderPair } = await import('@runtime-enforcer/certs/placeholder-pair');
      return await createPlaceholderPair(new Date());
    },
  });
  store.onChange(() => {
    isUsable = true;
  });
  await store.start();
  metrics.observeCertificate(() => (isUsable ? store.current().notAfter : undefined));
  stops.add('certificates', CERTIFICATES_STOP_MS, () => store.stop());
  return store;
}
