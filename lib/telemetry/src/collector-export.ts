import { describeError } from '@runtime-enforcer/api/base/errors';
import { createLogExport, type LogExport } from './log-export.ts';
import type { Logger } from './logger.ts';
import type { InvalidOtlpOptions, OtlpOptions } from './otlp-options.ts';
import { createTlsFromFiles, type TlsSource } from './tls-source.ts';

export interface CollectorExport {
  /**
   * The exporter of log records. It is undefined if an invalid flag or environment variable has disabled the export.
   */
  readonly exporter: LogExport | undefined;
  /** Returns whether a flag or variable of the export is invalid, or no valid certificate files have been read yet. */
  readonly isMisconfigured: () => boolean;
  /** Tries for at most `timeoutMs` to send the queued records, and then ends the export. */
  stop(timeoutMs: number): Promise<void>;
}

/**
 * Starts exporting log records to an OpenTelemetry Collector. An invalid setting is only logged and never makes this
 * function reject, because enforcement must not depend on the export. Until the certificate files are valid, the
 * records wait in the queue.
 *
 * @param options.tls the certificates to use instead of the files that the settings name
 */
export async function openCollectorExport(options: {
  settings: OtlpOptions | InvalidOtlpOptions;
  scope: string;
  resource: Readonly<Record<string, string>>;
  log: Logger;
  tls?: TlsSource | undefined;
}): Promise<CollectorExport> {
  const { settings, scope, resource, log } = options;
  const disabled = (problem: string): CollectorExport => {
    log.error({ problem }, 'export is disabled: invalid setting');
    return { exporter: undefined, isMisconfigured: () => true, stop: () => Promise.resolve() };
  };
  if ('problem' in settings) return disabled(settings.problem);
  const files = options.tls === undefined ? await openTlsFiles(settings, log) : undefined;
  const tls = options.tls ?? files;
  try {
    const target = tls === undefined ? settings : { ...settings, tls };
    const exporter = createLogExport({ target, scope, resource, log });
    return {
      exporter,
      isMisconfigured: () =>
        settings.ignored !== undefined || (tls !== undefined && tls.current() === undefined),
      async stop(timeoutMs) {
        await exporter.stop(timeoutMs);
        files?.stop();
      },
    };
  } catch (error) {
    files?.stop();
    return disabled(describeError(error));
  }
}

async function openTlsFiles({ caFile, clientCertificateFile, clientKeyFile }: OtlpOptions, log: Logger) {
  if (caFile === undefined && clientCertificateFile === undefined) return undefined;
  const files = { authorities: caFile, certificate: clientCertificateFile, key: clientKeyFile };
  return await createTlsFromFiles(files, (err) =>
    log.error(
      { err },
      'the certificate files for the collector are invalid; the last valid ones stay in use, if any',
    ),
  );
}
