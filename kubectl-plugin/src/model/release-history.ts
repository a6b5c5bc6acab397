// Reads when workloads rolled out new versions, to find out whether their denials began with a release.
import { isDeepStrictEqual } from 'node:util';
import type { Advice } from '../advice/adviser.ts';
import { beganWithRelease, findBlockedWorkload, type WorkloadHistory } from '../advice/unprepared-release.ts';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createdMsOf, labelsOf, ownerOf, textsOf } from '../base/kube-types.ts';
import { ignoreForbidden, listObjects, PODS } from '../cluster/objects.ts';
import { CONTROLLER_REVISIONS, POD_TEMPLATE, templateOf, WORKLOADS } from '../cluster/workloads.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';
import { PODS_AND_OBJECTS, readNamespace } from './namespace-reader.ts';
import type { Workload } from './workload.ts';

/** The kind of the objects that show a workload's earlier versions. Other workloads may own ReplicaSets. */
const REVISION_KINDS: ReadonlyMap<string, string> = new Map([
  ['CronJob', 'Job'],
  ['StatefulSet', CONTROLLER_REVISIONS.kind],
  ['DaemonSet', CONTROLLER_REVISIONS.kind],
]);

export interface DeniedRelease {
  readonly policy: WorkloadPolicy;
  readonly workload: Workload;
}

type NamespaceHistory = (workload: WorkloadReference) => WorkloadHistory;

/**
 * Returns the workloads whose shells began to be denied right after they rolled out a new version.
 * @param steps the advice for violations of one namespace
 */
export async function findDeniedReleases(
  client: ApiClient,
  steps: readonly Advice<ViolationRecord>[],
): Promise<DeniedRelease[]> {
  const releases: DeniedRelease[] = [];
  const seen = new Set<string>();
  let historyOf: NamespaceHistory | undefined;
  for (const step of steps) {
    const blocked = findBlockedWorkload(step);
    if (blocked === undefined || seen.has(workloadOperand(blocked.workload))) continue;
    seen.add(workloadOperand(blocked.workload));
    historyOf ??= await readHistory(client, step.policy.metadata.namespace);
    if (!beganWithRelease(blocked, historyOf(blocked.workload))) continue;
    const namespace = await readNamespace(client, step.policy.metadata.namespace, PODS_AND_OBJECTS);
    releases.push({ policy: step.policy, workload: namespace.workload(blocked.workload) });
  }
  return releases;
}

/** Since when a container of a workload has had its present image. */
export interface ImageHistory {
  readonly image: string;
  /** When the oldest known revision or pod with this image was created, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** The image before that time. It is undefined if Kubernetes keeps no revision with another image. */
  readonly previous: string | undefined;
}

/**
 * Finds out when a container of a workload got `image`, from the workload's ReplicaSets, ControllerRevisions or Jobs.
 * Returns undefined if the user may not list those, or if none of them and no pod shows that time.
 */
export async function findImageHistory(
  client: ApiClient,
  workload: Workload,
  { container, image }: { readonly container: string; readonly image: string },
): Promise<ImageHistory | undefined> {
  const kind = REVISION_KINDS.get(workload.ref.kind) ?? 'ReplicaSet';
  const resource = [...WORKLOADS, CONTROLLER_REVISIONS].find((each) => each.kind === kind);
  const listed = resource && (await listObjects(client, resource, workload.namespace).catch(ignoreForbidden));
  if (listed === undefined) return undefined;
  const toVersion = (object: KubeObject, template: { readonly spec?: unknown }) => ({
    createdMs: createdMsOf(object),
    image: new Map(imagesOf(template)).get(container),
  });
  const versions = listed
    .filter((each) => ownerOf(each) === workload.key)
    .map((each) => toVersion(each, templateOfRevision(each)));
  // A rollback reuses an old revision, so only the pods show when it happened.
  const ofPods = workload.allPods.map((pod) => toVersion(pod, pod));
  const previous = versions
    .filter((each) => each.image !== undefined && each.image !== image)
    .toSorted((one, other) => one.createdMs - other.createdMs)
    .at(-1);
  const times = [...versions, ...ofPods]
    .filter((each) => each.image === image && each.createdMs >= (previous?.createdMs ?? 0))
    .map(({ createdMs }) => createdMs);
  return times.length === 0 ? undefined : { image, sinceMs: Math.min(...times), previous: previous?.image };
}

