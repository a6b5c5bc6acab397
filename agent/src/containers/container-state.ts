import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { ContainerState } from '../base/bound-container.ts';
import type { RuleReference } from '../policies/policy-table.ts';

export interface SelectedPolicy {
  readonly role: PolicyRole;
  readonly policy: PolicyKey;
}

/** A policy that the kernel enforces on a container. */
export interface Rule extends SelectedPolicy {
  readonly use: RuleReference;
}

/** A policy that applies to a container, and whether it is loaded. */
export type Choice =
  | (Rule & { readonly mode: PolicyMode })
  | (SelectedPolicy & { readonly problem: 'unknown' | 'invalid' | 'failed'; readonly message: string });

export interface Binding {
  readonly state: ContainerState;
  /** In the order of the container's slots. A waiting container has those that are loaded. */
  readonly rules: readonly Rule[];
  /** Policies that apply, and that the kernel does not enforce. */
  readonly unenforced: readonly SelectedPolicy[];
}

export type ContainerEvent =
  /** It needs no binding, or must not have one. */
  | { readonly kind: 'ignored' }
  | { readonly kind: 'refused' }
  /** It runs on a separate kernel. */
  | { readonly kind: 'sandboxed'; readonly choices: readonly Choice[] }
  | {
      readonly kind: 'chosen';
      readonly choices: readonly Choice[];
      /** Whether it is learned if no policy applies. */
      readonly isLearnable: boolean;
      /** Whether the previous agent had refused it. */
      readonly wasRefused: boolean;
    };

export const UNBOUND: Binding = { state: 'unbound', rules: [], unenforced: [] };

/** The next binding of a container. An allow-list or a refusal stays in force until its successor is loaded. */
export function transition(held: Binding, event: ContainerEvent): Binding {
  if (event.kind === 'ignored') return UNBOUND;
  if (event.kind === 'refused') {
    const isSandboxed = held.state === 'notEnforceable' && held.rules.length === 0;
    if (held.state === 'enforced' || held.state === 'refused' || isSandboxed) return held;
    return { state: 'refused', rules: [], unenforced: [...held.rules, ...held.unenforced] };
  }
  const { choices } = event;
  if (choices.length === 0)
    return event.kind === 'chosen' && event.isLearnable ? { ...UNBOUND, state: 'learning' } : UNBOUND;
  if (event.kind === 'sandboxed') return { state: 'notEnforceable', rules: [], unenforced: choices };
  const rules = choices.flatMap((choice) => ruleFor(choice, choices, held) ?? []);
  const unenforced = choices.filter((choice) => ruleFor(choice, choices, held) === undefined);
  if (unenforced.length === 0) return { state: 'enforced', rules, unenforced };
  const isRefused = held.state === 'refused' || (event.wasRefused && held.rules.length === 0);
  return isRefused
    ? { state: 'refused', rules: [], unenforced: choices }
    : { state: 'waiting', rules, unenforced };
}

function ruleFor(choice: Choice, choices: readonly Choice[], { rules }: Binding): Rule | undefined {
  const same = rules.find(({ policy }) => policy === choice.policy);
  // An inherited rule has its own id, and keeping that keeps the slot and its counters.
  if ('use' in choice) return same?.use.stale === false ? { ...choice, use: same.use } : choice;
  if (same !== undefined) return { ...same, role: choice.role };
  const predecessor = rules.find(({ role }) => isSameLevel(role, choice.role));
  return choices.some(({ policy }) => policy === predecessor?.policy) ? undefined : predecessor;
}

/** Whether the policy is the container's own: the one that its pod names, or else the default. */
export function isOwn(role: PolicyRole): role is 'named' | 'default' {
  return role === 'named' || role === 'default';
}

/** A container has at most one policy of each level: its own, its namespace's and the cluster's. */
export function isSameLevel(one: PolicyRole, other: PolicyRole): boolean {
  return one === other || (isOwn(one) && isOwn(other));
}
