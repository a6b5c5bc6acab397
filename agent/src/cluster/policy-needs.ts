// Decides which policies this node needs. A policy is needed if one of these holds for a pod on the node:
// - The pod's label names the policy.
// - The pod names no policy, and the policy was made for the pod's workload.
// - The policy applies to the pod's namespace without a label, as a cluster policy does.
//
// A policy stays needed for 15 minutes after its last pod was seen.

import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyUser } from '../node/policy-source.ts';
import type { ListedPolicy } from './listed-policy.ts';

/**
 * How long the node keeps a policy after it last saw a pod that needs the policy. The time is longer than the kubelet's
 * longest restart backoff plus the interval at which `expire` is called. So the policies of a crashing container are
 * still loaded when it restarts.
 */
const KEEP_MS = 900_000;

type Select = (namespace: string) => readonly ListedPolicy[];

export class PolicyNeeds {
  /** Whether all running pods of the node have been passed to `add`. Until then, the node may need any policy. */
  arePodsKnown = false;

  readonly #select: Select;
  readonly #now: () => number;
  /** Caches, for each namespace, the policies that apply to its pods although no pod label names them. */
  readonly #selections = new Map<string, readonly ListedPolicy[]>();

  /** The namespaces that have pods on this node, each with the time at which a pod was last seen. */
  readonly #namespaces = new Map<string, number>();
  /** The policies that pods name, by `namespace/name`, each with the time at which such a pod was last seen. */
  readonly #policies = new Map<string, number>();
  /**
   * The workloads whose pods name no policy, by `namespace/name`, each with the time at which such a pod was last seen.
   */
  readonly #unboundWorkloads = new Map<string, number>();

  /** @param select returns the policies that apply to a namespace's pods although no pod label names them */
  constructor(select: Select, now = () => performance.now()) {
    this.#select = select;
    this.#now = now;
  }

  add(user: PolicyUser): void {
    const { namespace, workload } = user;
    const nowMs = this.#now();
    this.#namespaces.set(namespace, nowMs);
    const named = namedKey(user);
    if (named !== undefined) this.#policies.set(named, nowMs);
    else if (workload !== undefined) this.#unboundWorkloads.set(`${namespace}/${workload.name}`, nowMs);
  }

  has(key: string, row: ListedPolicy): boolean {
    const { namespace, workload, roles } = row;
    if (this.#policies.has(key) || this.hasUnboundWorkload(namespace, workload)) return true;
    return roles.length > 0 && this.neededIn(namespace).includes(row);
  }

  /**
   * Returns the policies that apply to a namespace's pods although no pod label names them, such as a cluster policy.
   * Unlike `neededIn`, it also returns them if this node has no pod in the namespace.
   */
  selectionOf(namespace: string): readonly ListedPolicy[] {
    return this.#selections.getOrInsertComputed(namespace, () => this.#select(namespace));
  }

  /**
   * Returns the policies that apply to a namespace's pods although no pod label names them, such as a cluster policy.
   * Returns an empty list unless this node has a pod in the namespace, or had one recently.
   */
  neededIn(namespace: string): readonly ListedPolicy[] {
    return this.#namespaces.has(namespace) ? this.selectionOf(namespace) : [];
  }

  /**
   * Drops the cached result of `selectionOf` for a namespace. Call it when a policy that applies there without a pod
   * label, such as a cluster policy, may have been added, changed or removed.
   */
  invalidate(namespace: string): void {
    this.#selections.delete(namespace);
  }

  /** Returns the namespaces in which this node has a pod, or had one recently. */
  namespaces(): string[] {
    return [...this.#namespaces.keys()];
  }

  hasNamespace(namespace: string): boolean {
    return this.#namespaces.has(namespace);
  }

  hasUnboundWorkload(namespace: string, name: string | undefined): boolean {
    return name !== undefined && this.#unboundWorkloads.has(`${namespace}/${name}`);
  }

  get unboundWorkloads(): number {
    return this.#unboundWorkloads.size;
  }

  /** Forgets the namespaces, policies and workloads that no pod has needed for 15 minutes, and returns those namespaces. */
  expire(): string[] {
    const namespaces = this.namespaces();
    this.#selections.clear();
    const limitMs = this.#now() - KEEP_MS;
    for (const addedAtMs of this.#all())
      for (const [key, atMs] of addedAtMs) if (atMs < limitMs) addedAtMs.delete(key);
    return namespaces.filter((namespace) => !this.hasNamespace(namespace));
  }

  /**
   * Treats every known namespace, policy and workload as just needed, so that nothing expires for another 15 minutes.
   */
  renew(): void {
    const nowMs = this.#now();
    for (const addedAtMs of this.#all()) for (const key of addedAtMs.keys()) addedAtMs.set(key, nowMs);
  }

  #all(): readonly Map<string, number>[] {
    return [this.#namespaces, this.#policies, this.#unboundWorkloads];
  }
}

/** Returns the `namespace/name` of the policy that a pod names in its label, if it names one. */
export function namedKey({ namespace, labels }: PolicyUser): string | undefined {
  const name = labels.get(POLICY_LABEL);
  return name === undefined || name === '' ? undefined : `${namespace}/${name}`;
}
