import { finishSteps, type Steps } from '../base/steps.ts';
import { rulesByContainer, POLICY_MODES, containerRules } from './container-rules.ts';
import { API_VERSION, WORKLOAD_POLICY_KIND } from './api-names.ts';
import { MAX_LABEL_CHARACTERS } from '../schema/kubernetes-name.ts';
import { policyException, policyExceptions } from './policy-exception.ts';
import { findLimitError } from './rule-limits.ts';
import { objectMeta, type ObjectMeta } from './object-meta.ts';
import { formatFieldError, type Parsed } from '../schema/field-error.ts';
import {
  flag,
  mapped,
  object,
  oneOf,
  parseInSteps,
  parseWith,
  type Check,
  text,
  type ValueOf,
  withDefaults,
} from '../schema/validators.ts';
import { timestamp } from '../schema/timestamp.ts';
import { workloadPolicyStatus, type WorkloadPolicyStatus } from './workload-policy-status.ts';
import { OWNER_KINDS, REFERENCE_KIND } from './workload.ts';
import { readTemporaryInSteps, temporaryDigestOf } from './temporary-exceptions.ts';

/** The allow-lists for the pods that name this policy. Absent fields have their defaults. */
export interface WorkloadPolicy {
  readonly metadata: ObjectMeta;
  readonly spec: WorkloadPolicySpec;
  readonly status?: WorkloadPolicyStatus;
  /** Why temporary exceptions of the stored policy have no effect. */
  readonly exceptionProblem?: string;
  /** Set if this is only the outline of the stored policy. See policy-outline.ts. */
  readonly unreadable?: { readonly cause: string; readonly mayBindAnyPod?: boolean };
}

export type WorkloadPolicySpec = ValueOf<typeof specFields>;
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

const bindingFields = object(
  {},
  {
    autoBind: flag,
    /** The policy applies to the containers of its namespace that no other policy restricts. */
    namespaceDefault: flag,
    /** The policy applies to every pod of its namespace, in addition to the pod's own. */
    allPods: flag,
    /** A managed policy with the rules that its cluster policy has on trial. */
    trial: flag,
    /** The target of `autoBind`. Absent: the workload that the policy is named after. */
    workload: object({ kind: workloadKind, name: text({ max: 253 }) }, {}),
  },
);

export const policyBinding = withDefaults(bindingFields, { autoBind: false });

const specFields = withDefaults(
  object(
    { mode: oneOf(POLICY_MODES) },
    {
      /** The action for such containers if there are no `defaultRules`. */
      unlistedContainers: oneOf(UNLISTED_CONTAINERS),
      /** The rules of containers that `rulesByContainer` does not name. */
      defaultRules: containerRules,
      /** Until this time (RFC 3339), pods with the mode label are only monitored. */
      allowPodMonitorUntil: timestamp,
      binding: policyBinding,
      /** As written. `rulesOf` and `mergedRules` resolve `extendsDefault`. */
      rulesByContainer,
      /** `resolveRules` applies them to the rules of one container. */
      exceptions: policyExceptions,
    },
  ),
  {
    unlistedContainers: DEFAULT_UNLISTED_CONTAINERS,
    binding: { autoBind: false },
    rulesByContainer: new Map(),
  },
);

/** Without the limits that span several fields, and without the temporary exceptions. */
const policyFields: Check<WorkloadPolicy> = mapped(
  object(
    {
      apiVersion: oneOf([API_VERSION]),
      kind: oneOf([WORKLOAD_POLICY_KIND]),
      metadata: objectMeta(MAX_POLICY_NAME_CHARACTERS),
      spec: specFields,
    },
    { status: workloadPolicyStatus },
  ),
  ({ metadata, spec, status }) => (status ? { metadata, spec, status } : { metadata, spec }),
);

/** The controller has found this very spec valid. */
export interface Acceptance {
  /** The digest of the temporary exceptions that it has given effect, which may be earlier ones. */
  readonly temporaryDigest: string | undefined;
}

/** Reads a WorkloadPolicy from what JSON or YAML yields. Every unknown field is an error. */
export function parseWorkloadPolicy(input: unknown): Parsed<WorkloadPolicy> {
  return finishSteps(completePolicy(parseWith(policyFields, input), undefined));
}

/**
 * {@link parseWorkloadPolicy} for a program that must answer others meanwhile.
 * @param acceptance spares it from compiling the shell commands of all workloads, only to come to the same verdict
 */
export function* parsePolicyInSteps(input: unknown, acceptance?: Acceptance): Steps<Parsed<WorkloadPolicy>> {
  return yield* completePolicy(yield* parseInSteps(policyFields, input), acceptance);
}

function* completePolicy(
  parsed: Parsed<WorkloadPolicy>,
  acceptance: Acceptance | undefined,
): Steps<Parsed<WorkloadPolicy>> {
  if (!parsed.ok) return parsed;
  const error = yield* findLimitError(parsed.value.spec, acceptance === undefined ? 'unknown' : 'fit');
  if (error !== undefined) return { ok: false, errors: [error] };
  return { ok: true, value: yield* withTemporaryExceptions(parsed.value, acceptance) };
}

/** Temporary exceptions never make a policy invalid, because nodes would then keep its previous version. */
function* withTemporaryExceptions(
  policy: WorkloadPolicy,
  acceptance: Acceptance | undefined,
): Steps<WorkloadPolicy> {
  const { exceptions: temporary, problem } = yield* readTemporaryInSteps(policy.metadata, policyException);
  if (problem !== undefined) return { ...policy, exceptionProblem: problem };
  if (temporary.length === 0) return policy;
  const { exceptions: lasting = [] } = policy.spec;
  const whole = { ...policy.spec, exceptions: [...lasting, ...temporary] };
  const addsNoCommand = temporary.every(({ executables }) => !executables?.allowedShellCommands?.length);
  const isAccepted = acceptance !== undefined && acceptance.temporaryDigest === temporaryDigestOf(whole);
  const error = yield* findLimitError(whole, addsNoCommand || isAccepted ? 'fit' : 'unknown');
  if (error === undefined) return { ...policy, spec: whole };
  const openings = temporary.filter(({ executables }) => executables === undefined);
  return {
    ...policy,
    spec: { ...policy.spec, exceptions: [...lasting, ...openings] },
    exceptionProblem: `the temporary exceptions that add rules have no effect, because the policy would exceed a limit with them: ${formatFieldError(error)}`,
  };
}
