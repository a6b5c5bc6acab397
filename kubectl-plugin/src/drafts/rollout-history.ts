import { isAutoBound } from '@runtime-enforcer/api/policy/binding';
import type { V1Pod, V1PodTemplateSpec } from '@kubernetes/client-node';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { labelsOf, listOf, ownerOf, textOf, unchecked } from '../base/kube-types.ts';
import type { Connection } from '../cluster/connection.ts';
import { listObjects, PODS } from '../cluster/objects.ts';
import { CONTROLLER_REVISIONS, WORKLOADS } from '../cluster/workloads.ts';
import { containersOf, findTemplates, type WorkloadContainer } from './manifest-workloads.ts';

const STATUS_LISTS = ['initContainerStatuses', 'containerStatuses', 'ephemeralContainerStatuses'] as const;

export interface PastContainer extends WorkloadContainer {
  /**
   * The image ID from the pod's status, which is the digest of the image's configuration. It is set only if the status
   * lacks the digest by which the image could be pulled.
   */
  readonly imageId?: string;
}

/**
 * Lists the containers that a policy applies to, or would apply to after a rollback. They come from the namespace's
 * pods, workloads and ControllerRevisions.
 */
export async function listRolloutHistory(
  { client, namespace }: Connection,
  policy: WorkloadPolicy,
): Promise<readonly PastContainer[]> {
  const lists = await Promise.all(
    [...WORKLOADS, CONTROLLER_REVISIONS, { ...PODS, kind: 'Pod' }].map(async (resource) =>
      (await listObjects(client, resource, namespace)).map((object) => ({
        kind: resource.kind,
        name: object.metadata.name,
        owner: ownerOf(object),
        template: unchecked<V1PodTemplateSpec>(
          resource.kind === 'Pod' ? object : findTemplates(object)[0]?.template,
        ),
      })),
    ),
  );
  const objects = lists.flat();
  // Select the objects whose pods the policy applies to. A policy with `binding.namespaceDefault` or `binding.allPods`
  // (`isImplicit`) can apply to any pod of the namespace, so it selects every object.
  const bound = new Set(
    objects.filter(
      (object) =>
        isImplicit(policy) ||
        labelsOf(object.template).get(POLICY_LABEL) === policy.metadata.name ||
        isAutoBound(policy, object),
    ),
  );
  // Also select the objects that belong to the same workload: each object's owner, the owner's other objects, and the
  // objects that it owns itself. They may lack the policy label. For example, an old ReplicaSet can predate the label,
  // and a pod can get the label at admission while its Deployment has none.
  const byOwner = Map.groupBy(
    objects.filter(({ owner }) => owner !== ''),
    ({ owner }) => owner,
  );
  const byName = Map.groupBy(objects, ({ kind, name }) => `${kind}/${name}`);
  for (const { kind, name, owner } of bound) {
    const family = [byName.get(owner), byOwner.get(owner), byOwner.get(`${kind}/${name}`)];
    for (const relative of family.flatMap((members) => members ?? [])) bound.add(relative);
  }
  return [...bound].flatMap(({ template }) =>
    containersOf(template).flatMap((container) => [container, ...findStarted(template, container)]),
  );
}

/**
 * Returns the container with the image digest from a pod's status, because its tag may point to another image by now.
 * If the status has only an image ID, the result keeps the tag and has `imageId`. Returns an empty list if the status
 * has neither.
 */
function findStarted(pod: unknown, container: WorkloadContainer): readonly PastContainer[] {
  const { status } = unchecked<V1Pod>(pod);
  const found = STATUS_LISTS.flatMap((list) => listOf(status?.[list])).find(
    ({ name }) => name === container.name,
  );
  const id = textOf(found?.imageID).replace(/^[\w-]+:\/\//, '');
  if (id === '') return [];
  return [
    id.includes('@')
      ? { ...container, image: id }
      : { ...container, imageId: id.replace(/^(?:sha256:)?/, 'sha256:') },
  ];
}
