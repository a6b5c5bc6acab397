import { withTrialAdopted } from '@runtime-enforcer/api/policy/cluster-policy';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { joinSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { lastingExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { isDeepStrictEqual } from 'node:util';
import { clusterPolicyOf, withSpec } from '../cluster/objects.ts';
import { adding, editClusterExceptions } from './policy-exceptions.ts';

/** What `protect cluster` asks for. */
export interface ClusterRequest {
  /** Undefined: the policy keeps its mode. */
  readonly mode: PolicyMode | undefined;
  /** Rules that deny more. */
  readonly additions?: Settings | undefined;
}

export function hasSettings(settings: Settings, added: Settings = {}): boolean {
  return isDeepStrictEqual(joinSettings(settings, added), settings);
}

/** Whether the additions need a trial: the policy denies, it lacks them, and the user has not asked to deny them at once. */
export function needsTrial(object: KubeObject, { mode, additions }: ClusterRequest): boolean {
  const { spec } = clusterPolicyOf(object);
  return mode === undefined && spec.mode === 'protect' && !hasSettings(spec.executables, additions);
}

/** Applies the request in one write. Protect mode adopts a trial. */
export function withRequest(
  object: KubeObject,
  request: ClusterRequest,
  exceptions: readonly PolicyException[],
): KubeObject {
  const { mode, additions } = request;
  const policy = clusterPolicyOf(object);
  const { trial } = policy.spec;
  const part = needsTrial(object, request) ? 'trial' : 'enforced';
  const adopts = mode === 'protect' && trial !== undefined;
  const { spec } = adopts ? withTrialAdopted(policy) : policy;
  const lasting = lastingExceptions(spec.exceptions);
  const edited = withSpec(
    object,
    part === 'trial'
      ? { trial: { ...trial, executables: joinSettings(trial?.executables ?? {}, additions ?? {}) } }
      : {
          ...(mode && { mode }),
          ...((adopts || additions) && { executables: joinSettings(spec.executables, additions ?? {}) }),
          ...(adopts && {
            trial: undefined,
            ...(lasting.length > 0 && { exceptions: lasting }),
          }),
        },
  );
  return exceptions.length === 0 ? edited : editClusterExceptions(edited, part, adding(exceptions));
}
