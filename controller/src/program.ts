// Starts the controller as a process: its certificates, the export to the OpenTelemetry collector, and the servers for
// webhooks, metrics and health probes. The parts are stopped in the reverse order of their start.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { CERTIFICATE_FILE_NAMES } from '@runtime-enforcer/certs/certificate-directory';
import { type CertificateStore, createCertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createClusterAccess } from '@runtime-enforcer/kube/cluster-access';
import { observeCertificateEnds } from '@runtime-enforcer/telemetry/certificate-metric';
import { type CollectorExport, openCollectorExport } from '@runtime-enforcer/telemetry/collector-export';
import { observeExportSettings } from '@runtime-enforcer/telemetry/export-metric';
import { createHealthEndpoint } from '@runtime-enforcer/telemetry/health-endpoint';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createMetricsEndpoint } from '@runtime-enforcer/telemetry/http-endpoint';
import { createAdmissionServer } from './admission/admission-server.ts';
import { type Controller, createController } from './controller.ts';
import { createMetricsAccess } from './metrics-access.ts';
import { type ControllerMetrics, observeExportLosses } from './metrics.ts';
import type { CertificateLocation, ControllerOptions } from './options.ts';
import { STATUS_SCOPE } from './status/writing/policy-events.ts';

const EXPORT_STOP_MS = 700;

type Stop = () => Promise<void> | void;

export interface RunningController {
  /** Releases the lease and stops all parts in reverse order. */
  stop(): Promise<void>;
}

/**
 * Starts the servers for webhooks, metrics and health probes, and then the leader election.
 * @throws Error if a part cannot be started. The parts that were already started are stopped first.
 */
