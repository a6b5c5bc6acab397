// Watches one kind of resource for the browser page. The watch keeps the objects by namespace, and shows whether they
// are still loading, forbidden to the user, or out of date.
import { ApiError, isGone } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector, type WatchedObjects } from '@runtime-enforcer/kube/reflector';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import { SilentWatchError } from '@runtime-enforcer/kube/watch';
import { toPlainText } from '../../base/line.ts';
import { isMissingKind } from '../../cluster/objects.ts';
import { reportError } from '../../base/error-text.ts';

/**
 * The delays between attempts to reconnect. They are shorter than the default, because a user is waiting at the page.
 */
const BACK_OFF = { baseMs: 500, maxMs: 4_000, jitter: 1 };

/**
 * A server that has stopped answering looks like a cluster in which nothing changes. To tell the two apart, the server
 * is asked to end each watch within 20 seconds, so a watch that stays silent for longer has failed. The next watch
 * resumes where the previous watch ended, without listing the objects again.
 */
const SHORT_WATCHES = { watchSeconds: 10, silenceMs: 25_000 };

/**
 * The API server has no cache for Events, so each new watch of them makes etcd read its history again. It also sends no
 * bookmarks for them. In a quiet cluster, the only sign of life is therefore the end of the watch, which must come
 * before the reflector's default limit for silence.
 */
const EVENT_WATCHES = { watchSeconds: 60 };

export interface ResourceWatchOptions<Value> extends WatchedObjects {
  readonly transform: (object: KubeObject) => Value;
  /**
   * Called with the namespace of an object that changed, or without an argument when the watch loads, fails or
   * recovers.
   */
  readonly onChange: (namespace?: string) => void;
}

/**
 * Creates a watch that caches the objects of a resource. If the initial list is forbidden, or the cluster does not
 * serve the resource, the watch stops and stays empty. All other errors are retried.
 */
export function createResourceWatch<Value>(options: ResourceWatchOptions<Value>) {
  const { client, transform, onChange, ...selection } = options;
  let phase: 'loading' | 'loaded' | 'forbidden' = 'loading';
  let failure: string | undefined;
  const store = createObjectStore({
    transform: (object: KubeObject) => ({
      namespace: object.metadata.namespace ?? '',
      value: transform(withoutManagedFields(object)),
    }),
    indexes: { namespace: ({ namespace }) => [namespace] },
  });
  const reflector = createReflector({
    ...selection,
    store,
    timings: { backOff: BACK_OFF, ...(selection.resource === EVENTS ? EVENT_WATCHES : SHORT_WATCHES) },
    client: {
      ...client,
      async stream(request) {
        const body = await client.stream(request);
        if (failure !== undefined) onChange();
        failure = undefined;
        return body;
      },
    },
    onChange: ({ value }) => onChange(value.namespace),
    onError(error) {
      if (isGone(error)) return;
      const isForbidden = error instanceof ApiError && error.code === 403;
      if (phase === 'loading' && (isForbidden || isMissingKind(error))) {
        phase = isForbidden ? 'forbidden' : 'loaded';
        failure = undefined;
        void reflector.stop();
      } else if (error instanceof SilentWatchError) failure = 'the API server does not answer';
      else failure = toPlainText(reportError(error).lines[0] ?? '');
      onChange();
    },
  });
  return {
    resource: selection.resource,
    start() {
      reflector.start();
      void reflector.synced.then(() => {
        phase = 'loaded';
        onChange();
      });
    },
    stop: async () => await reflector.stop(),
    /** Returns true until the initial list has been read, or has turned out to be forbidden or not served. */
    isLoading: () => phase === 'loading',
    isForbidden: () => phase === 'forbidden',
    /**
     * Returns the message of the error that interrupted the watch, or undefined while the watch works. After such an
     * error, the cached objects may be out of date.
     */
    failure: () => failure,
    values: (namespace?: string): Value[] =>
      Array.from(
        namespace === undefined ? store.values() : store.byIndex('namespace', namespace),
        ({ value }) => value,
      ),
  };
}
