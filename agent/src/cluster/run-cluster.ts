// Starts the agent in cluster mode: first the parts that live as long as the process, then the loop that owns the node.

import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { type ApiClient, createApiClient } from '@runtime-enforcer/kube/api-client';
import { createPooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { createHealthEndpoint } from '@runtime-enforcer/telemetry/health-endpoint';
import type { ClusterOptions } from '../options/cluster-options.ts';
import { CommandError } from '../base/command-error.ts';
import { GateFiles } from '../gate/gate-files.ts';
import type { RunContext } from '../node/run-context.ts';
import type { AgentIdentity } from '../node/handover.ts';
import type { probeSupportedNode } from '../node/kernel-side.ts';
import { ensureDirectory } from '../base/writable-directory.ts';
import { readReleaseFile } from '../node/release-file.ts';
import { OwnDaemonSet } from './daemon-set.ts';
import { enforce, OWNER_STOP_MS, type OwnerDependencies, waitReleased } from './ownership-period.ts';
import { createNodeHealth } from './node-health.ts';
import { createOwnershipLoop } from './ownership-loop.ts';
import { scheduleReporting } from './reporting.ts';
import { Succession } from './succession.ts';
import { clearNodeAtUninstallation } from './uninstallation.ts';

const SERVER_STOP_MS = 200;
const CLIENT_STOP_MS = 300;
/**
 * The time for closing the connection to the runtime that the agent makes during a handover. Closing includes answering
 * the runtime's events that the agent has been delaying.
 */
const SUCCESSION_STOP_MS = 1_000;
/** The `oom_score_adj` that the kubelet gives to pods whose requests equal their limits. */
const GUARANTEED_OOM_SCORE = '-997';

/**
 * Runs the agent in a cluster until the process is told to terminate. If it rejects, some components may still be
 * running, and the caller must stop them through `context.stops`.
 */
export async function runCluster(
  context: RunContext,
  cluster: ClusterOptions,
  findFit: typeof probeSupportedNode,
): Promise<void> {
  const { options, log, metrics, stops } = context;
  const journalDirectory = cluster.journalDirectory ?? join(options.stateDirectory, 'journal');
  // The chart puts this directory on the node's disk, so it is missing only for the node's first agent.
  const firstAgentAtMs = existsSync(journalDirectory) ? undefined : Date.now();
  await ensureDirectory(journalDirectory, '--journal-dir', 0o700);
  // Lower the OOM score. The agent requests little memory, so the kernel would otherwise kill it first when memory runs
  // out.
  await writeFile('/proc/self/oom_score_adj', GUARANTEED_OOM_SCORE).catch((err: unknown) =>
    log.info(
      { err },
      'cannot lower the OOM score; add the capability SYS_RESOURCE, or set requests equal to limits',
    ),
  );
  const health = createNodeHealth();
  if (cluster.healthAddress !== undefined) {
    const { host, port } = cluster.healthAddress;
    const endpoint = createHealthEndpoint(cluster.healthAddress, health);
    try {
      await endpoint.start();
    } catch (cause) {
      const address = `--health-probe-bind-address ${host}:${port}`;
      throw new CommandError(`cannot answer probes at ${address}: ${describeError(cause)}`, { cause });
    }
    stops.add('probes', SERVER_STOP_MS, () => endpoint.stop());
  }

  const client = openClusterClient(context, cluster.kubeconfig);
  const daemonSet =
    cluster.ownPod && new OwnDaemonSet({ client, ownPod: cluster.ownPod, log, failures: metrics.failures });
  if (daemonSet !== undefined) {
    daemonSet.start();
    stops.add('own DaemonSet', CLIENT_STOP_MS, () => daemonSet.stop());
  }

  const node = findFit({ options, log, failures: metrics.failures });
  const reporting = scheduleReporting(context, cluster);
  const gateFiles = cluster.gate && openGateFiles(context);
  if (daemonSet !== undefined && options.onExit !== 'release')
    clearNodeAtUninstallation(context, node, daemonSet, gateFiles);
  const succession = new Succession(context, client, node);
  stops.add('handover connection', SUCCESSION_STOP_MS, () => succession.disconnect());
  const parts: OwnerDependencies = {
    context,
    cluster,
    client,
    reporting,
    node,
    succession,
    health: health.subjects,
    unreadiness: () => health.unreadiness(),
    journalDirectory,
    firstAgentAtMs,
    gateFiles,
  };
  const terms = createOwnershipLoop({
    context,
    node,
    succession,
    self: identity(cluster),
    unreadiness: parts.unreadiness,
    beforeHandover: () => health.keepReadiness(options.stateDirectory),
    async serve(term) {
      const mark = await readReleaseFile(options.stateDirectory);
      if (mark === undefined) await enforce(term, parts);
      else await waitReleased(term, mark, parts);
    },
    onStandby(sentence) {
      // Another agent answers the runtime, so no container waits for this one.
      if (sentence !== undefined) reporting.startNow();
      health.subjects.standby = sentence;
      metrics.setRole(sentence === undefined ? 'starting' : 'standby');
    },
  });
  metrics.observeBarredPods(() => terms.barredPods());
  stops.add('term', OWNER_STOP_MS, () => terms.stop());
  await Promise.all([terms.run(), reporting.started]);
}

function openGateFiles({ log }: RunContext): GateFiles {
  const files = new GateFiles();
  try {
    files.prepareMarks();
  } catch (err) {
    log.error(
      { err },
      'failed to write to /run, so protected containers start unchecked while no agent answers',
    );
  }
  return files;
}

function identity({ ownPod }: ClusterOptions): AgentIdentity {
  const pod = ownPod === undefined ? '' : `${ownPod.namespace}/${ownPod.name}`;
  return { pid: process.pid, pod, version: PRODUCT_VERSION };
}

/** Creates the client of the API server, from `kubeconfig` or otherwise from the pod's service account. */
function openClusterClient({ stops }: RunContext, kubeconfig: string | undefined): ApiClient {
  try {
    const pool = createPooledConfig((config) => {
      if (kubeconfig === undefined) config.loadFromCluster();
      else config.loadFromFile(kubeconfig, { onInvalidEntry: 'filter' });
    });
    if (pool.config.getCurrentCluster() === null) throw new Error('the current context has no cluster');
    stops.add('API client', CLIENT_STOP_MS, () => pool.close());
    return createApiClient(pool);
  } catch (cause) {
    const from = kubeconfig === undefined ? 'the service account of this pod' : `--kubeconfig ${kubeconfig}`;
    throw new CommandError(`cannot configure the API client from ${from}: ${describeError(cause)}`, {
      cause,
    });
  }
}
