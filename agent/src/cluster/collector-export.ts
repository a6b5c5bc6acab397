import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { openCollectorExport } from '@runtime-enforcer/telemetry/collector-export';
import type { LogExport } from '@runtime-enforcer/telemetry/log-export';
import type { ClusterOptions } from '../options/cluster-options.ts';
import type { RunContext } from '../node/run-context.ts';
import { VIOLATION_SCOPE } from '../violations/violation-export.ts';

const EXPORT_STOP_MS = 700;

/**
 * Starts the OTLP export of violations. An invalid setting does not make it reject, so that the agent still enforces.
 * Returns undefined if such a setting has disabled the export.
 */
export async function openExport(
  { options, log, metrics, stops }: RunContext,
  { grpcCertificateDirectory: directory }: ClusterOptions,
  settings: NonNullable<ClusterOptions['otlp']>,
  certificates: CertificateStore | undefined,
): Promise<LogExport | undefined> {
  // If the collector is verified with the gRPC server's own `ca.crt`, as the chart's collector is, and no client
  // certificate is configured, the agent presents its gRPC certificate to the collector.
  const isOwn =
    directory !== undefined &&
    'caFile' in settings &&
    settings.caFile === join(directory, 'ca.crt') &&
    settings.clientCertificateFile === undefined;
  const collector = await openCollectorExport({
    settings,
    scope: VIOLATION_SCOPE,
    resource: {
      'service.name': 'runtime-enforcer-agent',
      'service.version': PRODUCT_VERSION,
      'k8s.node.name': options.nodeName,
    },
    log,
    tls: isOwn ? certificates : undefined,
  });
  stops.add('export', EXPORT_STOP_MS, () => collector.stop(EXPORT_STOP_MS));
  metrics.observeExport(collector.isMisconfigured);
  return collector.exporter;
}
