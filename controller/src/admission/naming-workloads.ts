// Finds the workloads whose future pods will name a policy, even if the workloads have no pod at the moment.

import { aborted } from 'node:util';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { readController, TEMPLATE_HASH_LABEL } from '@runtime-enforcer/api/resources/pod-workload';
import { builtInType, type WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import { fieldAt } from '@runtime-enforcer/api/schema/validators';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { templateLabels } from './policy-label.ts';

/** The conditions with which a Job creates no further pod. */
const JOB_ENDS: ReadonlySet<unknown> = new Set(['Complete', 'Failed', 'SuccessCriteriaMet', 'FailureTarget']);

/** No webhook waits longer than this, and a scan that hangs must not delay the next one for ever. */
const SCAN_TIMEOUT_MS = 30_000;

/** A workload whose pod template names a policy. It has only the metadata that shows its owners and its deletion. */
export interface NamingWorkload extends KubeObject {
  readonly kind: string;
  readonly policyName: string;
}

/**
 * Lists the workloads of a namespace, and lets simultaneous callers share that work. `helm uninstall`, for example,
 * deletes all policies of a release at once.
 */
export class NamingWorkloads {
  readonly #client: ApiClient;
  readonly #types: readonly WorkloadType[];
  /** The latest scan of each namespace, until it has ended. */
  readonly #scans = new Map<string, { readonly result: Promise<NamingWorkload[]>; isStarted: boolean }>();

  constructor(client: ApiClient, types: readonly WorkloadType[]) {
    this.#client = client;
    this.#types = types;
  }

  /**
   * Returns the workloads that name any policy. `signal` ends only this caller's wait, and not the shared scan.
   * @throws ApiError, ConnectionError, or the reason of `signal`
   */
  async find(namespace: string, signal: AbortSignal): Promise<readonly NamingWorkload[]> {
    const result = this.#joinScan(namespace);
    await Promise.race([result, aborted(signal, result)]);
    signal.throwIfAborted();
    return await result;
  }

  /**
   * A caller never joins a scan that has started, because that scan could still show a workload that the user has just
   * deleted. All callers that arrive meanwhile share the next scan.
   */
  #joinScan(namespace: string): Promise<NamingWorkload[]> {
    const latest = this.#scans.get(namespace);
    if (latest?.isStarted === false) return latest.result;
    const run = async (): Promise<NamingWorkload[]> => {
      await Promise.allSettled([latest?.result]);
      scan.isStarted = true;
      try {
        const signal = AbortSignal.timeout(SCAN_TIMEOUT_MS);
        const found: NamingWorkload[][] = [];
        for (const type of this.#types) found.push(await listKind(this.#client, type, namespace, signal));
        return found.flat();
      } finally {
        if (this.#scans.get(namespace) === scan) this.#scans.delete(namespace);
      }
    };
    const scan = { result: run(), isStarted: false };
    this.#scans.set(namespace, scan);
    return scan.result;
  }
}

/**
 * Returns the workloads of one kind whose pod template names a policy. These are left out:
 * - Jobs that have finished.
 * - ReplicaSets and Jobs that another workload has created, because they keep an earlier template of that workload.
 */
async function listKind(
  client: ApiClient,
  type: WorkloadType,
  namespace: string,
  signal: AbortSignal,
): Promise<NamingWorkload[]> {
  const [isReplicaSet, isJob] = (['ReplicaSet', 'Job'] as const).map(
    (kind) => type.kind === kind && type.group === builtInType(kind).group,
  );
  const toNaming = (object: KubeObject): NamingWorkload[] => {
    const policyName = templateLabels(type.kind, object)[POLICY_LABEL];
    if (typeof policyName !== 'string' || (isJob && hasEnded(object))) return [];
    if ((isReplicaSet || isJob) && readController(object.metadata) !== undefined) return [];
    const { name, deletionTimestamp, ownerReferences } = object.metadata;
    return [{ kind: type.kind, policyName, metadata: { name, deletionTimestamp, ownerReferences } }];
  };
  // Each Deployment keeps ten old ReplicaSets by default. The selector saves reading them.
  const query = { labelSelector: isReplicaSet ? `!${TEMPLATE_HASH_LABEL}` : undefined };
  try {
    const { objects } = await listAllPages(
      client,
      { path: collectionPath(type, namespace), query, signal },
      toNaming,
    );
    return objects.flat();
  } catch (error) {
    // The chart's values can name a custom kind whose operator is not installed.
    if (error instanceof ApiError && error.code === 404) return [];
    throw error;
  }
}

function hasEnded(job: KubeObject): boolean {
  const conditions = fieldAt(job, ['status', 'conditions']);
  return (
    Array.isArray(conditions) &&
    conditions.some((each) => JOB_ENDS.has(fieldAt(each, ['type'])) && fieldAt(each, ['status']) === 'True')
  );
}
