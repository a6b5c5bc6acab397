// Reads and caches the UIDs of workloads, which the OpenReports reports need to refer to their workload.

import { findWorkloadType, type WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { WorkloadReport } from './workload-reports.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { isKubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';

type ReadWorkloadUid = (report: WorkloadReport, signal: AbortSignal) => Promise<string | undefined>;

export interface WorkloadUids {
  /**
   * Returns the UID of a report's workload. Returns undefined if the workload was deleted, if the controller may not
   * read it, or if its kind is neither Pod nor one of the known workload types.
   */
  readonly read: ReadWorkloadUid;
  /**
   * Keeps the cached UIDs of the workloads that have one of these `reports`, and forgets the namespace's other UIDs.
   */
  retain(namespace: string, reports: readonly WorkloadReport[]): void;
}

interface KnownUid {
  readonly podUid: string | undefined;
  readonly uid: string | undefined;
}

/**
 * Creates the cache of UIDs. A workload that is deleted and created again gets a new UID and new pods, so its UID is
 * read again whenever its oldest pod changes.
 */
export function createWorkloadUids(client: ApiClient, types: readonly WorkloadType[]): WorkloadUids {
  const byNamespace = new Map<string, Map<string, KnownUid>>();

  const request: ReadWorkloadUid = async ({ podUid, content }, signal) => {
    const { apiVersion = '', kind = '', namespace = '', name = '' } = content.scope;
    const resource = findWorkloadType(types, { apiVersion, kind });
    if (resource === undefined) return kind === 'Pod' ? podUid : undefined;
    // The name can come from an agent's report, so it must be checked before it becomes part of a URL.
    if (!isDnsSubdomain(name)) return undefined;
    const path = objectPath({ resource, namespace, name });
    const found = await client.request({ path, as: 'PartialObjectMetadata', signal }).catch(ignoreUnreadable);
    return isKubeObject(found) ? found.metadata.uid : undefined;
  };

  return {
    async read(report, signal) {
      const { podUid, content } = report;
      const { namespace = '' } = content.scope;
      const known = byNamespace.get(namespace) ?? new Map<string, KnownUid>();
      const previous = known.get(keyOf(report));
      if (previous !== undefined && (podUid ?? previous.podUid) === previous.podUid) return previous.uid;
      const uid = await request(report, signal);
      byNamespace.set(namespace, known.set(keyOf(report), { podUid, uid }));
      return uid;
    },
    retain(namespace, reports) {
      const known = byNamespace.get(namespace);
      if (known === undefined) return;
      const keys = new Set(reports.map(keyOf));
      for (const key of known.keys()) if (!keys.has(key)) known.delete(key);
      if (known.size === 0) byNamespace.delete(namespace);
    },
  };
}

function keyOf({ content }: WorkloadReport): string {
  return JSON.stringify(content.scope);
}
