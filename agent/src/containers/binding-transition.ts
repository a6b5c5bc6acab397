// The state machine of one container. `transition` returns the next binding for an event, and writes nothing. An
// allow-list or a refusal stays in force until its successor is in the kernel, so no failure leaves a container less
// restricted than it was.

import { isOwnRole, type ContainerPolicy, type ContainerState } from '../base/bound-container.ts';
import type { RuleLookup, RuleReference } from '../policies/rule-reference.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot } from './slot-entry.ts';

const NO_FIRST_PROCESS =
  'the runtime did not report its first process, so the start of the container cannot be distinguished from a later exec; ' +
  'restart the container, or remove allowedInScripts, unlistedCommands and shells from its rules';
const NO_OVERLAY =
  'its root file system is not an overlay snapshot, so its files cannot be compared with the image; ' +
  'use the overlayfs snapshotter, or remove drift, imageFiles and libraries from its rules';

/** A policy of a container, with the container's reference to its rule. */
export interface BoundPolicy extends Pick<ContainerPolicy, 'role' | 'key'> {
  /** Absent if the kernel does not enforce the policy on the container. */
  readonly rule?: RuleReference;
}

/** A policy that applies to a container, with its rule or the reason why it has none. */
export type ChosenPolicy = BoundPolicy &
  (
    | Extract<RuleLookup, { kind: 'enforced' }>
    | { readonly kind: 'unknown' | 'invalid' | 'failed' | 'unavailable'; readonly message: string }
  );

/** The state of a container, and the policies that it is bound to. */
export interface ContainerBinding {
  readonly state: ContainerState;
  /** In this order: its own policy, its namespace's, and the cluster's. */
  readonly policies: readonly BoundPolicy[];
  readonly problem?: string;
  readonly isPending?: true;
}

/** A binding, with the slot that the kernel holds for it. */
type CurrentBinding = ContainerBinding & { readonly slot?: Slot | undefined };

/** The container has claimed the slot that the previous agent gave it. */
interface InheritedEvent {
  readonly kind: 'inherited';
  readonly slot: Slot;
  readonly policies: readonly BoundPolicy[];
}

/** The container is located, and its policies are chosen. */
interface ChosenEvent {
  readonly kind: 'chosen';
  readonly policies: readonly ChosenPolicy[];
  /** It is learned if no policy applies. */
  readonly isLearnable: boolean;
  /** The previous agent refused it. */
  readonly wasRefused: boolean;
}

/** The container could not be located or written. */
interface FailedEvent {
  readonly kind: 'failed';
  /** Absent if its policies are not known. */
  readonly policies?: readonly ChosenPolicy[];
  readonly problem: string;
}

export type ContainerEvent =
  | { readonly kind: 'ignored' | 'refused' }
  | InheritedEvent
  /** It runs on a separate kernel. */
  | { readonly kind: 'sandboxed'; readonly policies: readonly ChosenPolicy[]; readonly problem: string }
  | ChosenEvent
  /** Its slot is written. The slot shows whether the kernel can apply the rules. */
  | { readonly kind: 'written'; readonly slot: Slot | undefined }
  | FailedEvent;

export const UNBOUND: ContainerBinding = { state: 'unbound', policies: [] };

/** Returns `current` itself if a refusal changes nothing. */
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

  // A refused container stays refused until all its policies can be enforced.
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

/** The chosen policy, or the policy in force that stays in its place. */
function policyToBind(
  policy: ChosenPolicy,
  allChosen: readonly ChosenPolicy[],
  inForce: readonly BoundPolicy[],
): BoundPolicy {
  const same = inForce.find(({ key }) => key === policy.key);
  // An inherited rule has its own ID. Keeping that ID keeps the slot and its counters.
  if (same !== undefined && (policy.rule === undefined || isSameRule(same.rule, policy.rule)))
    return { ...same, role: policy.role };
  if (policy.rule !== undefined) return policy;

  // The policy is not loaded. The previous policy of its level stays, unless it now applies at another level.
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

/** The rules in force stay, and the other chosen policies are listed without a rule. */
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

/** `stale` is not enough: it goes by the image that was known when the rule was acquired, which may have changed. */
function isSameRule(inForce: RuleReference | undefined, wanted: RuleReference): boolean {
  return inForce?.stale === false && inForce.subjectKey === wanted.subjectKey;
}

/** Why the kernel cannot apply a rule to the container in this slot, if it cannot. */
export function findObstacle(rule: RuleReference | undefined, slot: Slot | undefined): string | undefined {
  if (rule?.hasConditions === true && slot?.initPid === 0) return NO_FIRST_PROCESS;
  return rule?.checksImage === true && slot?.rootDevice === 0 ? NO_OVERLAY : undefined;
}

/** Ignores the pod's label for monitor mode, because the container must be protected when the monitor window ends. */
export function isProtecting(policy: ChosenPolicy): boolean {
  return policy.kind === 'enforced' && policy.mode === 'protect';
}

export function isSandboxed({ state, policies, isPending }: ContainerBinding): boolean {
  return state === 'notEnforceable' && isPending !== true && !policies.some(hasRule);
}

/** A container has at most one policy of each level: its own, its namespace's and the cluster's. */
export function isSameLevel(one: Pick<BoundPolicy, 'role'>, other: Pick<BoundPolicy, 'role'>): boolean {
  return one.role === other.role || (isOwnRole(one.role) && isOwnRole(other.role));
}

function hasRule({ rule }: BoundPolicy): boolean {
  return rule !== undefined;
}

function withoutRule({ role, key }: BoundPolicy): BoundPolicy {
  return { role, key };
}
