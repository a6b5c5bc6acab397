import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { BUILT_IN_TYPES, type WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import { CERTIFICATE_FILE_NAMES } from '@runtime-enforcer/certs/certificate-directory';
import { type CertificateStore, createCertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createClusterAccess } from '@runtime-enforcer/kube/cluster-access';
import { observeCertificateEnds } from '@runtime-enforcer/telemetry/certificate-metric';
import { openCollectorExport } from '@runtime-enforcer/telemetry/collector-export';
import { observeExportSettings } from '@runtime-enforcer/telemetry/export-metric';
import { createHealthEndpoint } from '@runtime-enforcer/telemetry/health-endpoint';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createMetricsEndpoint } from '@runtime-enforcer/telemetry/metrics-endpoint';
import type { Admit } from './admission/admission-review.ts';
import { createAdmissionServer } from './admission/admission-server.ts';
import { recordAuthors } from './admission/authors.ts';
import { createSessionAdmission } from './admission/exec-sessions.ts';
import { createKnownPolicies, type KnownPolicies } from './admission/known-policies.ts';
import { describeDeniedHandlers } from './admission/denied-handlers.ts';
import { createExceptionAdmission } from './admission/exceptions.ts';
import { createManagedPolicyAdmission } from './admission/managed-policy.ts';
import { createNamespaceDefaultAdmission } from './admission/namespace-default.ts';
import { createOwnerReferenceAdmission } from './admission/owner-reference.ts';
import { createPolicyChangeAdmission, describeLabelLosses } from './admission/policy-changes.ts';
import { createPolicyDeletionAdmission } from './admission/policy-deletion.ts';
import { createPolicyLabelAdmission, type UnknownPolicyAction } from './admission/policy-label.ts';
import { createPromoteLabelAdmission } from './admission/promote-label.ts';
import { createLeaderTasks } from './leader-tasks.ts';
import { createLeadership } from './leadership/leadership.ts';
import { createMetricsAccess } from './metrics-access.ts';
import {
  createControllerMetrics,
  observeClusterPolicies,
  observeExportLosses,
  observeStartupTaints,
} from './metrics.ts';
import type { CertificateLocation, ControllerOptions } from './options.ts';
import { STATUS_SCOPE } from './status/policy-events.ts';
import { createSessionStore, type SessionStore } from './status/session-store.ts';
import { observeExceptions } from './status/exception-metrics.ts';
import { createStatusMetrics } from './status/status-metrics.ts';

const EXPORT_STOP_MS = 700;

type Stop = () => Promise<void> | void;

/** A running controller. */
export interface RunningController {
  /** Releases the lease and stops all parts in reverse order. */
  stop(): Promise<void>;
}

