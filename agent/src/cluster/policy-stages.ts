// Tracks how far the agent has got with fetching each policy. A policy is in exactly one stage, and apart from
// `restore` at the agent's start, only `transition` changes the stage. A policy returns to `idle` from any stage when
// it is deleted or no longer needed.
//
// A "row" is the short form of a policy that the watch of all policies delivers (see `listed-policy.ts`).

import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { isSameVersion, type ListedPolicy } from './listed-policy.ts';

export type PolicyStage =
  /** The agent holds no copy of the policy, and knows at most the few columns that the watch delivers. */
  | { readonly name: 'idle' }
  /** The node needs the policy, but fetching it from the API server has failed or is taking too long. */
  | { readonly name: 'failed'; readonly mode: PolicyMode; readonly problem: string }
  /**
   * The agent has fetched the policy from the API server. That copy is up to date as long as the agent's watch of all
   * policies shows the same version.
   */
  | { readonly name: 'fetched'; readonly policy: ListedPolicy }
  /**
   * The agent has fetched a version of the policy that its watch of all policies has not shown yet. The fetched copy
   * counts as up to date until the watch reports the policy's next change or lists all policies again.
   */
  | { readonly name: 'ahead'; readonly policy: ListedPolicy; readonly row: ListedPolicy | undefined }
  /**
   * The policy was fetched before a restore of etcd, and must be fetched again. After a restore, the same generation
   * can stand for another spec.
   */
  | { readonly name: 'stale'; readonly policy: ListedPolicy };

type StageName = PolicyStage['name'];
type OnTransition = (key: string, previous: PolicyStage, next: PolicyStage) => void;

export const IDLE: PolicyStage = { name: 'idle' };
export const WITHOUT_POLICY: readonly StageName[] = ['idle', 'failed'];
export const ANY_STAGE: readonly StageName[] = [...WITHOUT_POLICY, 'fetched', 'ahead', 'stale'];

export function policyOf(stage: PolicyStage): ListedPolicy | undefined {
  return 'policy' in stage ? stage.policy : undefined;
}

/** Holds the stage of each policy, by `namespace/name`. */
export class PolicyStages {
  /** The stages of the policies that are not idle. Most policies of a cluster are idle on any one node. */
  readonly #stages = new Map<string, PolicyStage>();
  readonly #onTransition: OnTransition;

  /** @param onTransition is called at each transition, also if a policy enters the stage that it was already in */
  constructor(onTransition: OnTransition) {
    this.#onTransition = onTransition;
  }

  /**
   * Puts a policy into the stage `fetched` without calling `onTransition`. It is used for the policies that the
   * previous agent saved on the node's disk.
   */
  restore(key: string, policy: ListedPolicy): void {
    this.#stages.set(key, { name: 'fetched', policy });
  }

  /** Moves a policy to the stage `next` if it is in one of the stages `from`. Returns whether it has done so. */
  transition(key: string, from: readonly StageName[], next: PolicyStage): boolean {
    const previous = this.of(key);
    if (!from.includes(previous.name)) return false;
    if (next.name === 'idle') this.#stages.delete(key);
    else this.#stages.set(key, next);
    this.#onTransition(key, previous, next);
    return true;
  }

  of(key: string): PolicyStage {
    return this.#stages.get(key) ?? IDLE;
  }

  /** Returns the whole policy if the agent has fetched it, whether or not that version is current. */
  policy(key: string): ListedPolicy | undefined {
    return policyOf(this.of(key));
  }

  hasPolicy(key: string): boolean {
    return this.policy(key) !== undefined;
  }

  /** Whether the agent has fetched the version of the policy that the watch shows, or a newer one. */
  isCurrent(key: string, row: ListedPolicy): boolean {
    const stage = this.of(key);
    if (stage.name === 'ahead' && stage.row === row) return true;
    return (stage.name === 'fetched' || stage.name === 'ahead') && isSameVersion(stage.policy, row);
  }

  /**
   * Returns a copy of the list of policies that are not idle, so that the caller can change stages while it iterates.
   */
  entries(): [key: string, stage: PolicyStage][] {
    return [...this.#stages];
  }
}
