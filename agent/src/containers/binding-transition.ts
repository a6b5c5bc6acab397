import { isOwnRole, type ContainerPolicy, type ContainerState } from '../base/bound-container.ts';
import type { PolicyAnswer, RuleReference } from '../policies/policy-table.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot } from './slot-entry.ts';

const NO_FIRST_PROCESS =
  'the runtime did not report its first process, so the start of the container cannot be distinguished from a later exec; ' +
  'restart the container, or remove allowedInScripts, unlistedCommands and shells from its rules';
const NO_OVERLAY =
  'its root file system is not an overlay snapshot, so its files cannot be compared with the image; ' +
  'use the overlayfs snapshotter, or remove drift, imageFiles and libraries from its rules';

export interface HeldPolicy extends Pick<ContainerPolicy, 'role' | 'key'> {
  /** Absent if the kernel does not enforce the policy on the container. */
  readonly use?: RuleReference;
}

/** A policy that applies to a container, with its rule or the reason why it has none. */
export type Choice = HeldPolicy &
  (
    | Extract<PolicyAnswer, { kind: 'enforced' }>
    | { readonly kind: 'unknown' | 'invalid' | 'failed' | 'unavailable'; readonly message: string }
  );

export interface ContainerBinding {
  readonly state: ContainerState;
  /** Its own, its namespace's, the cluster's. */
  readonly policies: readonly HeldPolicy[];
  readonly problem?: string;
  readonly isPending?: true;
}

export type ContainerEvent =
  | { readonly kind: 'ignored' | 'refused' }
  | { readonly kind: 'inherited'; readonly slot: Slot; readonly policies: readonly HeldPolicy[] }
  /** It runs on a separate kernel. */
  | { readonly kind: 'sandboxed'; readonly choices: readonly Choice[]; readonly problem: string }
  /** `wasRefused`: by the previous agent. `isLearnable`: it is learned if no policy applies. */
  | {
      readonly kind: 'chosen';
      readonly choices: readonly Choice[];
      readonly isLearnable: boolean;
      readonly wasRefused: boolean;
    }
  /** Only its slot shows whether the kernel can apply the rules. */
  | { readonly kind: 'written'; readonly slot: Slot | undefined }
  /** It could not be located or written. Without `choices`, its policies are not known. */
  | { readonly kind: 'failed'; readonly choices?: readonly Choice[]; readonly problem: string };

export const UNBOUND: ContainerBinding = { state: 'unbound', policies: [] };

/** The next binding of a container. An allow-list or a refusal stays in force until its successor is written. */
export function transition(
  held: ContainerBinding & { readonly slot?: Slot | undefined },
  event: ContainerEvent,
): ContainerBinding {
  switch (event.kind) {
    case 'ignored':
      return UNBOUND;
    case 'refused':
      if (held.state === 'enforced' || held.state === 'refused' || isSandboxed(held)) return held;
      return { state: 'refused', policies: held.policies.map(withoutRule) };
    case 'inherited': {
      const { policies, slot } = event;
      if (slot.policyId === REFUSED_POLICY_ID) return { state: 'refused', policies: [] };
      const isComplete = policies.filter(({ use }) => use).length === slotsOf(slot).length;
      return { state: slot.policyId === 0 ? 'learning' : isComplete ? 'enforced' : 'waiting', policies };
    }
    case 'sandboxed':
      if (event.choices.length === 0) return UNBOUND;
      return { state: 'notEnforceable', policies: event.choices.map(withoutRule), problem: event.problem };
    case 'chosen':
      return choose(held, event);
    case 'written': {
      const [problem] = held.policies.flatMap(({ use }) => findObstacle(use, event.slot) ?? []);
      return held.state === 'enforced' && problem !== undefined
        ? { ...held, state: 'notEnforceable', problem }
        : held;
    }
    case 'failed': {
      const wanted = event.choices ?? held.policies;
      const kept = held.policies.filter(
        ({ key, use }) => use !== undefined || wanted.some((each) => each.key === key),
      );
      const missing = wanted.filter(({ key }) => !kept.some((each) => each.key === key));
      const policies = [...kept, ...missing.map(withoutRule)];
      if (held.state === 'refused' || (event.choices !== undefined && policies.length === 0))
        return { state: held.state, policies, isPending: true };
      return { state: 'notEnforceable', policies, problem: event.problem, isPending: true };
    }
  }
}

function choose(
  held: Parameters<typeof transition>[0],
  event: ContainerEvent & { kind: 'chosen' },
): ContainerBinding {
  const { choices } = event;
  if (choices.length === 0) return event.isLearnable ? { ...UNBOUND, state: 'learning' } : UNBOUND;
  const rules = held.policies.filter(({ use }) => use !== undefined);
  const policies = choices.map((choice): HeldPolicy => {
    const same = rules.find(({ key }) => key === choice.key);
    // An inherited rule has its own ID, and keeping that keeps the slot and its counters.
    if (same !== undefined && (choice.use === undefined || isSameRule(same.use, choice.use)))
      return { ...same, role: choice.role };
    if (choice.use !== undefined) return choice;
    const predecessor = rules.find((rule) => isSameLevel(rule, choice));
    return predecessor === undefined || choices.some(({ key }) => key === predecessor.key)
      ? choice
      : predecessor;
  });
  const isPending = choices.some(({ kind }) => kind === 'failed' || kind === 'unavailable');
  const pending = isPending && { isPending };
  const isComplete = policies.every(({ use }) => use !== undefined);
  const isObstructed = choices.some(
    (each) => isProtecting(each) && findObstacle(each.use, held.slot) !== undefined,
  );
  const isRefused = held.state === 'refused' || (event.wasRefused && rules.length === 0);
  if (isRefused && (!isComplete || isObstructed))
    return { state: 'refused', policies: choices.map(withoutRule), ...pending };
  for (const choice of choices) {
    if (choice.kind !== 'unavailable') continue;
    return {
      state: 'notEnforceable',
      policies,
      problem: `policy ${choice.key}: ${choice.message}`,
      ...pending,
    };
  }
  return { state: isComplete ? 'enforced' : 'waiting', policies, ...pending };
}

/** `stale` judges by the image that was known when the rule was taken, so it misses a later report of the image. */
function isSameRule(held: RuleReference | undefined, wanted: RuleReference): boolean {
  return held?.stale === false && held.exceptionRule === wanted.exceptionRule;
}

/** Why the kernel cannot apply a rule to the container in this slot, if it cannot. */
export function findObstacle(use: RuleReference | undefined, slot: Slot | undefined): string | undefined {
  if (use?.hasConditions === true && slot?.initPid === 0) return NO_FIRST_PROCESS;
  return use?.checksImage === true && slot?.rootDevice === 0 ? NO_OVERLAY : undefined;
}

/** The mode label of the pod does not count: nothing could protect it when the monitor window ends. */
export function isProtecting(choice: Choice): boolean {
  return choice.kind === 'enforced' && choice.mode === 'protect';
}

export function isSandboxed({ state, policies, isPending }: ContainerBinding): boolean {
  return state === 'notEnforceable' && isPending !== true && policies.every(({ use }) => use === undefined);
}

/** A container has at most one policy of each level: its own, its namespace's and the cluster's. */
export function isSameLevel(one: Pick<HeldPolicy, 'role'>, other: Pick<HeldPolicy, 'role'>): boolean {
  return one.role === other.role || (isOwnRole(one.role) && isOwnRole(other.role));
}

function withoutRule({ role, key }: HeldPolicy): HeldPolicy {
  return { role, key };
}
