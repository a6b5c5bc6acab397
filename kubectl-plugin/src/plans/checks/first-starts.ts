// Warns of the workloads that write to a persistent volume, but have not started with an empty volume under the rules
// that a change enforces. Such a start may need other programs, for example to create a database.
import type { V1PersistentVolumeClaim } from '@kubernetes/client-node';
import { persistentMounts } from '@runtime-enforcer/api/learning/learning-coverage';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { type Pod, type Stored, toMs } from '../../base/kube-types.ts';
import { ignoreForbidden, listObjects, type TypedResource } from '../../cluster/objects.ts';
import type { CheckInput, Findings } from './check.ts';
import { listEnforcements, listSeenPods } from './enforcement.ts';

const CLAIMS: TypedResource<Stored<V1PersistentVolumeClaim>> = {
  group: '',
  version: 'v1',
  plural: 'persistentvolumeclaims',
};

/**
 * A workload gets no warning if one of its pods has only claims that were created after the rules took effect, and that
 * have no data source.
 */
export async function checkFirstStarts({ reader, namespaces: changed }: CheckInput): Promise<Findings> {
  const stateful = changed.flatMap((each) =>
    each.namespace.workloads
      .filter(({ exists, allSpecs }) => exists && writesPersistentVolume(allSpecs[0]))
      .flatMap((workload) =>
        listEnforcements(each, workload).map((enforcement) => ({
          title: workload.title,
          namespace: workload.namespace,
          pods: listSeenPods(workload, enforcement),
          rulesSinceMs: enforcement.rulesSinceMs,
        })),
      ),
  );
  if (stateful.length === 0) return {};
  const namespaces = [...new Set(stateful.map(({ namespace }) => namespace))];
  const scope = namespaces.length === 1 ? namespaces[0] : undefined;
  const listed = (await listObjects(reader, CLAIMS, scope).catch(ignoreForbidden)) ?? [];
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
  if (titles.length === 0) return {};
  const warning = `no first start on an empty persistent volume was seen under these rules, so a new volume may fail in: ${[...new Set(titles)].join(', ')}`;
  return { warnings: [{ warning }] };
}

function writesPersistentVolume(pod: Pod | undefined): boolean {
  const containers = [...(pod?.spec?.initContainers ?? []), ...(pod?.spec?.containers ?? [])];
  return containers.some(({ name }) => persistentMounts(pod?.spec, name).length > 0);
}

function isCreatedSince({ metadata }: Stored, sinceMs: number): boolean {
  return toMs(metadata.creationTimestamp) >= sinceMs;
}
