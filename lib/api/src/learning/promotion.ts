// The promotion of a proposal to a policy. A user requests it with a label, and the controller carries it out.
import { createHash } from 'node:crypto';
import { truncate } from '../base/truncate.ts';
import {
  containerRules,
  POLICY_MODES,
  type PolicyMode,
  withExecutables,
} from '../resources/container-rules.ts';
import { type FieldError, formatFieldError, quote, type Parsed } from '../schema/field-error.ts';
import {
  DEFAULT_RULES_ANNOTATION,
  EVIDENCE_ANNOTATION,
  PROMOTE_LABEL,
  PROMOTED_FROM_LABEL,
  WORKLOAD_POLICY_KIND,
  POLICY_NAME_ANNOTATION,
} from '../resources/api-names.ts';
import { objectNameError } from '../schema/kubernetes-name.ts';
import { MAX_MESSAGE_CHARACTERS } from '../resources/limits.ts';
import { escapeUnprintable } from '../schema/printable-text.ts';
import { parseWith, tryParseJson } from '../schema/validators.ts';
import { conditionWarnings, describeConditions } from './restriction-messages.ts';
import { proposeConditions, type Obstacle } from './proposed-conditions.ts';
import { observationsOf } from './call-graph.ts';
import { LEARNED_CALLS_ANNOTATION, packLearnedCalls } from './learned-calls.ts';
import { loadsOf, withLearnedFiles } from './learned-files.ts';
import { replayProposal, type Replay } from './replay.ts';
import { promotionEvidence } from './promotion-evidence.ts';
import {
  DEFAULT_UNLISTED_CONTAINERS,
  MAX_POLICY_NAME_CHARACTERS,
  type WorkloadPolicy,
  type WorkloadPolicySpec,
} from '../resources/workload-policy.ts';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '../resources/workload-policy-proposal.ts';
import { customKind } from '../resources/workload-type.ts';
import { workloadOfProposal, type WorkloadReference } from '../resources/workload.ts';
import type { Writable } from '../base/writable.ts';
import type { Settings } from '../resources/rule-settings.ts';

/** The type of the condition that is `True` on a proposal while its requested promotion fails. */
export const PROMOTION_FAILED_CONDITION = 'PromotionFailed';

const NAME_HASH_CHARACTERS = 10;

export interface PromotionFailure {
  readonly reason: PromotionFailureReason;
  /** A description of the failure, in one line of at most 1,024 characters. */
  readonly message: string;
}

/** The reasons why a promotion fails. `PolicyRefused` means that the API server or a webhook rejected the policy. */
export type PromotionFailureReason =
  | 'InvalidMode'
  | 'NameTooLong'
  | 'InvalidName'
  | 'InvalidProposal'
  | 'PolicyExists'
  | 'PolicyRefused';

export type PromotionDecision =
  | { readonly action: 'create'; readonly policy: WorkloadPolicy }
  | { readonly action: 'fail'; readonly failure: PromotionFailure };

/** Returns the mode that a proposal's promote label requests, or a failure if the label's value is not a mode. */
export function requestedMode(label: string): PolicyMode | PromotionFailure {
  const mode = POLICY_MODES.find((each) => each === label);
  if (mode !== undefined) return mode;
  return promotionFailure(
    'InvalidMode',
    `the label ${PROMOTE_LABEL} has the value ${quote(label)}; expected ${POLICY_MODES.join(' or ')}. Correct the value, or remove the label`,
  );
}

/**
 * Returns the policy to create for a proposal, or the reason why it cannot be promoted. `input` is the proposal as it
 * is stored, and `label` is the value of its promote label.
 */
export function decidePromotion(input: unknown, label: string): PromotionDecision {
  const mode = requestedMode(label);
  if (typeof mode !== 'string') return { action: 'fail', failure: mode };
  const parsed = parseWorkloadPolicyProposal(input);
  if (!parsed.ok) return failed('InvalidProposal', parsed.errors);
  const defaults = readDefaultRules(parsed.value);
  if (!defaults.ok) return failed('InvalidProposal', defaults.errors);
  const promoted = promote(parsed.value, mode);
  if (!promoted.ok) {
    const name = parsed.value.metadata.annotations.get(POLICY_NAME_ANNOTATION) ?? '';
    return failed(name.length > MAX_POLICY_NAME_CHARACTERS ? 'NameTooLong' : 'InvalidName', promoted.errors);
  }
  const { metadata, spec } = promoted.value;
  const annotations = new Map([[EVIDENCE_ANNOTATION, promotionEvidence(parsed.value)]]);
  const calls = packLearnedCalls(parsed.value);
  if (calls !== undefined) annotations.set(LEARNED_CALLS_ANNOTATION, calls);
  return { action: 'create', policy: { metadata: { ...metadata, annotations }, spec } };
}

