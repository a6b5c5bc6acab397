import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { openCollectorTls } from '@runtime-enforcer/telemetry/collector-tls';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { createLogExport, type LogExport } from '@runtime-enforcer/telemetry/log-export';
import type { OtlpOptions } from '@runtime-enforcer/telemetry/otlp-options';
import { createTlsFromStore, type TlsSource } from '@runtime-enforcer/telemetry/tls-source';
import type { ClusterOptions } from '../options/cluster-options.ts';
import { CommandError } from '../base/command-error.ts';
import type { RunContext } from '../node/run-context.ts';
import { VIOLATION_SCOPE } from '../violations/violation-export.ts';

const EXPORT_STOP_MS = 700;
const TLS_STOP_MS = 200;

/** Starts the OTLP export of violations. Rejects with a {@link CommandError} that names the flag. */
export async function openExport(
  context: RunContext,
  cluster: ClusterOptions,
  otlp: OtlpOptions,
  certificates: CertificateStore | undefined,
): Promise<LogExport> {
  const { options, log, stops } = context;
  // The chart's collector shares the gRPC certificate authority, so it accepts the agent's certificate.
  const isOwn =
    cluster.grpcCertificateDirectory !== undefined &&
    otlp.caFile === join(cluster.grpcCertificateDirectory, 'ca.crt') &&
    otlp.clientCertificateFile === undefined;
  const tls =
    isOwn && certificates !== undefined ? createTlsFromStore(certificates) : await tlsFor(context, otlp);
  try {
    const exporter = createLogExport({
      target: { ...otlp, ...(tls && { tls }) },
      scope: VIOLATION_SCOPE,
      resource: {
        'service.name': 'runtime-enforcer-agent',
        'service.version': PRODUCT_VERSION,
        'k8s.node.name': options.nodeName,
      },
      log,
    });
    stops.add('export', EXPORT_STOP_MS, () => exporter.stop(EXPORT_STOP_MS));
    return exporter;
  } catch (cause) {
    throw new CommandError(`--otlp-endpoint: ${describeError(cause)}`, { cause });
  }
}

async function tlsFor({ log, stops }: RunContext, otlp: OtlpOptions): Promise<TlsSource | undefined> {
  const tls = await openCollectorTls(otlp, log).catch((cause: unknown) => {
    throw new CommandError(describeError(cause), { cause });
  });
  if (tls !== undefined)
    stops.add('collector certificates', TLS_STOP_MS, () => {
      tls.stop();
      return Promise.resolve();
    });
  return tls;
}
