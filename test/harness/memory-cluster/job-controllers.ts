// What Kubernetes does about Jobs besides running them: it keeps the status of each CronJob, and removes finished Jobs.

import { isDeepStrictEqual } from 'node:util';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { ownerUidOf, pathOf, WORKLOAD_RESOURCES } from './workload-objects.ts';

/** A Job that was started by hand lacks it. */
export const SCHEDULED_ANNOTATION = 'batch.kubernetes.io/cronjob-scheduled-timestamp';

const { CronJob: CRON_JOBS, Job: JOBS } = WORKLOAD_RESOURCES;

interface Job extends KubeObject {
  readonly spec?: { readonly ttlSecondsAfterFinished?: number };
  readonly status?: {
    readonly completionTime?: string;
    readonly conditions?: readonly { readonly type: string; readonly lastTransitionTime?: string }[];
  };
}

interface CronJob extends KubeObject {
  readonly spec?: { readonly successfulJobsHistoryLimit?: number; readonly failedJobsHistoryLimit?: number };
  readonly status?: Record<string, unknown>;
}

export function syncCronJobs(api: MemoryApi): void {
  const jobsByOwner = Map.groupBy<string | undefined, Job>(api.list(collectionPath(JOBS)), ownerUidOf);
  const cronJobs: readonly CronJob[] = api.list(collectionPath(CRON_JOBS));
  for (const cronJob of cronJobs) {
    const jobs = jobsByOwner.get(cronJob.metadata.uid) ?? [];
    const status = toCronJobStatus(cronJob, jobs);
    if (!isDeepStrictEqual(cronJob.status ?? {}, status))
      api.put(pathOf(CRON_JOBS, cronJob), { ...cronJob, status });

    const { successfulJobsHistoryLimit = 3, failedJobsHistoryLimit = 1 } = cronJob.spec ?? {};
    const { Complete = [], Failed = [] } = Object.groupBy(jobs.toReversed(), stateOf);
    for (const job of [
      ...Complete.slice(successfulJobsHistoryLimit),
      ...Failed.slice(failedJobsHistoryLimit),
    ])
      api.remove(pathOf(JOBS, job));
  }
}

/** Returns the milliseconds until the next Job expires. */
export function removeExpiredJobs(api: MemoryApi): number | undefined {
  let nextMs: number | undefined;
  const jobs: readonly Job[] = api.list(collectionPath(JOBS));
  for (const job of jobs) {
    const seconds = job.spec?.ttlSecondsAfterFinished;
    const finishedAt = job.status?.conditions?.[0]?.lastTransitionTime;
    if (seconds === undefined || finishedAt === undefined) continue;
    const leftMs = Date.parse(finishedAt) + seconds * 1_000 - Date.now();
    if (leftMs <= 0) api.remove(pathOf(JOBS, job));
    else nextMs = Math.min(leftMs, nextMs ?? Infinity);
  }
  return nextMs;
}

function stateOf({ status }: Job): string {
  return status?.conditions?.[0]?.type ?? 'Active';
}

/** Its times outlive the Jobs. */
function toCronJobStatus(cronJob: CronJob, jobs: readonly Job[]): object {
  const { active: _previous, ...status } = cronJob.status ?? {};
  function advance(field: string, time: string | undefined): void {
    const known = status[field];
    if (time !== undefined && (typeof known !== 'string' || known < time)) status[field] = time;
  }
  for (const job of jobs) {
    advance('lastScheduleTime', job.metadata.annotations?.[SCHEDULED_ANNOTATION]);
    advance('lastSuccessfulTime', job.status?.completionTime);
  }
  const active = jobs
    .filter((job) => stateOf(job) === 'Active')
    .map(({ apiVersion, kind, metadata: { namespace, name, uid } }) => ({
      apiVersion,
      kind,
      namespace,
      name,
      uid,
    }));
  return active.length === 0 ? status : { ...status, active };
}