/**
 * Starts webhooks, metrics and health endpoints, and the leader election.
 *
 * @throws Error that names the part that could not be started; all other parts are stopped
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

async function start(options: ControllerOptions, log: Logger, stops: Stop[]): Promise<void> {
  const access = await createClusterAccess(options);
  const { client, namespace } = access;
  const host = options.podName ?? hostname();
  const identity = `${host}_${randomBytes(8).toString('hex')}`;
  stops.push(async () => await access.close());
  const isReady = { webhooks: false, policies: false };

  if (options.health !== undefined) {
    const health = createHealthEndpoint(options.health, {
      live: () => [],
      ready: () => [
        ...(isReady.webhooks ? [] : ['the webhook server is starting']),
        ...(isReady.policies
          ? []
          : ['the cache of policies is not synced yet: check that the API server is reachable']),
      ],
    });
    stops.push(async () => await health.stop());
    log.info({ port: await health.start() }, 'serving health probes');
  }

  if (options.generatedCertificates !== undefined) {
    const { createGeneratedCertificates } = await import('./certificates/generated-certificates.ts');
    const { release, clusterDomain, ...lifetimes } = options.generatedCertificates;
    const generated = createGeneratedCertificates({
      client,
      names: { release, namespace, clusterDomain },
      ...lifetimes,
      directories: {
        webhook: options.webhook.certificates.directory,
        ...(options.status.agentCertificateDirectory !== undefined && {
          controller: options.status.agentCertificateDirectory,
        }),
      },
      log,
    });
    await generated.start();
    stops.push(async () => await generated.stop());
  }
  const openStore = async ({ directory, names }: CertificateLocation): Promise<CertificateStore> => {
    const store = createCertificateStore({
      directory,
      names,
      onRefused: (err) =>
        log.error({ err, directory }, 'the certificate is invalid; the previous one stays in use'),
    });
    await store.start();
    stops.push(() => store.stop());
    return store;
  };
  const certificates = await openStore(options.webhook.certificates);

  const metrics = createControllerMetrics({
    isLeader: () => leadership.isLeader(),
    promotionDepth: () => tasks.promotionDepth(),
  });
  const { agentCertificateDirectory: directory, agentServerName, ...asked } = options.status;
  const resource = { 'service.name': 'runtime-enforcer-controller', 'service.version': PRODUCT_VERSION };
  const collector =
    options.otlp &&
    (await openCollectorExport({ settings: options.otlp, scope: STATUS_SCOPE, resource, log }));
  if (collector !== undefined) {
    stops.push(async () => await collector.stop(EXPORT_STOP_MS));
    observeExportSettings(metrics.registry, collector.isMisconfigured);
  }
  const exporter = collector?.exporter;
  if (exporter !== undefined) observeExportLosses(metrics.registry, exporter);
  if (directory === undefined)
    log.warn({}, 'calls to agents are disabled; every status shows all nodes as missing');
  const agentCertificates =
    directory === undefined ? undefined : await openStore({ directory, names: CERTIFICATE_FILE_NAMES });
  observeCertificateEnds(metrics.registry, {
    webhook: () => certificates.current().notAfter,
    ...(agentCertificates && { agents: () => agentCertificates.current().notAfter }),
  });
  const { sessionConfigMap: name, reportsManagedBy: managedBy } = options;
  const types = [...BUILT_IN_TYPES, ...options.webhook.customWorkloads];
  const sessions =
    name === undefined
      ? undefined
      : createSessionStore({ client, namespace, name, log, onLost: metrics.sessionsLost });
  stops.push(async () => await sessions?.stop());
  sessions?.start();
  const tasks = createLeaderTasks({
    host,
    log,
    metrics,
    reportsMissingDriver: options.reportsMissingDriver,
    startupTaint: options.startupTaint,
    exemptNamespaces: options.exemptNamespaces,
    status: {
      namespace,
      ...asked,
      agentPlacement: options.agentPlacement,
      ...(agentServerName !== undefined && { agentServerName }),
      ...(agentCertificates && { certificates: agentCertificates }),
      ...(sessions && { sessionsOf: sessions.sessionsOf }),
      ...(managedBy !== undefined && { reports: { managedBy, types } }),
      metrics: createStatusMetrics(metrics.registry, () => tasks.statusGauges()),
      ...(exporter && { emit: (event) => exporter.emit(event) }),
    },
  });
  observeClusterPolicies(metrics.registry, () => tasks.clusterPolicyStatuses());
  observeExceptions(metrics.registry, {
    policies: () => tasks.statusGauges()?.policies() ?? [],
    clusterPolicies: () => tasks.clusterPolicies(),
  });
  observeStartupTaints(metrics.registry, () => tasks.taintedNodes());
  const leadership = createLeadership({
    client,
    namespace,
    identity,
    timings: options.election,
    tasks: (leading) => tasks.create(leading),
    log,
  });

  const { address, secure, certificates: location } = options.metrics;
  if (address !== undefined) {
    const { registry } = metrics;
    const endpoint = createMetricsEndpoint({
      address,
      metrics: { text: async () => await registry.metrics(), contentType: registry.contentType },
      ...(secure && {
        authorize: createMetricsAccess(client),
        certificates: location === options.webhook.certificates ? certificates : await openStore(location),
        onRefused: (err) => log.error({ err }, 'the certificate of the metrics server is invalid'),
      }),
    });
    stops.push(async () => await endpoint.stop());
    log.info({ port: await endpoint.start() }, 'serving metrics');
  }

  const policies = createKnownPolicies({
    client,
    onError: (err, waitMs) => log.warn({ err, waitMs }, 'watching policies failed; will retry'),
  });
  stops.push(async () => await policies.stop());
  policies.start();
  void policies.synced.then(() => (isReady.policies = true));

  const { unknownPolicy, shutdownDelayMs } = options.webhook;
  const server = createAdmissionServer({
    ...options.webhook.address,
    routes: createWebhooks({
      ownNamespace: namespace,
      client,
      policies,
      sessions,
      exemptNamespaces: options.exemptNamespaces,
      unknownPolicy,
      types,
    }),
    certificates,
    log,
    observe: (route, result, durationMs) => metrics.admission(route, result, durationMs),
  });
  stops.push(async () => await server.stop());
  log.info({ port: await server.start() }, 'serving webhooks');
  isReady.webhooks = true;

  // The API server sends requests until the removal of this pod's endpoint has reached it.
  stops.push(async () => {
    await Promise.all([leadership.stop(), server.drain(shutdownDelayMs)]);
  });
  leadership.start();
}

/** All webhooks by their path in the chart's webhook configurations. */
function createWebhooks(options: {
  readonly client: ApiClient;
  readonly policies: KnownPolicies;
  readonly sessions: SessionStore | undefined;
  readonly exemptNamespaces: readonly string[];
  readonly ownNamespace: string;
  readonly unknownPolicy: UnknownPolicyAction;
  readonly types: readonly WorkloadType[];
}): ReadonlyMap<string, Admit> {
  const { client, policies, ownNamespace, exemptNamespaces, unknownPolicy, types } = options;
  const implicit = { implicitIn: policies.implicitIn, ownNamespace };
  return new Map([
    [
      '/mutate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicyproposal',
      createOwnerReferenceAdmission(client, types),
    ],
    [
      '/validate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicyproposal',
      createPromoteLabelAdmission(client),
    ],
    [
      '/validate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicy',
      createPolicyDeletionAdmission(client, types, implicit),
    ],
    ['/mutate-namespace-default', createNamespaceDefaultAdmission(implicit)],
    ['/mutate-managed-policy', createManagedPolicyAdmission({ client, policies, exemptNamespaces })],
    ['/mutate-authors', (request) => Promise.resolve(recordAuthors(request, new Date()))],
    ['/validate-session', createSessionAdmission(client, options.sessions)],
    ['/validate-allow-lists', createExceptionAdmission(createPolicyChangeAdmission(policies))],
    [
      '/validate-policy-label',
      createPolicyLabelAdmission({
        unknownPolicy,
        policyExists: policies.exists,
        describeDenials: (template, signal) => describeDeniedHandlers(policies, template, signal),
        describeLosses: (change, signal) => describeLabelLosses(policies, change, signal),
      }),
    ],
  ]);
}
