import { hookCommands } from '@runtime-enforcer/api/learning/hook-command';
import { specWithHooks } from '@runtime-enforcer/api/resources/handler-commands';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isNotFound } from '@runtime-enforcer/kube/api-error';
import type { BackOffSettings } from '@runtime-enforcer/kube/back-off';
import { isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath, PODS, type Resource } from '@runtime-enforcer/kube/resource-path';
import { type WorkQueue, createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import {
  controllerOf,
  customOwnerKind,
  isOfKind,
  labelsOf,
  type OwnedWorkload,
  type OwnerClaim,
  type OwnerKind,
  podOwnerKind,
} from './owner-chain.ts';
import { createRateLimiter, type Priority } from './rate-limiter.ts';

const REQUEST_TIMEOUT_MS = 10_000;
/** Rate limit for reading pods and owners. A starting agent looks up all pods of its node at once. */
const LOOKUPS = { perSecond: 5, burst: 50 };
/** How long an owner is cached. */
const OWNER_FRESH_MS = 60_000;
const MAX_OWNERS = 2_000;

/** A pod as the container runtime knows it. */
export interface PodReference {
  readonly namespace: string;
  readonly podName: string;
  readonly podUid: string;
}

/** The workload of a pod, or the reason why the pod is not learned. */
export type PodIdentity =
  | {
      readonly kind: 'workload';
      readonly workload: OwnedWorkload;
      /** See `hookCommands`. */
      readonly commands: ReadonlyMap<string, readonly string[]>;
    }
  | { readonly kind: 'rejected'; readonly reason: RejectionReason; readonly detail: string };

/**
 * `bare`: the pod has no controller. `bound`: it names a policy. `deleted`: it no longer exists. `unsupported`: its
 * kind of controller has no proposals. `forged`: its owner does not exist or does not select it.
 */
export type RejectionReason = 'bare' | 'bound' | 'deleted' | 'unsupported' | 'forged';

type Rejection = Extract<PodIdentity, { kind: 'rejected' }>;

interface KnownOwner {
  readonly readAtMs: number;
  readonly object: Promise<KubeObject | undefined>;
}

/**
 * Creates a function that follows a pod's owner references and verifies each against the owner, because tenants choose
 * names and labels. It rejects with an ApiError or a ConnectionError.
 */
function createWorkloadLookup(client: ApiClient, customWorkloads: readonly WorkloadType[]) {
  const limiter = createRateLimiter(LOOKUPS);
  /** Oldest first. The key includes the claimed uid, so that a forged reference cannot match a verified one. */
  const owners = new Map<string, KnownOwner>();

  const read = async (
    resource: Resource,
    namespace: string,
    name: string,
    signal: AbortSignal,
    priority: Priority,
  ): Promise<KubeObject | undefined> => {
    let path: string;
    try {
      path = objectPath({ resource, namespace, name });
    } catch {
      // No object has such a name.
      return undefined;
    }
    await limiter.wait(signal, priority);
    try {
      const json = await client.request({ path, signal, timeoutMs: REQUEST_TIMEOUT_MS });
      return isKubeObject(json) ? json : undefined;
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  };

  /** Returns undefined if no owner with the claimed name and uid exists in the namespace. */
  const ownerOf = async (
    claim: OwnerClaim,
    { resource }: OwnerKind,
    namespace: string,
    signal: AbortSignal,
    priority: Priority,
  ): Promise<KubeObject | undefined> => {
    const key = JSON.stringify([namespace, resource.group, resource.plural, claim.name, claim.uid]);
    const known = owners.get(key);
    if (known !== undefined && performance.now() - known.readAtMs < OWNER_FRESH_MS) return await known.object;
    const object = read(resource, namespace, claim.name, signal, priority).then((found) =>
      found?.metadata.uid === claim.uid ? found : undefined,
    );
    owners.delete(key);
    owners.set(key, { readAtMs: performance.now(), object });
    for (const oldest of owners.keys()) {
      if (owners.size <= MAX_OWNERS) break;
      owners.delete(oldest);
    }
    try {
      const found = await object;
      if (found === undefined) owners.delete(key);
      return found;
    } catch (error) {
      owners.delete(key);
      throw error;
    }
  };

  return async (reference: PodReference, signal: AbortSignal, priority: Priority): Promise<PodIdentity> => {
    const { namespace, podName, podUid } = reference;
    const readPod = async (): Promise<KubeObject | undefined> => {
      const found = await read(PODS, namespace, podName, signal, priority);
      return found?.metadata.uid === podUid ? found : undefined;
    };
    const deleted = createRejection(
      'deleted',
      `pod ${namespace}/${podName} with the uid ${podUid} does not exist`,
    );
    const pod = await readPod();
    if (pod === undefined) return deleted;
    const podLabels = labelsOf(pod);
    if (Object.hasOwn(podLabels, POLICY_LABEL)) return createRejection('bound', 'the pod names a policy');
    const claim = controllerOf(pod);
    if (claim === undefined) return createRejection('bare', 'the pod has no controller');
    const kind = podOwnerKind(claim) ?? customOwnerKind(claim, customWorkloads);
    if (kind === undefined) return unsupported(claim);
    const commands = hookCommands(specWithHooks({ metadata: pod.metadata, spec: pod['spec'] }));

    const verify = async (
      claimed: OwnerClaim,
      of: OwnerKind,
    ): Promise<{ readonly owner: KubeObject } | Rejection> => {
      const owner = await ownerOf(claimed, of, namespace, signal, priority);
      const named = `${claimed.kind} ${namespace}/${claimed.name}`;
      if (owner === undefined) {
        // Kubernetes deletes a pod after its owner.
        const now = pod.metadata['deletionTimestamp'] === undefined ? await readPod() : undefined;
        if (now === undefined || now.metadata['deletionTimestamp'] !== undefined) return deleted;
        const detail = `the pod claims to belong to ${named} with the uid ${claimed.uid}, which does not exist`;
        return createRejection('forged', detail);
      }
      if (of.selects(owner, podLabels)) return { owner };
      return createRejection(
        'forged',
        `the pod claims to belong to ${named}, which does not select its labels`,
      );
    };

    const first = await verify(claim, kind);
    if (!('owner' in first)) return first;
    const above = kind.owner === undefined ? undefined : controllerOf(first.owner);
    if (kind.owner === undefined || above === undefined) {
      return { kind: 'workload', workload: workloadOf(claim, kind, namespace), commands };
    }
    const aboveKind = isOfKind(above, kind.owner) ? kind.owner : customOwnerKind(above, customWorkloads);
    if (aboveKind === undefined) return unsupported(above);
    const second = await verify(above, aboveKind);
    if (!('owner' in second)) return second;
    return { kind: 'workload', workload: workloadOf(above, aboveKind, namespace), commands };
  };
}

function workloadOf(
  { name, uid }: OwnerClaim,
  { kind, apiVersion, resource }: OwnerKind,
  namespace: string,
): OwnedWorkload {
  return { kind, name, namespace, apiVersion, uid, proposalName: `${resource.prefix}-${name}` };
}

function createRejection(reason: RejectionReason, detail: string): Rejection {
  return { kind: 'rejected', reason, detail };
}

function unsupported({ apiVersion, kind }: OwnerClaim): Rejection {
  return createRejection('unsupported', `${apiVersion} ${kind}`);
}

/** Concurrent lookups for each priority. */
const MAX_CONCURRENT = 4;
const BACK_OFF: BackOffSettings = { baseMs: 500, maxMs: 30_000, jitter: 1 };
/** A node runs a few hundred pods. */
const MAX_PODS = 4_096;

/** Looks up the workload of each pod once, in the background. */
interface PodIdentities {
  start(): void;
  stop(): Promise<void>;
  /** Returns undefined until the lookup has ended, or if there are too many pods. */
  identity(pod: PodReference, priority?: Priority): PodIdentity | undefined;
  /** Deletes all other pods from the cache, by {@link podKey}. */
  retain(inUse: ReadonlySet<string>): void;
}

export function podKey({ namespace, podName, podUid }: PodReference): string {
  return JSON.stringify([namespace, podName, podUid]);
}

interface KnownPod {
  readonly pod: PodReference;
  priority: Priority;
  isInFlight: boolean;
  identity: PodIdentity | undefined;
}

export function createPodIdentities(options: {
  readonly client: ApiClient;
  readonly customWorkloads: readonly WorkloadType[];
  readonly onIdentified: (podKey: string) => void;
  /** Called with each API error. The lookup is retried. */
  readonly onFailure: (error: unknown) => void;
}): PodIdentities {
  const { client, customWorkloads, onIdentified, onFailure } = options;
  const identify = createWorkloadLookup(client, customWorkloads);
  const pods = new Map<string, KnownPod>();
  const createQueue = (priority: Priority): WorkQueue =>
    createWorkQueue({
      concurrency: MAX_CONCURRENT,
      backOff: BACK_OFF,
      maxFailures: Number.POSITIVE_INFINITY,
      async process(key, signal) {
        const known = pods.get(key);
        // A pod whose priority was raised can be in both queues.
        if (known === undefined || known.identity !== undefined || known.isInFlight) return undefined;
        known.isInFlight = true;
        try {
          known.identity = await identify(known.pod, signal, priority);
        } finally {
          known.isInFlight = false;
        }
        onIdentified(key);
        return undefined;
      },
      onFailure: (_key, error) => onFailure(error),
    });
  const queues = { urgent: createQueue('urgent'), normal: createQueue('normal') };

  return {
    start() {
      queues.urgent.start();
      queues.normal.start();
    },
    async stop() {
      await Promise.all([queues.urgent.stop(), queues.normal.stop()]);
    },
    identity(pod, priority = 'normal') {
      const key = podKey(pod);
      const known = pods.get(key);
      if (known !== undefined) {
        if (known.identity === undefined && known.priority === 'normal' && priority === 'urgent') {
          known.priority = priority;
          queues.urgent.add(key);
        }
        return known.identity;
      }
      if (pods.size >= MAX_PODS) return undefined;
      const { namespace, podName, podUid } = pod;
      pods.set(key, {
        pod: { namespace, podName, podUid },
        priority,
        isInFlight: false,
        identity: undefined,
      });
      queues[priority].add(key);
      return undefined;
    },
    retain(inUse) {
      for (const key of pods.keys()) if (!inUse.has(key)) pods.delete(key);
    },
  };
}
