// The state machine of one container. `transition` computes the container's next state and policies, and writes
// nothing. If a policy fails to load or a binding fails, the container keeps the rules to which it holds a reference.

import { isOwnRole, type ContainerPolicy, type ContainerState } from '../base/bound-container.ts';
import type { RuleLookup, RuleReference } from '../policies/rule-reference.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot } from './slot-entry.ts';

const NO_FIRST_PROCESS =
  'the runtime did not report its first process, so the start of the container cannot be distinguished from a later exec; ' +
  'restart the container, or remove allowedInScripts, unlistedCommands and shells from its rules';
const NOT_EXAMINED =
  'its first process has ended or has left its mount namespace, so its root file system could not be examined; ' +
  'if the container is still running, restart it';
const NO_OVERLAY =
  'its root file system is not an overlay, so its files cannot be compared with the image; ' +
  'use the snapshotter overlayfs in containerd or the storage driver overlay in CRI-O, ' +
  'or remove drift, imageFiles and libraries from its rules';

/** A policy that applies to a container, with a reference to the rules that the policy has for that container. */
export interface BoundPolicy extends Pick<ContainerPolicy, 'role' | 'key'> {
  /** The policy's rules for the container. It is absent if the kernel does not enforce the policy on the container. */
  readonly rule?: RuleReference;
}

/**
 * A policy that should apply to a container. If `kind` is `enforced`, the value includes the policy's rules for that
 * container. Otherwise `message` says why the rules are not available.
 */
export type ChosenPolicy = BoundPolicy &
  (
    | Extract<RuleLookup, { kind: 'enforced' }>
    | { readonly kind: 'unknown' | 'invalid' | 'failed' | 'unavailable'; readonly message: string }
  );

/** The state of a container, and the policies that it is bound to. */
export interface ContainerBinding {
  readonly state: ContainerState;
  /**
   * The container's policies. The order is its own policy, its namespace's, the cluster policy and the trial, except
   * after a failed binding, when the policies that the container had before come first.
   */
  readonly policies: readonly BoundPolicy[];
  readonly problem?: string;
  readonly isPending?: true;
}

/** The state and the policies of a container, together with the entries that the BPF maps hold for it. */
type CurrentBinding = ContainerBinding & { readonly slot?: Slot | undefined };

/** The agent has found the map entries that the previous agent wrote for the container, and takes them over. */
interface InheritedEvent {
  readonly kind: 'inherited';
  readonly slot: Slot;
  readonly policies: readonly BoundPolicy[];
}

/** The agent has found the container's cgroup, and has determined which policies apply to the container. */
interface ChosenEvent {
  readonly kind: 'chosen';
  readonly policies: readonly ChosenPolicy[];
  /** Whether the container is to be learned if no policy applies to it. */
  readonly isLearnable: boolean;
  /** Whether the previous agent refused the container. */
  readonly wasRefused: boolean;
}

/** The agent could not find the container's cgroup or process, or could not write its map entries. */
interface FailedEvent {
  readonly kind: 'failed';
  /** The policies that should apply to the container. It is absent if they are not known. */
  readonly policies?: readonly ChosenPolicy[];
  readonly problem: string;
}

export type ContainerEvent =
  | { readonly kind: 'ignored' | 'refused' }
  | InheritedEvent
  /** The container runs on a separate kernel, as with gVisor or Kata. */
  | { readonly kind: 'sandboxed'; readonly policies: readonly ChosenPolicy[]; readonly problem: string }
  | ChosenEvent
  /**
   * The agent has written the container to the BPF maps, and `slot` is what it wrote. The container becomes
   * `notEnforceable` if `slot` lacks something that a policy needs, such as the ID of the container's first process.
   */
  | { readonly kind: 'written'; readonly slot: Slot | undefined }
  | FailedEvent;

export const UNBOUND: ContainerBinding = { state: 'unbound', policies: [] };

/**
 * Returns the state and the policies that a container has after an event. The event `refused` means that the agent has
 * rejected the container's start. If that event changes nothing, the function returns the same object `current`, so
 * that the caller can skip the write.
 */
export function transition(current: CurrentBinding, event: ContainerEvent): ContainerBinding {
  switch (event.kind) {
    case 'ignored':
      return UNBOUND;
    case 'refused':
      if (current.state === 'enforced' || current.state === 'refused' || isSandboxed(current)) return current;
      return { state: 'refused', policies: current.policies.map(withoutRule) };
    case 'inherited':
      return afterInheriting(event);
    case 'sandboxed':
      if (event.policies.length === 0) return UNBOUND;
      return { state: 'notEnforceable', policies: event.policies.map(withoutRule), problem: event.problem };
    case 'chosen':
      return afterChoosing(current, event);
    case 'written':
      return afterWriting(current, event.slot);
    case 'failed':
      return afterFailure(current, event);
  }
}

function afterInheriting({ policies, slot }: InheritedEvent): ContainerBinding {
  if (slot.policyId === REFUSED_POLICY_ID) return { state: 'refused', policies: [] };
  if (slot.policyId === 0) return { state: 'learning', policies };
  const hasAllRules = policies.filter(hasRule).length === slotsOf(slot).length;
  return { state: hasAllRules ? 'enforced' : 'waiting', policies };
}

function afterChoosing(current: CurrentBinding, event: ChosenEvent): ContainerBinding {
  if (event.policies.length === 0) return event.isLearnable ? { state: 'learning', policies: [] } : UNBOUND;
  const binding = bindTo(current, event);
  const mayLoadLater = event.policies.some(({ kind }) => kind === 'failed' || kind === 'unavailable');
  return mayLoadLater ? { ...binding, isPending: true } : binding;
}