/** Returns the failure for a promotion whose policy name is already taken by an unrelated policy. */
export function policyExists(name: string): PromotionFailure {
  return promotionFailure(
    'PolicyExists',
    `${WORKLOAD_POLICY_KIND} ${quote(name)} already exists, and was not made from this proposal. Delete that policy to have the proposal ` +
      `promoted, or remove the label ${PROMOTE_LABEL} and edit the policy`,
  );
}

export function policyRefused(response: string): PromotionFailure {
  return promotionFailure(
    'PolicyRefused',
    `the API server refused to create the policy: ${escapeUnprintable(response)}. The controller tries again every few minutes`,
  );
}

function failed(reason: PromotionFailureReason, errors: readonly FieldError[]): PromotionDecision {
  return { action: 'fail', failure: promotionFailure(reason, errors.map(formatFieldError).join('; ')) };
}

function promotionFailure(reason: PromotionFailureReason, message: string): PromotionFailure {
  return { reason, message: truncate(message, MAX_MESSAGE_CHARACTERS) };
}

/**
 * Shortens a proposal's name so that it is valid as a label value and as the default name of its policy. A name that is
 * too long is truncated, and ends with a hash of the whole name.
 */
export function shortName(proposalName: string): string {
  if (proposalName.length <= MAX_POLICY_NAME_CHARACTERS) return proposalName;
  const hash = createHash('sha256').update(proposalName).digest('hex').slice(0, NAME_HASH_CHARACTERS);
  const start = proposalName.slice(0, MAX_POLICY_NAME_CHARACTERS - NAME_HASH_CHARACTERS - 1);
  return `${start.replace(/[.-]+$/, '')}-${hash}`;
}

/**
 * Returns the workload of a proposal. A built-in workload follows from the proposal's name, such as `deploy-web`. The
 * prefix for a custom kind is configurable, so such a workload is read from the owner reference.
 */
export function proposalWorkload({ metadata }: WorkloadPolicyProposal): WorkloadReference | undefined {
  const [owner] = metadata.ownerReferences;
  const kind = owner && customKind(owner);
  return owner && kind !== undefined ? { kind, name: owner.name } : workloadOfProposal(metadata.name);
}

/**
 * Creates a policy with a proposal's allow-lists. If the policy gets another name than the proposal, that name no
 * longer identifies the workload, so `binding.workload` is set.
 */
export function promote(proposal: WorkloadPolicyProposal, mode: PolicyMode): Parsed<WorkloadPolicy> {
  const { name: source, namespace, annotations } = proposal.metadata;
  const requested = annotations.get(POLICY_NAME_ANNOTATION);
  const name = requested ?? shortName(source);
  const workload = name === source ? undefined : proposalWorkload(proposal);
  const field = requested === undefined ? ['name'] : ['annotations', POLICY_NAME_ANNOTATION];
  const error = objectNameError(name, ['metadata', ...field], MAX_POLICY_NAME_CHARACTERS);
  if (error !== undefined) return { ok: false, errors: [error] };
  const defaults = readDefaultRules(proposal);
  if (!defaults.ok) return defaults;
  return {
    ok: true,
    value: {
      metadata: {
        name,
        namespace,
        labels: new Map([[PROMOTED_FROM_LABEL, shortName(source)]]),
        annotations: new Map(),
        ownerReferences: [],
      },
      spec: {
        mode,
        unlistedContainers: DEFAULT_UNLISTED_CONTAINERS,
        binding: workload === undefined ? { autoBind: false } : { autoBind: false, workload },
        rulesByContainer: new Map(proposal.spec.rulesByContainer),
        ...defaults.value,
      },
    },
  };
}

function readDefaultRules({
  metadata,
}: WorkloadPolicyProposal): Parsed<Pick<WorkloadPolicySpec, 'defaultRules'>> {
  const text = metadata.annotations.get(DEFAULT_RULES_ANNOTATION);
  if (text === undefined) return { ok: true, value: {} };
  const place = ['metadata', 'annotations', DEFAULT_RULES_ANNOTATION];
  const parsed = parseWith(containerRules, tryParseJson(text), place);
  return parsed.ok ? { ok: true, value: { defaultRules: parsed.value } } : parsed;
}

/**
 * The obstacles to `--restrict` that a user can remove, for example by restarting the workload. With one of these, the
 * command fails. With any other obstacle, the command warns and does not restrict that container. It then fails only if
 * no container is left to restrict.
 */
const REPAIRABLE: ReadonlySet<Obstacle['kind']> = new Set(['noCallers', 'noStart', 'noPodSpec']);

