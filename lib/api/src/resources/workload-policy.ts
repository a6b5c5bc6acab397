import {
  rulesByContainer,
  type RulesByContainer,
  POLICY_MODES,
  type PolicyMode,
  containerRules,
  type ContainerRules,
} from './container-rules.ts';
import { API_VERSION, WORKLOAD_POLICY_KIND } from './api-names.ts';
import { MAX_LABEL_CHARACTERS } from '../schema/kubernetes-name.ts';
import { checkRuleLimits } from './rule-limits.ts';
import { objectMeta, type ObjectMeta } from './object-meta.ts';
import type { Parsed } from '../schema/field-error.ts';
import { flag, mapped, object, oneOf, parseWith, type Check, text } from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';
import { workloadPolicyStatus, type WorkloadPolicyStatus } from './workload-policy-status.ts';
import { OWNER_KINDS, REFERENCE_KIND, type WorkloadReference } from './workload.ts';

/** The allow-lists for the pods that name this policy. Absent fields have their defaults. */
export interface WorkloadPolicy {
  readonly metadata: ObjectMeta;
  readonly spec: WorkloadPolicySpec;
  readonly status?: WorkloadPolicyStatus;
}

export interface WorkloadPolicySpec {
  readonly mode: PolicyMode;
  /** The rules of containers that `rulesByContainer` does not name. */
  readonly defaultRules?: ContainerRules;
  /** The action for such containers if there are no `defaultRules`. */
  readonly unlistedContainers: UnlistedContainers;
  /** Until this time (RFC 3339), pods with the mode label are only monitored. */
  readonly allowPodMonitorUntil?: string;
  readonly binding: {
    readonly autoBind: boolean;
    /** The target of `autoBind`. Absent: the workload that the policy is named after. */
    readonly workload?: WorkloadReference;
    /** The policy applies to the containers of its namespace that no other policy restricts. */
    readonly namespaceDefault?: boolean;
    /** The policy applies to every pod of its namespace, in addition to the pod's own. */
    readonly allPods?: boolean;
  };
  /** As written. `rulesOf` and `mergedRules` resolve `extendsDefault`. */
  readonly rulesByContainer: RulesByContainer;
}

export type UnlistedContainers = (typeof UNLISTED_CONTAINERS)[number];

export const UNLISTED_CONTAINERS = ['allow', 'deny'] as const;
export const DEFAULT_UNLISTED_CONTAINERS: UnlistedContainers = 'allow';
/** A pod names its policy in a label, whose value cannot be longer. */
export const MAX_POLICY_NAME_CHARACTERS = MAX_LABEL_CHARACTERS;

const workloadKind = text({
  max: 317,
  pattern: REFERENCE_KIND,
  expected: `one of ${OWNER_KINDS.join(', ')}, or KIND.GROUP`,
});

const specFields: Check<WorkloadPolicySpec> = mapped(
  object(
    { mode: oneOf(POLICY_MODES) },
    {
      unlistedContainers: oneOf(UNLISTED_CONTAINERS),
      defaultRules: containerRules,
      allowPodMonitorUntil: timestamp,
      binding: object(
        {},
        {
          autoBind: flag,
          namespaceDefault: flag,
          allPods: flag,
          workload: object({ kind: workloadKind, name: text({ max: 253 }) }, {}),
        },
      ),
      rulesByContainer,
    },
  ),
  (given) => ({
    ...given,
    unlistedContainers: given.unlistedContainers ?? DEFAULT_UNLISTED_CONTAINERS,
    binding: { autoBind: false, ...given.binding },
    rulesByContainer: given.rulesByContainer ?? new Map(),
  }),
);

const spec: Check<WorkloadPolicySpec> = (input, at, findings) => {
  const value = specFields(input, at, findings);
  if (value !== null) checkRuleLimits(value, at, findings);
  return value;
};

const workloadPolicy: Check<WorkloadPolicy> = mapped(
  object(
    {
      apiVersion: oneOf([API_VERSION]),
      kind: oneOf([WORKLOAD_POLICY_KIND]),
      metadata: objectMeta(MAX_POLICY_NAME_CHARACTERS),
      spec,
    },
    { status: workloadPolicyStatus },
  ),
  ({ metadata, spec, status }) => ({ metadata, spec, ...(status && { status }) }),
);

/** Reads a WorkloadPolicy from what JSON or YAML yields. Every unknown field is an error. */
export function parseWorkloadPolicy(input: unknown): Parsed<WorkloadPolicy> {
  return parseWith(workloadPolicy, input);
}
