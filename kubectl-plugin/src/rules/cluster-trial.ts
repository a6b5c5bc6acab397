// What a request of `protect cluster` means for a cluster policy. The decision is made once, before the preview.
import { isDeepStrictEqual } from 'node:util';
import { withTrialAdopted } from '@runtime-enforcer/api/policy/cluster-policy';
import type { ClusterWorkloadPolicySpec } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { joinSettings, type Settings, hasSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';

import { PluginError } from '../base/plugin-error.ts';
import { clusterPolicyOf, withSpec } from '../cluster/objects.ts';
import { editClusterExceptions } from './policy-exceptions.ts';

export type Trial = NonNullable<ClusterWorkloadPolicySpec['trial']>;

/** What `protect cluster` asks for. */
export interface ClusterRequest {
  /** Undefined: the policy keeps its mode. */
  readonly mode: PolicyMode | undefined;
  /** Rules that deny more. */
  readonly additions?: Settings | undefined;
}

export type ClusterChange =
  | { readonly kind: 'create' }
  /** The rules stay as they are. The mode may stay too. */
  | { readonly kind: 'change-mode' }
  /** The additions join the enforced rules, because these only report, or because the request gives a mode. */
  | { readonly kind: 'add-rules'; readonly additions: Settings }
  /** The additions begin a trial, or join the present one. */
  | { readonly kind: 'start-trial'; readonly additions: Settings }
  /** `untried` are additions that neither the policy nor its trial has. */
  | { readonly kind: 'adopt-trial'; readonly trial: Trial; readonly untried: Settings | undefined };

/** @param spec undefined if the policy does not exist */
export function classifyRequest(
  spec: ClusterWorkloadPolicySpec | undefined,
  { mode, additions = {} }: ClusterRequest,
): ClusterChange {
  if (spec === undefined) return { kind: 'create' };
  const { trial } = spec;
  if (mode === 'protect' && trial !== undefined) {
    const wasTried = hasSettings(joinSettings(spec.executables, trial.executables), additions);
    return { kind: 'adopt-trial', trial, untried: wasTried ? undefined : additions };
  }
  if (hasSettings(spec.executables, additions)) return { kind: 'change-mode' };
  if (mode === undefined && spec.mode === 'protect') return { kind: 'start-trial', additions };
  return { kind: 'add-rules', additions };
}

export function withEnforcedRules(object: KubeObject, additions: Settings | undefined): KubeObject {
  if (additions === undefined) return object;
  return withSpec(object, { executables: joinSettings(clusterPolicyOf(object).spec.executables, additions) });
}

export function withRulesOnTrial(object: KubeObject, additions: Settings): KubeObject {
  const { trial } = clusterPolicyOf(object).spec;
  return withSpec(object, {
    trial: { ...trial, executables: joinSettings(trial?.executables ?? {}, additions) },
  });
}

/**
 * Moves the trial that the preview has shown into the enforced rules. A policy that has adopted it stays as it is.
 * @throws PluginError if the policy has another trial by now, or has lost this one
 */
export function withAdoption(object: KubeObject, shown: Trial): KubeObject {
  const policy = clusterPolicyOf(object);
  const { executables } = withTrialAdopted({ ...policy, spec: { ...policy.spec, trial: shown } }).spec;
  if (policy.spec.trial === undefined && hasSettings(policy.spec.executables, executables)) return object;
  if (!isDeepStrictEqual(policy.spec.trial, shown)) {
    throw new PluginError(
      `the trial of ClusterWorkloadPolicy ${quote(policy.metadata.name)} was changed or removed after the preview, so it was not adopted`,
      'run the command again for a new preview',
    );
  }
  const adopted = withSpec(object, { executables, trial: undefined });
  if (shown.exceptions === undefined || shown.exceptions.length === 0) return adopted;
  // An exception with an end outlasts a sync only if it is temporary.
  const moved = shown.exceptions.map((each): PolicyException =>
    each.until === undefined ? each : { ...each, temporary: true },
  );
  return editClusterExceptions(adopted, 'enforced', (exceptions) => [...exceptions, ...moved]);
}

/** A trial only reports, so it never tries the mode of an exception. Adopted, that mode would apply to all rules. */
export function findUntriedModes(trial: Trial): readonly PolicyException[] {
  return (trial.exceptions ?? []).filter(({ mode }) => mode !== undefined);
}