export async function startController(options: ControllerOptions, log: Logger): Promise<RunningController> {
  const stops: Stop[] = [];
  const stop = async (): Promise<void> => {
    for (const each of stops.splice(0).reverse()) {
      try {
        await each();
      } catch (err) {
        log.error({ err }, 'a controller component failed to stop');
      }
    }
  };
  try {
    await start(options, log, stops);
    return { stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** What each step of the startup needs. A step appends to `stops` a function that stops whatever it has started. */
interface Startup {
  readonly options: ControllerOptions;
  readonly client: ApiClient;
  /** The namespace in which the controller runs. */
  readonly namespace: string;
  readonly log: Logger;
  readonly stops: Stop[];
}

interface Readiness {
  webhooks: boolean;
  policies: boolean;
}

async function start(options: ControllerOptions, log: Logger, stops: Stop[]): Promise<void> {
  const access = await createClusterAccess(options);
  stops.push(async () => await access.close());
  const { client, namespace } = access;
  const startup = { options, client, namespace, log, stops };
  const readiness = { webhooks: false, policies: false };

  await serveHealth(startup, readiness);
  await generateCertificates(startup);
  const certificates = await openCertificates(startup, options.webhook.certificates);
  const collector = await openCollector(startup);
  const agentCertificates = await openAgentCertificates(startup);
  const exporter = collector?.exporter;
  const controller = createController({
    options,
    client,
    namespace,
    log,
    agents: { certificates: agentCertificates },
    emit: exporter && ((event) => exporter.emit(event)),
  });
  const { metrics, leadership } = controller;
  if (collector !== undefined) observeExportSettings(metrics.registry, collector.isMisconfigured);
  if (exporter !== undefined) observeExportLosses(metrics.registry, exporter);
  const certificateEnds: Writable<Parameters<typeof observeCertificateEnds>[1]> = {
    webhook: () => certificates.current().notAfter,
  };
  if (agentCertificates !== undefined) certificateEnds['agents'] = () => agentCertificates.current().notAfter;
  observeCertificateEnds(metrics.registry, certificateEnds);

  stops.push(async () => await controller.stop());
  controller.start();
  void controller.synced.then(() => (readiness.policies = true));
  await serveMetrics(startup, metrics);
  const server = await serveWebhooks(startup, controller, certificates);
  readiness.webhooks = true;

  // On shutdown the lease is released at once, but the webhooks keep answering for a while. The API server continues to
  // send requests until it learns that this pod's endpoint was removed.
  stops.push(async () => {
    await Promise.all([leadership.stop(), server.drain(options.webhook.shutdownDelayMs)]);
  });
  leadership.start();
}

async function serveHealth({ options, log, stops }: Startup, readiness: Readiness): Promise<void> {
  if (options.health === undefined) return;
  const health = createHealthEndpoint(options.health, {
    live: () => [],
    ready() {
      const problems: string[] = [];
      if (!readiness.webhooks) problems.push('the webhook server is starting');
      if (!readiness.policies)
        problems.push('the cache of policies is not synced yet: check that the API server is reachable');
      return problems;
    },
  });
  stops.push(async () => await health.stop());
  log.info({ port: await health.start() }, 'serving health probes');
}

async function generateCertificates({ options, client, namespace, log, stops }: Startup): Promise<void> {
  if (options.generatedCertificates === undefined) return;
  const { createGeneratedCertificates } = await import('./certificates/generated-certificates.ts');
  const { release, clusterDomain, ...lifetimes } = options.generatedCertificates;
  const webhook = options.webhook.certificates.directory;
  const controller = options.status.agentCertificateDirectory;
  const generated = createGeneratedCertificates({
    client,
    names: { release, namespace, clusterDomain },
    ...lifetimes,
    directories: controller === undefined ? { webhook } : { webhook, controller },
    log,
  });
  await generated.start();
  stops.push(async () => await generated.stop());
}

async function openCertificates(
  { log, stops }: Startup,
  { directory, names }: CertificateLocation,
): Promise<CertificateStore> {
  const store = createCertificateStore({
    directory,
    names,
    onRefused: (err) =>
      log.error({ err, directory }, 'the certificate is invalid; the previous one stays in use'),
  });
  await store.start();
  stops.push(() => store.stop());
  return store;
}

async function openAgentCertificates(startup: Startup): Promise<CertificateStore | undefined> {
  const directory = startup.options.status.agentCertificateDirectory;
  if (directory !== undefined)
    return await openCertificates(startup, { directory, names: CERTIFICATE_FILE_NAMES });
  startup.log.warn({}, 'calls to agents are disabled; every status shows all nodes as missing');
  return undefined;
}

/** Starts the export to the OpenTelemetry collector. Returns undefined if no collector is configured. */
async function openCollector({ options, log, stops }: Startup): Promise<CollectorExport | undefined> {
  if (options.otlp === undefined) return undefined;
  const resource = { 'service.name': 'runtime-enforcer-controller', 'service.version': PRODUCT_VERSION };
  const collector = await openCollectorExport({ settings: options.otlp, scope: STATUS_SCOPE, resource, log });
  stops.push(async () => await collector.stop(EXPORT_STOP_MS));
  return collector;
}

async function serveMetrics(startup: Startup, { registry }: ControllerMetrics): Promise<void> {
  const { options, client, log, stops } = startup;
  const { address, secure, certificates: location } = options.metrics;
  if (address === undefined) return;
  const settings: Writable<Parameters<typeof createMetricsEndpoint>[0]> = {
    address,
    metrics: { text: async () => await registry.metrics(), contentType: registry.contentType },
  };
  if (secure) {
    settings.authorize = createMetricsAccess(client);
    settings.certificates = await openCertificates(startup, location);
    settings.onRefused = (err) => log.error({ err }, 'the certificate of the metrics server is invalid');
  }
  const endpoint = createMetricsEndpoint(settings);
  stops.push(async () => await endpoint.stop());
  log.info({ port: await endpoint.start() }, 'serving metrics');
}

async function serveWebhooks(
  { options, log, stops }: Startup,
  { webhooks, metrics }: Controller,
  certificates: CertificateStore,
): Promise<ReturnType<typeof createAdmissionServer>> {
  const server = createAdmissionServer({
    ...options.webhook.address,
    routes: webhooks,
    certificates,
    log,
    observe: (route, result, durationMs) => metrics.admission(route, result, durationMs),
  });
  stops.push(async () => await server.stop());
  log.info({ port: await server.start() }, 'serving webhooks');
  return server;
}
