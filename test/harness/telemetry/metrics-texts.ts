import { startMetrics } from '@runtime-enforcer/agent/base/metrics';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { NO_CLUSTER_STATUS } from '@runtime-enforcer/api/resources/cluster-policy-status';
import {
  createControllerMetrics,
  observeClusterPolicies,
  observeStartupTaints,
} from '@runtime-enforcer/controller/metrics';
import { PauseHistory } from '@runtime-enforcer/controller/exceptions/pause-history';
import {
  observeExceptions,
  observePauses,
} from '@runtime-enforcer/controller/status/metrics/exception-metrics';
import { toKnownPolicy } from '@runtime-enforcer/controller/status/known-policy';
import { createStatusMetrics } from '@runtime-enforcer/controller/status/metrics/status-metrics';
import { observeCertificateEnds } from '@runtime-enforcer/telemetry/certificate-metric';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';

/** All metrics of an agent, each with a value, in the Prometheus text format. */
export async function agentMetricsText(): Promise<string> {
  const metrics = startMetrics();
  try {
    const none = { records: 0, occurrences: 0 };
    metrics.observe({
      outcomes: () => Promise.resolve({ denied: 3n, violation_ring_full: 1n }),
      recursionMisses: () => 7n,
      missesByProgram: () => new Map([['check_lsm', 7n]]),
      attachment: { kind: 'lsm', programs: 'check_lsm', adopted: 'fresh', kernel: '6.12.0' },
      degraded: false,
      override: () => 'none',
      policies: () =>
        new Map([
          ['ready', 2],
          ['failed', 0],
        ]),
      containers: () => new Map([['enforced', 1]]),
      nriConnected: () => true,
      oversizedPods: () => 1,
      uncheckedContainers: () => [{ podUid: 'uid-0', containerName: 'app', cause: 'policyUnread' }],
      largestPods: () => [
        { podUid: 'uid-0', namespace: 'shop', podName: 'web-0', environmentBytes: 5_000_000 },
      ],
      containerRuntime: () => ({
        runtime: 'containerd',
        version: '2.1.9',
        oci_runtime: '',
        cgroup_driver: 'systemd',
      }),
      attached: () => true,
      called: () => true,
    });
    metrics.observeReports({
      logs: { violations: new KeptLog({ incarnation: 'x' }) },
      store: { bytes: 1, waiting: 0 },
      export: {
        waiting: 0,
        counts: () => ({
          exported: none,
          failures: 0,
          lost: { queue_full: none, refused: none, partial_success: none, unconfirmed: none, stopped: none },
        }),
      },
    });
    metrics.observeGate({
      passed: () => new Map([['limit', 1]]),
      state: () => Promise.resolve('closed'),
      rebootCoverage: () => Promise.resolve('covered'),
    });
    metrics.observeCertificate(() => new Date());
    metrics.failures('reconcile');
    metrics.nri.increment('requests', 'StartContainer');
    metrics.nri.answered?.('StartContainer', 0.001);
    return await metrics.text();
  } finally {
    metrics.stop();
  }
}

/** All metrics of a controller. */
export async function controllerMetricsText(): Promise<string> {
  const metrics = createControllerMetrics({ isLeader: () => true, promotionDepth: () => 2 });
  const counts = {
    state: new Map([['protected', 2] as const, ['monitored', 1] as const]),
    shell: new Map([['denied', 2] as const]),
    excludedPods: new Map([['NodeSelector', 1] as const]),
    protections: [
      {
        kind: 'Deployment',
        name: 'web',
        protection: { isProtected: true, denyingPolicies: ['web'] },
        repositories: ['shop/web'],
        createdAtMs: 0,
      },
    ],
  };
  const { metadata, spec } = policyWith({ executables: { allowed: [] } });
  const exceptions = [{ until: '2999-01-01T00:00:00Z', mode: 'monitor' } as const];
  const policy = { metadata: { ...metadata, namespace: 'shop' }, spec: { ...spec, exceptions } };
  // More than one workload has series for.
  const violations = Array.from({ length: 30 }, (_, id) => ({
    id,
    podName: 'web-0',
    containerName: 'app',
    nodeName: 'node-1',
    executablePath: `/bin/${id}`,
    action: id % 2 === 0 ? 'protect' : 'monitor',
    lastObservedTimestamp: new Date().toISOString(),
  }));
  const object = {
    ...workloadPolicyObject(policy),
    metadata: { name: 'web', namespace: 'shop' },
    status: { violations },
  };
  observeExceptions(metrics.registry, { policies: () => [policy], clusterPolicies: () => [] });
  const pauses = new PauseHistory(3_600_000);
  pauses.update(policy.metadata, exceptions, new Map(), Date.now());
  observePauses(metrics.registry, () => pauses, 3_600_000);
  const status = createStatusMetrics(metrics.registry, () => ({
    agents: { reporting: 3, silent: 1 },
    silentNodes: () => ['node-2'],
    excludedNodes: () => [['node-3', 'Windows']],
    knownPolicies: () => [toKnownPolicy(object)],
    activeViolations: () => [['shop/web', 4]],
    workloads: () => Promise.resolve(new Map([['shop', counts]])),
    policies: () => [],
    cronJobExists: () => Promise.resolve(true),
    pending: 1,
    oldestPendingMs: 1_500,
    waitingPolicies: 2,
  }));
  observeCertificateEnds(metrics.registry, { webhook: () => new Date(), agents: () => undefined });
  observeClusterPolicies(metrics.registry, () => new Map([['images', NO_CLUSTER_STATUS]]));
  observeStartupTaints(metrics.registry, () => ['node-1']);
  metrics.admission('/validate', 'allowed', 3);
  metrics.promotion('promoted', 20);
  metrics.promotion('error', 20);
  status.round(100);
  status.write('policy', 'written', 5);
  status.write('proposal', 'failed', 5);
  status.merged(7);
  status.rejected('OtherNode', 2);
  return await metrics.registry.metrics();
}
