// Keeps one `Report` object of the OpenReports API for each workload that has pods or active violations, except for
// exempt pods. Tools such as Policy Reporter display them. All reports of a namespace are reconciled together.

import { isDeepStrictEqual } from 'node:util';
import { PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import { type RunningWorkload, toWorkloadReports, type ViolatedPolicy } from '../pods/workload-reports.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, isNotFound, ignoreNotFound } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { objectPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createWorkloadUids } from '../pods/workload-uids.ts';
import type { Watches } from '../../watches.ts';

const REPORTS: Resource = { group: 'openreports.io', version: 'v1alpha1', plural: 'reports' };
const MANAGED_BY_LABEL = 'app.kubernetes.io/managed-by';
const CONCURRENCY = 4;

export interface ReportSettings {
  /** The value of the reports' label `app.kubernetes.io/managed-by`. */
  readonly managedBy: string;
  readonly types: readonly WorkloadType[];
}

export interface ReportWriter {
  /** Schedules an update of a namespace's reports, because one of its policies or workloads has changed. */
  enqueue(namespace: string): void;
}

export function createReportWriter(
  options: ReportSettings & {
    readonly client: ApiClient;
    readonly watches: Watches;
    /** Resolves when the statuses are written, so that the state of each workload is known. */
    readonly synced: Promise<void>;
    readonly log: Logger;
    readonly intervalMs: number;
    readonly policiesIn: (namespace: string) => readonly ViolatedPolicy[];
    readonly workloadsIn: (namespace: string) => Promise<readonly RunningWorkload[]>;
  },
): ReportWriter {
  const { client, watches, synced, log, intervalMs, managedBy, types, policiesIn, workloadsIn } = options;
  const labels = { [PRODUCT_LABEL]: PRODUCT, [MANAGED_BY_LABEL]: managedBy };
  const uids = createWorkloadUids(client, types);
  const store = watches.view<KubeObject, 'namespace'>({
    resource: REPORTS,
    labelSelector: `${PRODUCT_LABEL}=${PRODUCT}`,
    // The cluster may not serve the OpenReports API yet.
    isExpected: isNotFound,
    transform: withoutManagedFields,
    indexes: { namespace: ({ metadata }) => [metadata.namespace ?? ''] },
  });
  const queue = createWorkQueue({
    concurrency: CONCURRENCY,
    minIntervalMs: intervalMs,
    maxFailures: Infinity,
    process: reconcile,
    onFailure: (namespace, err, retryMs) =>
      log[isNotFound(err) ? 'debug' : 'warn'](
        { err, namespace, retryMs },
        'writing reports failed; will retry',
      ),
  });

  async function reconcile(namespace: string, signal: AbortSignal): Promise<undefined> {
    const workloads = await workloadsIn(namespace);
    const stored = new Map(
      store.byIndex('namespace', namespace).map((report) => [report.metadata.name, report]),
    );
    const pathOf = (name: string): string => objectPath({ resource: REPORTS, namespace, name });
    const wanted = toWorkloadReports(namespace, { policies: policiesIn(namespace), workloads }, types);
    uids.retain(namespace, wanted);
    for (const name of new Set(stored.keys()).difference(new Set(wanted.map((report) => report.name)))) {
      await client.request({ method: 'DELETE', path: pathOf(name), signal }).catch(ignoreNotFound);
    }
    for (const each of wanted) {
      const { name, ownerReferences } = each;
      // Policy Reporter needs the workload's UID to show our results together with those of other tools.
      const uid = await uids.read(each, signal);
      const scope = uid === undefined ? each.content.scope : { ...each.content.scope, uid };
      const content = { ...each.content, scope };
      const report = stored.get(name);
      const isCurrent =
        report?.metadata.labels?.[MANAGED_BY_LABEL] === managedBy &&
        isDeepStrictEqual(report.metadata['ownerReferences'] ?? [], ownerReferences) &&
        Object.entries(content).every(([field, value]) => isDeepStrictEqual(report[field], value));
      if (isCurrent) continue;
      const metadata = { name, labels, ownerReferences };
      try {
        await client.request({
          method: 'PATCH',
          path: pathOf(name),
          patchType: 'application/apply-patch+yaml',
          query: { fieldManager: PRODUCT, force: true },
          body: { apiVersion: `${REPORTS.group}/${REPORTS.version}`, kind: 'Report', metadata, ...content },
          signal,
        });
      } catch (error) {
        if (error instanceof ApiError && error.causes.includes('NamespaceTerminating')) return;
        throw error;
      }
    }
  }

  store.onChange(({ value }) => queue.add(value.metadata.namespace ?? ''));
  watches.run(queue, store, { synced });
  return { enqueue: (namespace) => queue.add(namespace) };
}
