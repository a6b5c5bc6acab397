// What the users have written at one moment. The managed policies are derived here, so an intent does not depend on how
// far the controller and the agents have come.

import { toPolicyCopy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { AFTER_ALL_ENDS } from '@runtime-enforcer/api/policy/effective-rules';
import { CLUSTER_POLICY_LABEL, TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { clusterPolicyOf, POLICIES, policyOf } from '../../../kubectl-plugin/src/cluster/objects.ts';
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import { type DeploymentObject, DEPLOYMENTS } from '../../harness/memory-cluster/workload-objects.ts';
import { APPLICATIONS, CLUSTER_POLICY } from './applications.ts';
import { decideRights, type Right, type Subject } from './rights.ts';

const NAMESPACES = [...new Set(APPLICATIONS.map(({ namespace }) => namespace))];

/** Parsing is slow, and few different policies occur. */
const parsedPolicies = new Map<string, WorkloadPolicy>();
const derivedPolicies = new Map<string, readonly WorkloadPolicy[]>();

export class Intent {
  readonly policies: readonly WorkloadPolicy[];
  readonly #templates: readonly Subject[];

  /** @param clusterPolicy the stored one by default */
  constructor(cluster: MemoryCluster, clusterPolicy = cluster.clusterPolicy(CLUSTER_POLICY)) {
    const own = listPolicies(cluster).filter(
      ({ metadata }) => metadata.labels?.[CLUSTER_POLICY_LABEL] === undefined,
    );
    const managed =
      clusterPolicy === undefined ? [] : parseOnce(clusterPolicy, derivedPolicies, deriveManaged);
    this.policies = [...own.map(parsePolicy), ...managed];
    this.#templates = APPLICATIONS.map((application) => {
      const deployment = cluster.api.get(objectPath({ resource: DEPLOYMENTS, ...application }));
      return {
        application,
        labels: (deployment as DeploymentObject | undefined)?.spec.template.metadata.labels,
      };
    });
  }

  /** Of the pod templates. */
  rights(nowMs = Date.now()): readonly Right[] {
    return this.#templates.flatMap((template) => decideRights(template, this.policies, nowMs));
  }

  /** When every opening and exception with an end has ended. */
  lastingRights(): readonly Right[] {
    return this.rights(AFTER_ALL_ENDS);
  }
}

/** The stored policies of all namespaces, the managed ones included. */
export function listPolicies({ api }: MemoryCluster): readonly KubeObject[] {
  return api.list(collectionPath(POLICIES));
}

/** Without its status. */
export function parsePolicy(object: KubeObject): WorkloadPolicy {
  return parseOnce(object, parsedPolicies, policyOf);
}

function deriveManaged(object: KubeObject): readonly WorkloadPolicy[] {
  const policy = clusterPolicyOf(object);
  const copies = NAMESPACES.flatMap((each) => [toPolicyCopy(policy, each), toTrialPolicy(policy, each)]);
  return copies.filter((copy) => copy !== undefined);
}

function parseOnce<T>(
  { apiVersion, kind, metadata, spec }: KubeObject,
  cache: Map<string, T>,
  parse: (essentials: KubeObject) => T,
): T {
  const { name, namespace, labels } = metadata;
  const annotations = { [TEMPORARY_EXCEPTIONS_KEY]: metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY] };
  const key = JSON.stringify({ apiVersion, kind, metadata: { name, namespace, labels, annotations }, spec });
  const value = cache.get(key) ?? parse(JSON.parse(key) as KubeObject);
  cache.set(key, value);
  return value;
}