function templateOfRevision(revision: KubeObject): ReturnType<typeof templateOf> {
  return templateOf(revision, { template: 'data' in revision ? ['data', ...POD_TEMPLATE] : POD_TEMPLATE });
}

/**
 * Reads when the workloads of a namespace rolled out new versions, and when their pods were created. If the user may
 * not list pods, no versions are returned, because a denial in a pod of an older version could not be recognized.
 */
async function readHistory(client: ApiClient, namespace: string): Promise<NamespaceHistory> {
  const pods = await listObjects(client, PODS, namespace).catch(ignoreForbidden);
  const podsMs = new Map(pods?.map((pod) => [pod.metadata.name, createdMsOf(pod)]));
  const revisions: { readonly key: string; readonly createdMs: number; readonly isBinding: boolean }[] = [];
  for (const resource of pods === undefined ? [] : [...WORKLOADS, CONTROLLER_REVISIONS]) {
    const isRevision = resource.kind === 'ReplicaSet' || resource === CONTROLLER_REVISIONS;
    const objects = (await listObjects(client, resource, namespace).catch(ignoreForbidden)) ?? [];
    const firstRuns = new Set(resource.kind === 'Job' ? findRunsWithNewImage(objects) : []);
    const bindings = new Set(isRevision ? findBindingRevisions(objects) : []);
    for (const object of objects) {
      const owner = isRevision || firstRuns.has(object) ? ownerOf(object) : '';
      revisions.push({
        key: owner || `${resource.kind}/${object.metadata.name}`,
        createdMs: createdMsOf(object),
        isBinding: bindings.has(object),
      });
    }
  }
  return ({ kind, name }) => {
    const own = revisions.filter(({ key }) => key === `${kind}/${name}`);
    return {
      revisionsMs: own.filter(({ isBinding }) => !isBinding).map(({ createdMs }) => createdMs),
      bindingsMs: own.filter(({ isBinding }) => isBinding).map(({ createdMs }) => createdMs),
      podsMs,
    };
  };
}

/**
 * Returns the ReplicaSets or ControllerRevisions whose pod template differs from that of their owner's previous
 * revision only in the policy label.
 */
function findBindingRevisions(revisions: readonly KubeObject[]): KubeObject[] {
  const found: KubeObject[] = [];
  const previousByOwner = new Map<string, object>();
  for (const revision of revisions.toSorted((one, other) => createdMsOf(one) - createdMsOf(other))) {
    const template = templateOfRevision(revision);
    const labels = new Map(labelsOf(template));
    // Kubernetes gives each ReplicaSet of a Deployment another value of `pod-template-hash`.
    for (const label of [POLICY_LABEL, 'pod-template-hash']) labels.delete(label);
    const version = { labels, annotations: textsOf(template.metadata?.annotations), spec: template.spec };
    if (isDeepStrictEqual(previousByOwner.get(ownerOf(revision)), version)) found.push(revision);
    previousByOwner.set(ownerOf(revision), version);
  }
  return found;
}

/**
 * Returns the Jobs whose images differ from those of their owner's previous Job. A CronJob stores no revisions, so this
 * is how its new versions are recognized.
 */
function findRunsWithNewImage(jobs: readonly KubeObject[]): KubeObject[] {
  const found: KubeObject[] = [];
  const imagesByOwner = new Map<string, string>();
  for (const job of jobs.toSorted((one, other) => createdMsOf(one) - createdMsOf(other))) {
    const images = JSON.stringify(imagesOf(templateOf(job, { template: POD_TEMPLATE })));
    const previous = imagesByOwner.get(ownerOf(job));
    if (previous !== undefined && previous !== images) found.push(job);
    imagesByOwner.set(ownerOf(job), images);
  }
  return found;
}