/** The result of applying `--restrict` to a proposal. All messages are escaped for printing. */
export type Restriction =
  | {
      readonly ok: true;
      readonly proposal: WorkloadPolicyProposal;
      /** The lines that say what `--restrict` denies, and which commands stay allowed. */
      readonly notes: readonly string[];
      /** Warnings about what the restricted rules still allow, or may break. */
      readonly conditionWarnings: readonly string[];
    }
  | { readonly ok: false; readonly problems: readonly string[] };

/**
 * Applies `--restrict` to a proposal, by adding the rules on callers and arguments that follow from its observations.
 */
export function restrictProposal(proposal: WorkloadPolicyProposal, podSpec: unknown): Restriction {
  const containers = proposeConditions(proposal, podSpec);
  const blocked = containers.filter(({ obstacle }) => obstacle && REPAIRABLE.has(obstacle.kind));
  if (blocked.length > 0) return { ok: false, problems: blocked.flatMap(conditionWarnings) };
  const warnings = containers.flatMap(conditionWarnings);
  if (containers.every(({ obstacle }) => obstacle !== undefined))
    return { ok: false, problems: warnings.length > 0 ? warnings : ['the proposal has no containers'] };
  const rulesByContainer = new Map(proposal.spec.rulesByContainer);
  for (const { containerName, executables } of containers)
    if (executables)
      rulesByContainer.set(containerName, { ...rulesByContainer.get(containerName), executables });
  return {
    ok: true,
    proposal: { ...proposal, spec: { rulesByContainer } },
    notes: containers.flatMap(describeConditions),
    conditionWarnings: warnings,
  };
}

export type Strengthened =
  | (Extract<Restriction, { ok: true }> &
      Omit<Replay, 'notes'> & {
        /** All warnings, including `conditionWarnings`. */
        readonly warnings: readonly string[];
      })
  | Extract<Restriction, { ok: false }>;

/**
 * Returns a proposal with the rules that its policy will have, which may include `--restrict` and `drift: Deny`. It
 * also checks the learned execs against those rules, and returns warnings about what would be denied.
 */
export function strengthenProposal(
  learned: WorkloadPolicyProposal,
  podSpec: unknown,
  { restricts, deniesDrift }: { readonly restricts: boolean; readonly deniesDrift: boolean },
): Strengthened {
  const restriction: Restriction = restricts
    ? restrictProposal(learned, podSpec)
    : { ok: true, proposal: learned, notes: [], conditionWarnings: [] };
  if (!restriction.ok) return restriction;
  const proposal = deniesDrift ? withDriftDenied(restriction.proposal, { restricts }) : restriction.proposal;
  const policy = {
    ...proposal.spec,
    mode: 'protect',
    unlistedContainers: DEFAULT_UNLISTED_CONTAINERS,
  } as const;
  const { denials, notes, driftNotes, lacksDriftEvidence, remarks } = replayProposal(
    learned,
    policy,
    podSpec,
  );
  const warnings = [
    ...restriction.conditionWarnings,
    ...driftNotes,
    ...notes,
    ...denials.map((each) => `protect mode would deny something that ran during learning: ${each}`),
  ];
  return {
    ...restriction,
    proposal,
    denials,
    driftNotes,
    lacksDriftEvidence,
    remarks,
    warnings,
  };
}

/**
 * Returns the proposal with `drift: Deny` in each container that does not set `drift`. Learned files that are not from
 * the image are added to lists such as `allowedDrift`, with the exceptions that {@link withLearnedFiles} describes. A
 * container to which `--restrict` was applied already has both changes.
 */
function withDriftDenied(
  proposal: WorkloadPolicyProposal,
  { restricts }: { readonly restricts: boolean },
): WorkloadPolicyProposal {
  const entries = Array.from(proposal.spec.rulesByContainer, ([name, rules]) => {
    const observations = observationsOf(proposal, name);
    const { drift, libraries } = rules.executables;
    const settings: Writable<Settings> = { drift: drift ?? 'Deny' };
    // `drift: Deny` also denies libraries that are not from the image, unless they are listed. Older agents do not
    // learn libraries, so none would be listed. In that case `--restrict` sets `libraries: Allow`, to keep the workload
    // running.
    const isUnlearned =
      libraries === undefined && drift === undefined && loadsOf(observations).fromStart === undefined;
    if (restricts && isUnlearned) settings.libraries = 'Allow';
    const { executables } = withExecutables(rules, settings);
    return [name, { ...rules, executables: withLearnedFiles(executables, observations) }] as const;
  });
  return { ...proposal, spec: { rulesByContainer: new Map(entries) } };
}
