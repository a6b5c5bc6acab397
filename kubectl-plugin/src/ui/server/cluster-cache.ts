// Caches the cluster's objects for the browser page. Watches keep the objects in memory. Shortly after a change, the
// cache increases a revision number, which wakes the page's pending requests. What the views derive from the objects of
// a namespace (its NamespaceModel) is computed only when the page asks for it.
import { EventEmitter, once } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { AGENT_COMPONENT, FAILED_CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { toContainerEvents } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import { Printer } from '../../base/line.ts';
import type { Event } from '../../base/kube-types.ts';
import { toAgentFacts } from '../../cluster/agent-standings.ts';
import { MUTATING_WEBHOOKS, PRODUCT_SELECTOR, toComponents } from '../../cluster/components.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  isParsed,
  orError,
  PODS,
  POLICIES,
  policyOrOutlineOf,
  proposalOf,
  PROPOSALS,
} from '../../cluster/objects.ts';
import { toWorkloadObject, workloadSelector } from '../../model/workload-object.ts';
import { WORKLOADS } from '../../cluster/workloads.ts';
import { type NamespaceModel, toNamespaceModel } from './namespace-model.ts';
import { createResourceWatch } from './resource-watch.ts';
import { Namespace } from '../../model/namespace.ts';

/** Changes that arrive within this time are combined into one update of the page. */
const DEBOUNCE_MS = 150;
/**
 * The time for which the states of a namespace's workloads are reused before they are computed again. Some states
 * change without a watch event, for example when the time for which canary pods run in monitor mode expires.
 */
const MODEL_LIFETIME_MS = 10_000;

export interface ClusterSnapshot {
  readonly revision: number;
  readonly printer: Printer;
  /**
   * The objects and derived data of each namespace, sorted by name. It is undefined until every watch has loaded its
   * initial list, or has found that its resource is forbidden or not served.
   */
  readonly namespaces: readonly NamespaceModel[] | undefined;
  /** The cluster policies, with an Error for each that cannot be parsed. It is empty if the user may not watch them. */
  readonly clusterPolicies: readonly (ClusterWorkloadPolicy | Error)[];
  readonly areClusterPoliciesHidden: boolean;
  /** The reason why the statuses of all policies may be out of date, or undefined if no such reason is known. */
  readonly outage: string | undefined;
  /** The plural names of the namespaced resources that the user may not watch, such as `pods`. */
  readonly forbidden: readonly string[];
  readonly failure: string | undefined;
}

/**
 * Caches the objects of the namespace `scope`, or of all namespaces if `scope` is undefined. When an object changes,
 * the derived data, such as workload states, is computed again for that object's namespace. It is computed again for
 * all namespaces when the state of the agents or the controller changes, and after `MODEL_LIFETIME_MS`.
 */
export class ClusterCache {
  readonly #watches: ReturnType<typeof createWatches>;
  /** Emits the event `next` whenever the revision number increases. */
  readonly #revisions = new EventEmitter().setMaxListeners(0);
  #revision = 1;
  #debounce: NodeJS.Timeout | undefined;
  /**
   * The computed {@link NamespaceModel} of each namespace. The value is undefined if the namespace has changed since
   * then.
   */
  readonly #models = new Map<string, NamespaceModel | undefined>();
  #modelsExpireAtMs = 0;
  /**
   * What was known about the agents when the cached `NamespaceModel`s were computed. If that changes, the models of all
   * namespaces are computed again.
   */
  #agents = toAgentFacts(undefined);

  readonly #printer: Printer;

  constructor(client: ApiClient, scope: string | undefined, printer = new Printer()) {
    this.#printer = printer;
    this.#watches = createWatches(client, scope, (namespace) => this.#onChange(namespace));
  }

