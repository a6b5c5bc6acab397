import { Gauge, type Registry } from '@prometheus-io/client';

/**
 * Registers the gauge that says whether the export to the collector is misconfigured. The command `doctor` reads it.
 */
export function observeExportSettings(registry: Registry, isMisconfigured: () => boolean): void {
  new Gauge({
    name: 'runtime_enforcer_export_misconfigured',
    help: "1 if a setting or a certificate file for the export to an OTLP collector is invalid. The pod's log names the setting or the file.",
    registers: [registry],
    collect() {
      this.set(Number(isMisconfigured()));
    },
  });
}
