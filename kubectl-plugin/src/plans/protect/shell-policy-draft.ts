// Builds the policy of `protect WORKLOAD --deny-shells` and `generate workload --deny-shells`.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { proposalNameOf } from '@runtime-enforcer/api/policy/binding';
import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import {
  ALL_LIST_NAMES,
  isPattern,
  joinSettings,
  SETTINGS,
  type Settings,
  SWITCH_NAMES,
  SWITCHES,
} from '@runtime-enforcer/api/resources/rule-settings';
import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NEW_SETTINGS } from '../policies/init-files.ts';
import { RECORDING } from '../rules/recording.ts';

export interface ShellPolicyDraft {
  readonly workload: WorkloadReference;
  /** The name of the policy. The default is derived from the workload, such as `deploy-web`. */
  readonly name?: string | undefined;
  /** If it is empty, the object has no namespace. */
  readonly namespace: string;
  readonly mode: PolicyMode;
  readonly records: boolean;
  /** The rules that the policies of the namespace and of the cluster have for each container of the workload. */
  readonly widerRules: readonly Settings[];
}

/**
 * Returns a policy with the rules of `protect cluster --restrict`, and with every permission in `widerRules`. An exec
 * must pass all policies, so without those permissions the new policy would deny what the platform has allowed.
 * The result is not validated, and can exceed a policy's limits.
 */
export function createShellPolicy(draft: ShellPolicyDraft): KubeObject {
  const { workload, namespace, mode, records, widerRules } = draft;
  const plainName = proposalNameOf(workload);
  const name = draft.name ?? shortName(plainName);
  const base: Settings = { ...NEW_SETTINGS, shells: 'Deny', ...(records && RECORDING) };
  const executables = joinSettings(base, ...widerRules.map(toPermissions));
  // The plugin finds the policy of an unbound workload by its name, so a shortened name needs `binding.workload`.
  const isShortened = draft.name === undefined && name !== plainName;
  const binding = isShortened ? { binding: { workload: { kind: workload.kind, name: workload.name } } } : {};
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: namespace === '' ? { name } : { name, namespace },
    spec: { mode, ...binding, defaultRules: { executables } },
  };
}

/** Returns the part of a container's rules that allows something, apart from `shells: Allow`. */
function toPermissions(rules: Settings): Settings {
  const permissions: Record<string, unknown> = {};
  for (const name of ALL_LIST_NAMES) {
    if (SETTINGS[name].effect === 'permits' && rules[name]?.length) permissions[name] = rules[name];
  }
  for (const name of SWITCH_NAMES) {
    const { effect, on, off } = SWITCHES[name];
    const lenient = effect === 'permits' ? on : off;
    if (effect !== 'reports' && name !== 'shells' && rules[name] === lenient) permissions[name] = lenient;
  }
  // `allowedInScripts` allows a file, and also limits who may start it. The wider policy keeps enforcing that limit.
  const { allowedInScripts = [] } = rules;
  const paths = allowedInScripts.filter((entry): entry is ExecutablePath => !isPattern(entry));
  const patterns = allowedInScripts.filter((entry): entry is PathPattern => isPattern(entry));
  return joinSettings(
    permissions,
    paths.length > 0 ? { allowed: paths } : {},
    patterns.length > 0 ? { allowedPatterns: patterns } : {},
  );
}