function bindTo(current: CurrentBinding, { policies: chosen, wasRefused }: ChosenEvent): ContainerBinding {
  const inForce = current.policies.filter(hasRule);
  const policies = chosen.map((policy) => policyToBind(policy, chosen, inForce));
  const hasAllRules = policies.every(hasRule);

  // A refused container stays refused until all its policies are loaded, and those in protect mode can be enforced.
  const isRefused = current.state === 'refused' || (wasRefused && inForce.length === 0);
  const isObstructed = chosen.some(
    (each) => isProtecting(each) && findObstacle(each.rule, current.slot) !== undefined,
  );
  if (isRefused && (!hasAllRules || isObstructed))
    return { state: 'refused', policies: chosen.map(withoutRule) };

  for (const policy of chosen) {
    if (policy.kind === 'unavailable')
      return { state: 'notEnforceable', policies, problem: `policy ${policy.key}: ${policy.message}` };
  }
  return { state: hasAllRules ? 'enforced' : 'waiting', policies };
}

/**
 * Returns the policy to which the container should be bound, which is usually `policy`. If `policy` is not loaded into
 * the kernel, it returns the earlier version or the predecessor from `inForce`, if there is one, so that the container
 * stays restricted.
 */
function policyToBind(
  policy: ChosenPolicy,
  allChosen: readonly ChosenPolicy[],
  inForce: readonly BoundPolicy[],
): BoundPolicy {
  const same = inForce.find(({ key }) => key === policy.key);
  // The container may already be bound to this policy. Keep that binding if the new rules are not loaded, so that the
  // container stays restricted. Also keep it if the rules are unchanged: binding again could replace the container's
  // map entry, and that entry holds its counts of violations.
  if (same !== undefined && (policy.rule === undefined || isSameRule(same.rule, policy.rule)))
    return { ...same, role: policy.role };
  if (policy.rule !== undefined) return policy;

  // The new policy is not loaded yet, so keep the policy that it replaces, such as an older `binding.allPods` policy.
  // If the old policy is in `allChosen`, it stays in force anyway and need not be kept here.
  const predecessor = inForce.find((each) => isSameLevel(each, policy));
  if (predecessor === undefined || allChosen.some(({ key }) => key === predecessor.key)) return policy;
  return predecessor;
}

function afterWriting(current: ContainerBinding, slot: Slot | undefined): ContainerBinding {
  if (current.state !== 'enforced') return current;
  for (const { rule } of current.policies) {
    const problem = findObstacle(rule, slot);
    if (problem !== undefined) return { ...current, state: 'notEnforceable', problem };
  }
  return current;
}

/**
 * Returns a container's state after an attempt to bind it has failed. The policies that the kernel already enforces
 * stay in force. The other policies that should apply are listed without rules, which marks them as not enforced.
 */
function afterFailure(current: ContainerBinding, event: FailedEvent): ContainerBinding {
  const wanted = event.policies ?? current.policies;
  const kept = current.policies.filter(
    (policy) => hasRule(policy) || wanted.some(({ key }) => key === policy.key),
  );
  const missing = wanted.filter((policy) => !kept.some(({ key }) => key === policy.key));
  const policies = [...kept, ...missing.map(withoutRule)];
  const needsNoPolicy = event.policies !== undefined && policies.length === 0;
  if (current.state === 'refused' || needsNoPolicy)
    return { state: current.state, policies, isPending: true };
  return { state: 'notEnforceable', policies, problem: event.problem, isPending: true };
}

/**
 * Whether the rules that the kernel enforces on a container are the `wanted` ones. They must not be outdated (`stale`),
 * and they must have been looked up with the same `subjectKey`. That key can change when the agent corrects the
 * container's image, because other exceptions then apply.
 */
function isSameRule(inForce: RuleReference | undefined, wanted: RuleReference): boolean {
  return inForce?.stale === false && inForce.subjectKey === wanted.subjectKey;
}

/**
 * Returns why the kernel cannot enforce a policy's rules on a container, or undefined if it can. Rules about callers
 * need the ID of the container's first process. Rules such as `drift: Deny` need the container's root to be an overlay
 * file system.
 */
export function findObstacle(rule: RuleReference | undefined, slot: Slot | undefined): string | undefined {
  if (rule?.hasConditions === true && slot?.initPid === 0) return NO_FIRST_PROCESS;
  if (rule?.checksImage !== true || slot?.rootDevice !== 0) return undefined;
  // The serial number is read after the device, and is 0 if the process was gone by then.
  return slot.namespaceSerial === 0 ? NOT_EXAMINED : NO_OVERLAY;
}

/**
 * Whether the policy is loaded and in protect mode. The result is true even if the pod has the label that asks for
 * monitor mode. That label is honoured only for a limited time, so the kernel must be able to deny the execs
 * afterwards.
 */
export function isProtecting(policy: ChosenPolicy): boolean {
  return policy.kind === 'enforced' && policy.mode === 'protect';
}

export function isSandboxed({ state, policies, isPending }: ContainerBinding): boolean {
  return state === 'notEnforceable' && isPending !== true && !policies.some(hasRule);
}

/**
 * Whether two policies would replace each other on a container. At most one policy of each of these levels is enforced
 * on a container:
 * - its own policy, which the pod's label names or the namespace provides for pods without a label
 * - the policy for all pods of its namespace
 * - the cluster policy
 * - the cluster policy's trial
 */
export function isSameLevel(one: Pick<BoundPolicy, 'role'>, other: Pick<BoundPolicy, 'role'>): boolean {
  return one.role === other.role || (isOwnRole(one.role) && isOwnRole(other.role));
}

function hasRule({ rule }: BoundPolicy): boolean {
  return rule !== undefined;
}

function withoutRule({ role, key }: BoundPolicy): BoundPolicy {
  return { role, key };
}
