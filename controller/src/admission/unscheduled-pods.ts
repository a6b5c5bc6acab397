// A cache of the pods that have no node yet. A binding names its pod but does not contain it, and reading the pod from
// the API server would triple the time that the webhook adds to the binding.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { isExemptFromGate } from '@runtime-enforcer/api/policy/gate-exemptions';
import { MANAGED_POLICY_ANNOTATION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toOwnedPod, workloadOfPod } from '@runtime-enforcer/api/resources/pod-workload';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { readListedObject } from '@runtime-enforcer/kube/read-object';
import { PODS } from '@runtime-enforcer/kube/resource-path';
import type { ReviewedTemplate } from './template-policies.ts';
import type { Watches } from '../watches.ts';

// A tenant chooses how many pods are pending and how large they are, so the cache keeps only the newest small pods.
const MAX_CACHED_PODS = 2_000;
const MAX_CACHED_CHARACTERS = 4_096;

const DEFAULT_SCHEDULER = 'default-scheduler';

/** The facts of a pod that decide whether it waits for the agent of a new node. */
export interface UnscheduledPod extends ReviewedTemplate {
  readonly uid: string | undefined;
  readonly isExempt: boolean;
  /** Whether the pod has the `schedulerName` that belongs to kube-scheduler, under whichever user that runs. */
  readonly hasDefaultScheduler: boolean;
  /** Whether a cluster policy selected the pod's namespace when the pod was created. */
  readonly isUnderClusterPolicy: boolean;
}

interface UnscheduledPodsOptions {
  readonly client: ApiClient;
  readonly watches: Watches;
  /** The result of `listExemptNamespaces`. */
  readonly exemptNamespaces: readonly string[];
}

export class UnscheduledPods {
  readonly #options: UnscheduledPodsOptions;
  /** A pod that was bound or deleted stays here until newer pods displace it. */
  readonly #pods = new Map<string, UnscheduledPod>();

  constructor(options: UnscheduledPodsOptions) {
    this.#options = options;
    options.watches.view({
      resource: PODS,
      fieldSelector: 'spec.nodeName=',
      transform: (object) => this.#remember(object),
    });
  }

  /**
   * Returns the pod of a binding, or undefined if the pod does not exist. The scheduler can know a pod before this cache
   * does, and the cache may then still hold an earlier pod of that name. So the pod is read unless its UID matches.
   * @throws ApiError or ConnectionError
   */
  async find(
    { namespace, name, uid }: Pick<UnscheduledPod, 'namespace' | 'uid'> & { readonly name: string },
    signal: AbortSignal,
  ): Promise<UnscheduledPod | undefined> {
    const cached = this.#pods.get(objectKey({ metadata: { namespace, name } }));
    if (cached !== undefined && cached.uid === uid) return cached;
    const pod = await readListedObject(this.#options.client, { resource: PODS, namespace, name }, { signal });
    return pod && this.#toUnscheduledPod(pod);
  }

  /** Returns nothing, so that the view's own store, which has no limit, stays empty. */
  #remember(object: KubeObject): void {
    const pod = this.#toUnscheduledPod(object);
    if (JSON.stringify(pod).length > MAX_CACHED_CHARACTERS) this.#pods.delete(objectKey(object));
    else setNewest(this.#pods, objectKey(object), pod, MAX_CACHED_PODS);
  }

  #toUnscheduledPod({ metadata, spec }: KubeObject): UnscheduledPod {
    const { namespace = '', uid, labels = {}, annotations = {} } = metadata;
    const { hostNetwork, schedulerName = DEFAULT_SCHEDULER } = isJsonObject(spec) ? spec : {};
    // A static pod is never bound, because it does not pass through the scheduler.
    const pod = {
      namespace,
      labels: new Map(Object.entries(labels)),
      isStatic: false,
      hostNetwork: hostNetwork === true,
    };
    const { exemptNamespaces } = this.#options;
    return {
      namespace,
      uid,
      isExempt: isExemptFromGate(pod, { exemptNamespaces, hasAgentAnswered: false }),
      hasDefaultScheduler: schedulerName === DEFAULT_SCHEDULER,
      isUnderClusterPolicy: MANAGED_POLICY_ANNOTATION in annotations,
      workload: workloadOfPod(toOwnedPod(metadata)),
      // The empty label says that this pod has no policy of its own. It is too late for `binding.autoBind` to give it one.
      label: labels[POLICY_LABEL] ?? '',
      podSpec: { containers: Array.from(containersOf(spec), ([name, { image }]) => ({ name, image })) },
    };
  }
}
