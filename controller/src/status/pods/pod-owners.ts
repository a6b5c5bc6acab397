// Reads ReplicaSets and Jobs to find the workload that owns them, such as an Argo Rollout or a CronJob. Each is read
// once, in the background, and is forgotten with its last pod. The ReplicaSet of a Deployment is normally not read,
// because its name contains the Deployment's name. It is read if that name may have been truncated.
import {
  readController,
  type OwnerToRead,
  type ReadOwner,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';

const CONCURRENCY = 4;
const BACK_OFF = { baseMs: 500, maxMs: 60_000, jitter: 0.5 };

export interface WantedOwner {
  readonly namespace: string;
  readonly wanted: OwnerToRead;
}

interface KnownOwner extends WantedOwner {
  /**
   * What was read from the ReplicaSet or Job. It is undefined until then, and stays so if the object does not exist.
   */
  owner: ReadOwner | undefined;
}

export interface PodOwnersOptions {
  readonly client: Pick<ApiClient, 'request'>;
  /** Called when a ReplicaSet or a Job in this namespace has been read. */
  readonly onRead: (namespace: string) => void;
  /** Called when reading a ReplicaSet or a Job has failed. The request is retried after `retryMs`. */
  readonly onError: (error: unknown, retryMs: number) => void;
}

export class PodOwners {
  readonly #options: PodOwnersOptions;
  readonly #known = new Map<string, KnownOwner>();
  readonly #queue: WorkQueue;

  constructor(options: PodOwnersOptions) {
    this.#options = options;
    this.#queue = createWorkQueue({
      concurrency: CONCURRENCY,
      backOff: BACK_OFF,
      maxFailures: Number.POSITIVE_INFINITY,
      process: (key, signal) => this.#read(key, signal),
      onFailure: (_key, error, retryMs = 0) => options.onError(error, retryMs),
    });
  }

  start(): void {
    this.#queue.start();
  }

  async stop(): Promise<void> {
    await this.#queue.stop();
  }

  /** Returns a ReplicaSet or Job if it has been read. The first call returns undefined, and starts reading it. */
  get(namespace: string, wanted: OwnerToRead): ReadOwner | undefined {
    const key = toOwnerKey({ namespace, wanted });
    const known = this.#known.get(key);
    if (known !== undefined) return known.owner;
    this.#known.set(key, { namespace, wanted, owner: undefined });
    this.#queue.add(key);
    return undefined;
  }

  /** Forgets every ReplicaSet and Job that is not in `inUse`. */
  retain(inUse: readonly WantedOwner[]): void {
    const keys = new Set(inUse.map(toOwnerKey));
    for (const key of this.#known.keys()) if (!keys.has(key)) this.#known.delete(key);
  }

  async #read(key: string, signal: AbortSignal): Promise<undefined> {
    const known = this.#known.get(key);
    if (known === undefined) return;
    const { namespace, wanted } = known;
    const path = objectPath({ ...wanted, namespace });
    const object = await readObject(this.#options.client, { path, as: 'PartialObjectMetadata', signal });
    if (object === undefined) return;
    known.owner = { controller: readController(object.metadata) };
    this.#options.onRead(namespace);
  }
}

function toOwnerKey({ namespace, wanted }: WantedOwner): string {
  return `${namespace}/${wanted.resource.kind}/${wanted.name}/${wanted.uid}`;
}