  start(): void {
    for (const watch of this.#watches.all) watch.start();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#watches.all.map(async (watch) => await watch.stop()));
  }

  snapshot(): ClusterSnapshot {
    const { all, clusterPolicies } = this.#watches;
    const namespaces = all.some((watch) => watch.isLoading()) ? undefined : this.#currentModels();
    return {
      revision: this.#revision,
      printer: this.#printer,
      namespaces,
      clusterPolicies: clusterPolicies.values(),
      areClusterPoliciesHidden: clusterPolicies.isForbidden(),
      outage: this.#agents.outage,
      forbidden: this.#listForbidden(),
      failure: all.map((watch) => watch.failure()).find((each) => each !== undefined),
    };
  }

  /** Waits until the cache's revision number differs from `known`, or until the signal aborts. Never rejects. */
  async changedSince(known: number, signal: AbortSignal): Promise<void> {
    if (known === this.#revision) await once(this.#revisions, 'next', { signal }).catch(() => undefined);
  }

  #listForbidden(): string[] {
    const forbidden = this.#watches.namespaced.filter((watch) => watch.isForbidden());
    return [...new Set(forbidden.map(({ resource }) => resource.plural))];
  }

  #onChange(namespace: string | undefined): void {
    if (namespace !== undefined) this.#models.set(namespace, undefined);
    if (this.#debounce !== undefined) return;
    this.#debounce = setTimeout(() => {
      this.#debounce = undefined;
      this.#revision++;
      this.#revisions.emit('next');
    }, DEBOUNCE_MS).unref();
  }

  #currentModels(): readonly NamespaceModel[] {
    const { components, webhooks } = this.#watches;
    const previous = this.#agents;
    this.#agents = toAgentFacts(
      components.isForbidden() ? undefined : toComponents(components.values(), webhooks.values()),
    );
    const isExpired =
      performance.now() > this.#modelsExpireAtMs || !isDeepStrictEqual(previous, this.#agents);
    if (isExpired) this.#modelsExpireAtMs = performance.now() + MODEL_LIFETIME_MS;
    return [...this.#models.keys()].sort().map((name) => {
      const cached = isExpired ? undefined : this.#models.get(name);
      const model = cached ?? this.#createModel(name);
      this.#models.set(name, model);
      return model;
    });
  }

  #createModel(name: string): NamespaceModel {
    const { policies, proposals, pods, workloads, events, failures, webhooks, clusterPolicies } =
      this.#watches;
    // A user who may not list pods across the cluster cannot find out where Runtime Enforcer is installed. In that
    // case, look for its pods in this namespace.
    const own = toAgentFacts(toComponents(pods.values(name), webhooks.values()));
    const namespace = new Namespace({
      name,
      policies: policies.values(name),
      proposals: proposals.values(name),
      pods: pods.isForbidden() ? undefined : pods.values(name),
      objects: workloads.flatMap((watch) => watch.values(name)),
      containerEvents: events.isForbidden()
        ? undefined
        : toContainerEvents([...events.values(name), ...failures.values(name)] as Event[]),
      agents: { ...this.#agents, productNamespaces: this.#agents.productNamespaces ?? own.productNamespaces },
      // Leave Events out of the resources that the user may not watch. Readiness for protect mode can be checked
      // without Events, so a missing permission for them must not stop that check. The plugin's commands do the same.
      forbidden: this.#listForbidden().filter((plural) => plural !== EVENTS.plural),
    });
    return toNamespaceModel(namespace, clusterPolicies.values().filter(isParsed), this.#printer);
  }
}

/**
 * Creates the watches for all resources that the page shows, without starting them.
 * @param onChange called after each change, with the namespace of the changed object if only one namespace is affected
 */
function createWatches(client: ApiClient, scope: string | undefined, onChange: (namespace?: string) => void) {
  const common = { client, transform: (object: KubeObject) => object };
  const scoped = scope === undefined ? { ...common, onChange } : { ...common, onChange, namespace: scope };
  // Store a parse error in place of the object. If `transform` threw, the store would keep the object's previous
  // version, and the page would show that version as current.
  const policies = createResourceWatch({
    ...scoped,
    resource: POLICIES,
    transform: orError(policyOrOutlineOf),
  });
  const proposals = createResourceWatch({ ...scoped, resource: PROPOSALS, transform: orError(proposalOf) });
  const pods = createResourceWatch({ ...scoped, resource: PODS });
  const events = createResourceWatch({
    ...scoped,
    resource: EVENTS,
    fieldSelector: `source=${AGENT_COMPONENT}`,
  });
  const failures = createResourceWatch({
    ...scoped,
    resource: EVENTS,
    fieldSelector: `reason=${FAILED_CONTAINER_EVENT}`,
  });
  const workloads = WORKLOADS.map((resource) => {
    const options = {
      ...scoped,
      resource,
      transform: (object: KubeObject) => toWorkloadObject(object, resource),
    };
    const labelSelector = workloadSelector(resource);
    return createResourceWatch(labelSelector === undefined ? options : { ...options, labelSelector });
  });

  const clusterWide = { ...common, onChange: () => onChange() };
  const ofProduct = { ...clusterWide, labelSelector: PRODUCT_SELECTOR };
  const components = createResourceWatch({ ...ofProduct, resource: PODS });
  const webhooks = createResourceWatch({ ...ofProduct, resource: MUTATING_WEBHOOKS });
  const clusterPolicies = createResourceWatch({
    ...clusterWide,
    resource: CLUSTER_POLICIES,
    transform: orError(clusterPolicyOf),
  });

  const namespaced = [policies, proposals, pods, events, failures, ...workloads];
  const all = [...namespaced, components, clusterPolicies, webhooks];
  return {
    policies,
    proposals,
    pods,
    events,
    failures,
    workloads,
    components,
    webhooks,
    clusterPolicies,
    namespaced,
    all,
  };
}
