import { dnsLabel } from '../schema/kubernetes-name.ts';
import { mapOf, mapped, object, oneOf, type Check } from '../schema/validators.ts';
import { MAX_CONTAINERS } from './limits.ts';
import { SETTING_CHECKS, SWITCHES, type Settings } from './rule-settings.ts';

/** `monitor` reports what is not on the allow-list; `protect` also denies it with EPERM. */
export type PolicyMode = (typeof POLICY_MODES)[number];

export const POLICY_MODES = ['monitor', 'protect'] as const;

/** What a container may start. */
export interface ContainerRules {
  /** Overrides the mode of the policy. */
  readonly mode?: PolicyMode;
  readonly executables: ExecutableRules;
}

/** The settings of rule-settings.ts, of which two always have a value. */
export type ExecutableRules = Settings & Required<Pick<Settings, 'allowed' | 'otherMountNamespaces'>>;

/** By container name: init, sidecar, main and ephemeral containers alike. */
export type RulesByContainer = ReadonlyMap<string, ContainerRules>;

/** Changes some fields of a container's rules. Without `rules`, starts from an empty allow-list. */
export function withExecutables(
  rules: Partial<ContainerRules> | undefined,
  changes: Settings,
): ContainerRules {
  const empty = { allowed: [], otherMountNamespaces: SWITCHES.otherMountNamespaces.off };
  return { ...rules, executables: { ...empty, ...rules?.executables, ...changes } };
}

export const executables: Check<Settings> = object({}, SETTING_CHECKS);

export const containerRules: Check<ContainerRules> = mapped(
  object({}, { mode: oneOf(POLICY_MODES), executables }),
  ({ executables: given = {}, ...rules }) => withExecutables(rules, given),
);

export const rulesByContainer: Check<RulesByContainer> = mapOf(dnsLabel, containerRules, {
  max: MAX_CONTAINERS,
});
