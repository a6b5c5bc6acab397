import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from './logger.ts';
import type { OtlpOptions } from './otlp-options.ts';
import { createTlsFromFiles, type TlsSource } from './tls-source.ts';

/**
 * Reads the certificate files for the collector, and reads them again when they change. Undefined if there are none.
 *
 * @throws Error naming the flags, if the files cannot be used
 */
export async function openCollectorTls(
  { caFile, clientCertificateFile, clientKeyFile }: OtlpOptions,
  log: Pick<Logger, 'error'>,
): Promise<TlsSource | undefined> {
  if (caFile === undefined && clientCertificateFile === undefined) return undefined;
  const files = {
    ...(caFile !== undefined && { authorities: caFile }),
    ...(clientCertificateFile !== undefined && { certificate: clientCertificateFile }),
    ...(clientKeyFile !== undefined && { key: clientKeyFile }),
  };
  try {
    return await createTlsFromFiles(files, (err) =>
      log.error(
        { err },
        'the certificate files for the collector are invalid; the previous ones stay in use',
      ),
    );
  } catch (cause) {
    throw new Error(`--otlp-ca-cert or --otlp-client-cert: ${describeError(cause)}`, { cause });
  }
}
