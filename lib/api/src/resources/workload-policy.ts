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

/** A parsed WorkloadPolicy, with defaults filled in. It says which programs the containers of its pods may start. */
export interface WorkloadPolicy {
  readonly metadata: ObjectMeta;
  readonly spec: WorkloadPolicySpec;
  readonly status?: WorkloadPolicyStatus;
  /** Set if the stored policy has temporary exceptions that are being ignored. The text says why. */
  readonly exceptionProblem?: string;
  /** Set if the stored spec could not be parsed, so that the rules here are empty stand-ins. See policy-outline.ts. */
  readonly unreadable?: { readonly cause: string; readonly mayBindAnyPod?: boolean };
}

export type WorkloadPolicySpec = ValueOf<typeof specFields>;
export type UnlistedContainers = (typeof UNLISTED_CONTAINERS)[number];

export const UNLISTED_CONTAINERS = ['allow', 'deny'] as const;
export const DEFAULT_UNLISTED_CONTAINERS: UnlistedContainers = 'allow';
/** The longest name of a policy. Pods name their policy in a label, so the name must fit into a label's value. */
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
    /**
     * If true, this is the namespace's default policy. It applies to a container if its pod names no policy, or if the
     * named policy does not restrict that container.
     */
    namespaceDefault: flag,
    /**
     * If true, the policy applies to every pod of its namespace, even to a pod whose label names another policy. If
     * several of a namespace's own policies set this field, it takes effect only for the oldest.
     */
    allPods: flag,
    /** If true, this is the copy of a cluster policy that holds the rules of its trial. */
    trial: flag,
    /** The workload whose pods `autoBind` labels. The default is the workload that the policy is named after. */
    workload: object({ kind: workloadKind, name: text({ max: 253 }) }, {}),
  },
);

export const policyBinding = withDefaults(bindingFields, { autoBind: false });

const specFields = withDefaults(
  object(
    { mode: oneOf(POLICY_MODES) },
    {
      /**
       * Whether containers that `rulesByContainer` does not name may start programs, if there are no `defaultRules`.
       */
      unlistedContainers: oneOf(UNLISTED_CONTAINERS),
      /** The rules of containers that `rulesByContainer` does not name. */
      defaultRules: containerRules,
      /**
       * Until this time (RFC 3339), a pod can choose monitor mode for itself with the label `…/mode: monitor`. The
       * field has no effect in a policy with `binding.allPods`.
       */
      allowPodMonitorUntil: timestamp,
      binding: policyBinding,
      /** The rules of each container as they are written. `rulesOf` and `mergedRules` apply `extendsDefault`. */
      rulesByContainer,
      /** Changes to the rules for some workloads, images or containers. `resolveRules` applies them. */
      exceptions: policyExceptions,
    },
  ),
  {
    unlistedContainers: DEFAULT_UNLISTED_CONTAINERS,
    binding: { autoBind: false },
    rulesByContainer: new Map(),
  },
);

/**
 * Validates the fields of a policy one by one. `completePolicy` then checks the limits that span several fields, and
 * adds the temporary exceptions.
 */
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

/**
 * Passed to the parser if the controller has already found this exact spec valid, so that costly checks are skipped.
 */
export interface Acceptance {
  /**
   * A hash of the temporary exceptions that the policy had when the controller found it valid. The exceptions may have
   * been edited since.
   */
  readonly temporaryDigest: string | undefined;
}

/** Validates a WorkloadPolicy that was parsed from JSON or YAML. An unknown field is an error. */
export function parseWorkloadPolicy(input: unknown): Parsed<WorkloadPolicy> {
  return finishSteps(completePolicy(parseWith(policyFields, input), undefined));
}

/**
 * Validates a policy like {@link parseWorkloadPolicy}, but pauses regularly, so that a server can answer other
 * requests.
 * @param acceptance pass it if the controller has already found the spec valid, to skip compiling its shell commands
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

/**
 * Appends the temporary exceptions from the policy's annotation to `spec.exceptions`. If one is invalid, all are
 * ignored. If they make the policy too large, only those without `executables` are appended. The policy stays valid in
 * both cases, because nodes would otherwise keep enforcing its previous version.
 */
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
