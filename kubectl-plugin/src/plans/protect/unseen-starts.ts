// Warns of workloads whose start-up has not been monitored. Monitor mode reports only what runs. So the programs that a
// workload needs at start-up, or to initialize an empty volume, are known only if that happened under the rules.
import type { V1PersistentVolumeClaim } from '@kubernetes/client-node';
import { persistentMounts } from '@runtime-enforcer/api/learning/learning-coverage';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { type Pod, type Stored, toMs } from '../../base/kube-types.ts';
import { ignoreForbidden, listObjects, type TypedResource } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { toWarnings } from '../plan.ts';
import type { Warning } from '../../base/terminal.ts';

const CLAIMS: TypedResource<Stored<V1PersistentVolumeClaim>> = {
  group: '',
  version: 'v1',
  plural: 'persistentvolumeclaims',
};

export interface CheckedWorkload {
  /** The name of the workload in messages, such as `Deployment shop/web`. */
  readonly title: string;
  readonly namespace: string;
  /** The pods of the workload, including those that have finished. */
  readonly pods: readonly Pod[];
  readonly template: Pod | undefined;
  /**
   * The time since which the present rules have monitored the workload, in ms since 1970. Infinity if they never have.
   */
  readonly rulesSinceMs: number;
}

/** Warns of the workloads in which no pod has been created since the present rules took effect. */
export function previewRestarts(workloads: readonly CheckedWorkload[]): readonly Warning[] {
  const titles = workloads
    .filter(({ pods, rulesSinceMs }) => !pods.some((pod) => isCreatedSince(pod, rulesSinceMs)))
    .map(({ title }) => title);
  if (titles.length === 0) return [];
  const subject = `${counted(titles.length, 'workload')} ${titles.length === 1 ? 'has' : 'have'}`;
  return toWarnings([
    `${subject} not started under these rules, and may fail at the next start: ${titles.join(', ')}`,
  ]);
}

/**
 * Warns of the workloads that write to a persistent volume, but have not started with an empty volume under the present
 * rules. Such a start may need other programs. A workload gets no warning if one of its pods has only claims that were
 * created after the rules took effect and have no data source.
 */
export async function previewFirstStarts(
  client: ApiClient,
  workloads: readonly CheckedWorkload[],
): Promise<readonly Warning[]> {
  const stateful = workloads.filter(({ template, pods }) => writesPersistentVolume(template ?? pods[0]));
  if (stateful.length === 0) return [];
  const namespaces = [...new Set(stateful.map(({ namespace }) => namespace))];
  const scope = namespaces.length === 1 ? namespaces[0] : undefined;
  const listed = (await listObjects(client, CLAIMS, scope).catch(ignoreForbidden)) ?? [];
  const claims = new Map(listed.map((claim) => [objectKey(claim), claim]));
  const hasNewVolumes = ({ metadata, spec }: Pod, sinceMs: number): boolean => {
    const names = (spec?.volumes ?? []).flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []);
    const own = names.map((name) => claims.get(`${metadata.namespace ?? ''}/${name}`));
    // A claim with a data source, such as a snapshot, did not begin empty, so it does not count as a new volume.
    const isNew = (claim: (typeof own)[number]) =>
      claim !== undefined && claim.spec?.dataSource === undefined && isCreatedSince(claim, sinceMs);
    return own.length > 0 && own.every(isNew);
  };
  const titles = stateful
    .filter(({ pods, rulesSinceMs }) => !pods.some((pod) => hasNewVolumes(pod, rulesSinceMs)))
    .map(({ title }) => title);
  if (titles.length === 0) return [];
  return toWarnings([
    `no first start on an empty persistent volume was seen under these rules, so a new volume may fail in: ${titles.join(', ')}`,
  ]);
}

function writesPersistentVolume(pod: Pod | undefined): boolean {
  const containers = [...(pod?.spec?.initContainers ?? []), ...(pod?.spec?.containers ?? [])];
  return containers.some(({ name }) => persistentMounts(pod?.spec, name).length > 0);
}

function isCreatedSince({ metadata }: Stored, sinceMs: number): boolean {
  return toMs(metadata.creationTimestamp) >= sinceMs;
}
