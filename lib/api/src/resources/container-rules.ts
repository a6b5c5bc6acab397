import { dnsLabel } from '../schema/kubernetes-name.ts';
import { flag, mapOf, mapped, object, oneOf, type Check } from '../schema/validators.ts';
import { MAX_CONTAINERS } from './limits.ts';
import {
  joinSettings,
  SETTING_CHECKS,
  SWITCHES,
  type Settings,
  withoutServerDefault,
} from './rule-settings.ts';

/** A policy's mode. `monitor` only reports the execs that are not allowed, and `protect` also denies them. */
export type PolicyMode = (typeof POLICY_MODES)[number];

export const POLICY_MODES = ['monitor', 'protect'] as const;

/** What a container may start. */
export interface ContainerRules {
  /** Overrides the mode of the policy. */
  readonly mode?: PolicyMode;
  /** If true, these rules add to `defaultRules` instead of replacing them. `rulesOf` returns the merged result. */
  readonly extendsDefault?: boolean;
  readonly executables: ExecutableRules;
}

/** A container's `executables` (see rule-settings.ts), with `allowed` and `otherMountNamespaces` always filled in. */
export type ExecutableRules = Settings & Required<Pick<Settings, 'allowed' | 'otherMountNamespaces'>>;

/** The rules for each container name. Init, sidecar, main and ephemeral containers are all treated alike. */
export type RulesByContainer = ReadonlyMap<string, ContainerRules>;

/**
 * Returns a container's rules with some fields of `executables` replaced. Without `rules`, the allow-list starts empty.
 */
export function withExecutables(
  rules: Partial<ContainerRules> | undefined,
  changes: Settings,
): ContainerRules {
  const empty = { allowed: [], otherMountNamespaces: SWITCHES.otherMountNamespaces.off };
  return { ...rules, executables: { ...empty, ...rules?.executables, ...changes } };
}

/**
 * Merges a container's own rules into `defaults`. Lists are joined. The container's mode and on/off settings win where
 * it sets them.
 */
export function extendRules(
  defaults: ContainerRules | undefined,
  entry: { readonly mode?: PolicyMode; readonly executables: Settings },
): ContainerRules {
  const added = withoutServerDefault(entry.executables);
  const base = entry.mode === undefined ? defaults : { ...defaults, mode: entry.mode };
  return withExecutables(base, joinSettings(defaults?.executables ?? {}, added));
}

export const executables: Check<Settings> = object({}, SETTING_CHECKS);

const RULE_FIELDS = { mode: oneOf(POLICY_MODES), executables };

function withDefaults({
  executables: given = {},
  ...rules
}: Omit<ContainerRules, 'executables'> & { readonly executables?: Settings }): ContainerRules {
  return withExecutables(rules, given);
}

export const containerRules: Check<ContainerRules> = mapped(object({}, RULE_FIELDS), withDefaults);

export const rulesByContainer: Check<RulesByContainer> = mapOf(
  dnsLabel,
  mapped(object({}, { ...RULE_FIELDS, extendsDefault: flag }), withDefaults),
  { max: MAX_CONTAINERS },
);
