// Works out which copy of a cluster policy a namespace should have. The copy can be missing, because the controller has
// not reached a new namespace yet, or because Kubernetes has deleted it ahead of the pods of a terminating namespace.
// The agent then enforces the expected copy in its place (see `policy-catalog.ts`).

import { randomUUID } from 'node:crypto';
import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import {
  NAMESPACE_NAME_LABEL,
  requirementsOf,
  selectClusterPolicies,
  toPolicyCopy,
  WITHOUT_EXCEPTIONS,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { listModesOfCopies } from '../gate/gate-list.ts';
import { CLUSTER_WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import {
  type ClusterWorkloadPolicy,
  parseClusterInSteps,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import {
  storedExceptionsOf,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore, type ObjectStore, type StoreChange } from '@runtime-enforcer/kube/object-store';
import { createReflector, type Reflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import { NAMESPACES, type Resource } from '@runtime-enforcer/kube/resource-path';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { labelsOf } from '../pods/owner-chain.ts';

interface KnownClusterPolicy {
  readonly policy: ClusterWorkloadPolicy;
  /** Changes with the spec and the temporary exceptions, but not with the status. */
  readonly version: string;
  /** The UID that the expected copies of this version get. */
  readonly copyUid: string;
  readonly modesOfCopies: ReadonlyMap<string, WorkloadPolicySpec>;
}

/** What each of the agent's readers of policies needs in order to call the API server, and to report failures. */
export interface ClusterAccess {
  readonly client: ApiClient;
  readonly log: Logger;
  readonly failures: (place: string) => void;
  readonly timings?: Partial<ReflectorTimings> | undefined;
}

interface ExpectedCopiesParts extends ClusterAccess {
  /** The chart value `admission.exemptNamespaces`. */
  readonly exemptNamespaces: readonly string[];
  /** Called when the expected copy of this namespace may have changed. Undefined stands for all namespaces. */
  readonly onChange: (namespace: string | undefined) => void;
}

export class ExpectedCopies {
  readonly #parts: ExpectedCopiesParts;
  readonly #policies: ObjectStore<KnownClusterPolicy> = createObjectStore({
    transform: (object) => this.#readAhead.get(object) ?? finishSteps(this.#read(object)),
  });
  /** The policies that were parsed in slices, so that a large one does not delay the answers to the runtime. */
  readonly #readAhead = new WeakMap<KubeObject, KnownClusterPolicy | undefined>();
  readonly #labels = createObjectStore({
    transform: (object) => new Map(Object.entries(labelsOf(object))),
  });
  readonly #reflectors: Reflector[] = [];
  /** The namespaces are watched only once a selector needs their labels. Resolves like {@link start}. */
  #namespacesListed: Promise<void> | undefined;

  constructor(parts: ExpectedCopiesParts) {
    this.#parts = parts;
  }

  /** Resolves when the API server has listed what is needed, or the first attempt has failed. */
  async start(): Promise<void> {
    const { onChange } = this.#parts;
    await this.#watch(CLUSTER_WORKLOAD_POLICIES, this.#policies, (change) => {
      if (change.type === 'updated' && change.previous === change.value) return;
      if (needsLabels(change.value.policy))
        this.#namespacesListed ??= this.#watch(NAMESPACES, this.#labels, ({ key }) => onChange(key));
      onChange(undefined);
    });
    await this.#namespacesListed;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#reflectors.map((reflector) => reflector.stop()));
  }

  /**
   * Returns the copy that a namespace should have, if that copy has any container in protect mode. The copy's UID
   * changes whenever its rules may have changed.
   */
  of(namespace: string): WorkloadPolicy | undefined {
    const policies = Array.from(this.#policies.values(), ({ policy }) => policy);
    const labels = this.#labels.get(namespace);
    if (labels === undefined && policies.some(needsLabels)) return undefined;
    const labelled = { name: namespace, labels: labels ?? new Map<string, string>() };
    const [winner] = selectClusterPolicies(policies, labelled, this.#parts.exemptNamespaces);
    const known = winner && this.#policies.get(winner.metadata.name);
    if (known === undefined) return undefined;
    const { metadata, spec } = toPolicyCopy(known.policy, namespace);
    const parts = [spec, ...spec.rulesByContainer.values(), ...(spec.exceptions ?? [])];
    if (!parts.some(({ mode }) => mode === 'protect')) return undefined;
    // The API server counts generations from 1, so the controller cannot take this version for that of a real copy.
    return { metadata: { ...metadata, uid: known.copyUid, generation: 0 }, spec };
  }

  /** Returns the spec that a cluster policy's copy in a namespace should have, with only its modes. */
  modesOf(clusterPolicy: string, namespace: string): WorkloadPolicySpec | undefined {
    const copies = this.#policies.get(clusterPolicy)?.modesOfCopies;
    return copies?.get(namespace) ?? copies?.get(WITHOUT_EXCEPTIONS);
  }

  /** If a cluster policy has become invalid, its last valid version stays, as it does in the controller's copies. */
  *#read({ apiVersion, kind, metadata, spec }: KubeObject): Steps<KnownClusterPolicy | undefined> {
    const { name, uid, generation } = metadata;
    const stored = storedExceptionsOf(metadata);
    const version = JSON.stringify([uid, generation, stored]);
    const previous = this.#policies.get(name);
    if (previous?.version === version) return previous;
    const kept = withStoredExceptions({}, stored);
    const parsed = yield* parseClusterInSteps({ apiVersion, kind, metadata: { name, ...kept }, spec });
    if (!parsed.ok) return previous;
    const modesOfCopies = yield* listModesOfCopies(parsed.value);
    return { policy: parsed.value, version, copyUid: randomUUID(), modesOfCopies };
  }

  #watch<Value>(
    resource: Resource,
    store: ObjectStore<Value>,
    onChange: (change: StoreChange<Value>) => void,
  ): Promise<void> {
    const { client, log, failures, timings = {} } = this.#parts;
    const failed = Promise.withResolvers<undefined>();
    let hasFailed = false;
    const reflector = createReflector({
      client,
      resource,
      store,
      timings,
      onChange,
      beforeStore: async (object) => {
        if (resource === CLUSTER_WORKLOAD_POLICIES)
          this.#readAhead.set(object, await runInSlices(this.#read(object)));
      },
      onListed: () => void (hasFailed = false),
      onError(err) {
        failed.resolve(undefined);
        failures('policy_watch');
        if (!hasFailed) log.warn({ err }, `failed to watch ${resource.plural}; will retry`);
        hasFailed = true;
      },
    });
    this.#reflectors.push(reflector);
    reflector.start();
    return Promise.race([reflector.synced, failed.promise]);
  }
}

function needsLabels({ spec }: ClusterWorkloadPolicy): boolean {
  return requirementsOf(spec.namespaceSelector).some(({ key }) => key !== NAMESPACE_NAME_LABEL);
}
