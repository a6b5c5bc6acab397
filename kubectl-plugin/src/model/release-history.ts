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
    const path = 'data' in revision ? ['data', ...POD_TEMPLATE] : POD_TEMPLATE;
    const template = templateOf(revision, { template: path });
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
