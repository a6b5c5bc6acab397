import { compareText } from '@runtime-enforcer/api/base/text-order';
import type { ApiClient, ApiRequest } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import { recordOf } from '../base/kube-types.ts';

/** Matches the label selectors that the reader can evaluate itself: `key`, `!key` and `key=value`. */
const SIMPLE_SELECTOR = /^(?:!(?<absent>[\w./-]+)|(?<present>[\w./-]+)(?:=(?<value>[\w.-]+))?)$/;

/**
 * Reads the cluster for one command, or for one action of the browser page, and remembers each answer and each error.
 * All parts of a command therefore see the same objects, and none of them has to pass its lists on to the others.
 *
 * A reader does not see what others change afterwards. So code that waits for a change, or that reads an object in
 * order to write it back, must use the plain client.
 */
export class ClusterReader implements ApiClient {
  /** Whether the lists have only the objects of a few workloads; see `narrowToWorkloads`. */
  readonly isNarrowed: boolean = false;
  readonly #client: ApiClient;
  readonly #lists = new Map<string, Promise<readonly KubeObject[]>>();
  readonly #responses = new Map<string, Promise<unknown>>();

  constructor(client: ApiClient) {
    this.#client = client;
  }

  /**
   * Lists the objects in a namespace, or in all namespaces if it is undefined, sorted by namespace and name. If a list
   * that includes these objects was requested before, they are taken from that list.
   */
  async list(
    resource: Resource,
    namespace: string | undefined,
    selector?: string,
  ): Promise<readonly KubeObject[]> {
    const keyOf = (scope: string | undefined, labels = '') => `${collectionPath(resource, scope)}?${labels}`;
    const matches = toMatcher(selector);
    const wider = [keyOf(undefined, selector), ...(matches ? [keyOf(namespace), keyOf(undefined)] : [])]
      .map((key) => this.#lists.get(key))
      .filter((each) => each !== undefined);
    return await this.#lists.getOrInsertComputed(keyOf(namespace, selector), async () => {
      for (const list of wider) {
        // A user who may not list all namespaces may still list this one, so the error of a wider list is not final.
        const all = await list.catch(() => undefined);
        if (all === undefined) continue;
        const isInScope = ({ metadata }: KubeObject) =>
          namespace === undefined || metadata.namespace === namespace;
        return all.filter((object) => isInScope(object) && (matches?.(object) ?? true));
      }
      const request = {
        path: collectionPath(resource, namespace),
        query: { labelSelector: selector },
        // This field is half of a pod. For other kinds, it shows which tool deploys the object.
        skipsManagedFields: resource.plural === 'pods',
      };
      return (await listAllPages(this.#client, request)).objects.toSorted(byNamespaceAndName);
    });
  }

  /** Forgets all answers, which a write of the command has made outdated. */
  forget(): void {
    this.#lists.clear();
    this.#responses.clear();
  }

  /** Sends a GET request, unless the same request was sent before. Throws for any other method. */
  readonly request: ApiClient['request'] = async (request: ApiRequest) => {
    const { method = 'GET', path, query, as } = request;
    if (method !== 'GET') throw new Error(`a ClusterReader cannot send ${method} ${path}`);
    const key = JSON.stringify([path, query, as]);
    return await this.#responses.getOrInsertComputed(key, async () => await this.#client.request(request));
  };

  readonly stream: ApiClient['stream'] = async (request) => await this.#client.stream(request);
}

/** Returns a test for the objects that a label selector selects, or undefined if the API server has to evaluate it. */
function toMatcher(selector: string | undefined): ((object: KubeObject) => boolean) | undefined {
  if (selector === undefined) return () => true;
  const { absent, present = absent, value } = SIMPLE_SELECTOR.exec(selector)?.groups ?? {};
  if (present === undefined) return undefined;
  return ({ metadata }) => {
    const labels = recordOf(metadata.labels);
    if (value !== undefined) return labels[present] === value;
    return Object.hasOwn(labels, present) === (absent === undefined);
  };
}

export function byNamespaceAndName({ metadata: one }: KubeObject, { metadata: other }: KubeObject): number {
  return compareText(one.namespace ?? '', other.namespace ?? '') || compareText(one.name, other.name);
}
