import { Gauge, type Registry } from '@prometheus-io/client';

const MS_PER_SECOND = 1_000;

/**
 * Registers a gauge with the expiry times of certificates.
 *
 * @param ends maps each value of the label `certificate` to a function that returns the expiry time, or undefined if
 * there is no valid certificate
 */
export function observeCertificateEnds(
  registry: Registry,
  ends: Readonly<Record<string, () => Date | undefined>>,
): void {
  new Gauge({
    name: 'runtime_enforcer_certificate_end_timestamp_seconds',
    help: 'The time at which the TLS certificate in use expires, in seconds since 1970. The value is 0 if the certificate is missing.',
    labelNames: ['certificate'],
    registers: [registry],
    collect() {
      for (const [certificate, end] of Object.entries(ends)) {
        this.set({ certificate }, (end()?.getTime() ?? 0) / MS_PER_SECOND);
      }
    },
  });
}
