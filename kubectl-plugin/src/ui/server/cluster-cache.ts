import { EventEmitter, once } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { AGENT_COMPONENT } from '@runtime-enforcer/api/resources/container-event';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { toContainerEvents } from '@runtime-enforcer/api/status/pod-containers';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import type { Event } from '../../base/kube-types.ts';
import { MUTATING_WEBHOOKS, PRODUCT_SELECTOR, toComponents } from '../../cluster/components.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  PODS,
  POLICIES,
  policyOf,
  proposalOf,
  PROPOSALS,
} from '../../cluster/objects.ts';
import { errorsOf, isParsed, orError, toAgentFacts } from '../../views/protection-facts.ts';
import { toWorkloadObject, workloadSelector } from '../../views/workload-pods.ts';
import { WORKLOADS } from '../../cluster/workloads.ts';
import { type NamespaceModel, toNamespaceModel } from './namespace-model.ts';
import { createResourceWatch } from './resource-watch.ts';

/** Changes within this time make one revision. */
const DEBOUNCE_MS = 150;
/** A canary window ends without an event, so models are computed again after this time. */
const MODEL_LIFETIME_MS = 10_000;

export interface ClusterSnapshot {
  readonly revision: number;
  /** Sorted by name. Undefined until all lists are read. */
  readonly namespaces: readonly NamespaceModel[] | undefined;
  /** Those that the user may watch, and the error for each that cannot be parsed. */
  readonly clusterPolicies: readonly (ClusterWorkloadPolicy | Error)[];
  /** Why no status can be taken for current. */
  readonly outage: string | undefined;
  /** The resources that the user may not watch. */
  readonly forbidden: readonly string[];
  readonly failure: string | undefined;
}

/** Watches one namespace, or all if `scope` is undefined. A change recomputes only the model of its namespace. */
export function createClusterCache(client: ApiClient, scope: string | undefined) {
  const revisions = new EventEmitter().setMaxListeners(0);
  /** Undefined for a namespace that has changed. */
  const models = new Map<string, NamespaceModel | undefined>();
  let agents = toAgentFacts(undefined);
  let expiresAtMs = 0;
  let revision = 1;
  let debounce: NodeJS.Timeout | undefined;

  function onChange(namespace?: string): void {
    if (namespace !== undefined) models.set(namespace, undefined);
    debounce ??= setTimeout(() => {
      debounce = undefined;
      revision++;
      revisions.emit('next');
    }, DEBOUNCE_MS).unref();
  }

  const common = { client, transform: (object: KubeObject) => object };
  const scoped = { ...common, onChange, ...(scope !== undefined && { namespace: scope }) };
  // If a transform threw, the store would keep the previous version, which the page must not show as current.
  const policies = createResourceWatch({ ...scoped, resource: POLICIES, transform: orError(policyOf) });
  const proposals = createResourceWatch({ ...scoped, resource: PROPOSALS, transform: orError(proposalOf) });
  const pods = createResourceWatch({
    ...scoped,
    resource: PODS,
    fieldSelector: 'status.phase!=Succeeded,status.phase!=Failed',
  });
  const events = createResourceWatch({
    ...scoped,
    resource: EVENTS,
    fieldSelector: `source=${AGENT_COMPONENT}`,
  });
  const workloads = WORKLOADS.map((resource) => {
    const labelSelector = workloadSelector(resource);
    return createResourceWatch({
      ...scoped,
      resource,
      transform: (object) => toWorkloadObject(object, resource),
      ...(labelSelector !== undefined && { labelSelector }),
    });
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
  const contents = [policies, proposals, pods, events, ...workloads];
  const watches = [...contents, components, clusterPolicies, webhooks];

  function createModel(name: string): NamespaceModel {
    // A user of one namespace sees only the agents that run in it.
    const own = toAgentFacts(toComponents(pods.values(name), webhooks.values()));
    return toNamespaceModel({
      name,
      policies: policies.values(name).filter(isParsed),
      proposals: proposals.values(name).filter(isParsed),
      unreadable: errorsOf([...policies.values(name), ...proposals.values(name)]),
      pods: pods.isForbidden() ? undefined : pods.values(name),
      workloads: workloads.flatMap((watch) => watch.values(name)),
      containerEvents: events.isForbidden() ? undefined : toContainerEvents(events.values(name) as Event[]),
      ...agents,
      productNamespaces: agents.productNamespaces ?? own.productNamespaces,
    });
  }

  function currentModels(): readonly NamespaceModel[] {
    const previous = agents;
    agents = toAgentFacts(
      components.isForbidden() ? undefined : toComponents(components.values(), webhooks.values()),
    );
    const isExpired = performance.now() > expiresAtMs || !isDeepStrictEqual(previous, agents);
    if (isExpired) expiresAtMs = performance.now() + MODEL_LIFETIME_MS;
    return [...models.keys()].sort().map((name) => {
      const model = (isExpired ? undefined : models.get(name)) ?? createModel(name);
      models.set(name, model);
      return model;
    });
  }

  return {
    start() {
      for (const watch of watches) watch.start();
    },
    async stop() {
      await Promise.all(watches.map(async (watch) => await watch.stop()));
    },
    snapshot(): ClusterSnapshot {
      const namespaces = watches.some((watch) => watch.isLoading()) ? undefined : currentModels();
      return {
        revision,
        namespaces,
        clusterPolicies: clusterPolicies.values(),
        outage: agents.outage,
        forbidden: contents.filter((watch) => watch.isForbidden()).map(({ resource }) => resource.plural),
        failure: watches.map((watch) => watch.failure()).find((each) => each !== undefined),
      };
    },
    /** Resolves when the revision differs from the given one, or when the signal aborts. */
    async changedSince(known: number, signal: AbortSignal) {
      if (known === revision) await once(revisions, 'next', { signal }).catch(() => undefined);
    },
  };
}
