// The promotion of a proposal to a policy. A user requests it with a label, and the controller carries it out.
import { createHash } from 'node:crypto';
import { truncate } from '../base/truncate.ts';
import { POLICY_MODES, type PolicyMode, withExecutables } from '../resources/container-rules.ts';
import { type FieldError, formatFieldError, quote, type Parsed } from '../schema/field-error.ts';
import {
  EVIDENCE_ANNOTATION,
  PROMOTE_LABEL,
  PROMOTED_FROM_LABEL,
  WORKLOAD_POLICY_KIND,
  POLICY_NAME_ANNOTATION,
} from '../resources/api-names.ts';
import { objectNameError } from '../schema/kubernetes-name.ts';
import { MAX_MESSAGE_CHARACTERS } from '../resources/limits.ts';
import { escapeUnprintable } from '../schema/printable-text.ts';
import { conditionWarnings, describeConditions } from './condition-texts.ts';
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
} from '../resources/workload-policy.ts';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '../resources/workload-policy-proposal.ts';
import { customKind } from '../resources/workload-type.ts';
import { workloadOfProposal, type WorkloadReference } from '../resources/workload.ts';
import type { Writable } from '../base/writable.ts';
import type { Settings } from '../resources/rule-settings.ts';

/** Proposal condition: `True` while the requested promotion fails. */
export const PROMOTION_FAILED_CONDITION = 'PromotionFailed';

const NAME_HASH_CHARACTERS = 10;

export interface PromotionFailure {
  readonly reason: PromotionFailureReason;
  /** One line of at most 1,024 characters, with the remedy. */
  readonly message: string;
}

/** `PolicyRefused`: the API server or a third-party admission check rejects the policy. */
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

/** The mode that a proposal's promote label asks for, or why there is none. */
export function requestedMode(label: string): PolicyMode | PromotionFailure {
  const mode = POLICY_MODES.find((each) => each === label);
  if (mode !== undefined) return mode;
  return promotionFailure(
    'InvalidMode',
    `the label ${PROMOTE_LABEL} has the value ${quote(label)}; expected ${POLICY_MODES.join(' or ')}. Correct the value, or remove the label`,
  );
}

/** Decides a promotion from the stored proposal and the value of its promote label. */
export function decidePromotion(input: unknown, label: string): PromotionDecision {
  const mode = requestedMode(label);
  if (typeof mode !== 'string') return { action: 'fail', failure: mode };
  const parsed = parseWorkloadPolicyProposal(input);
  if (!parsed.ok) return failed('InvalidProposal', parsed.errors);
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

/** An unrelated policy already has the proposal's name. */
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

/** A proposal's name as a label value, and the default name of its policy. A long name is cut and ends with a hash. */
export function shortName(proposalName: string): string {
  if (proposalName.length <= MAX_POLICY_NAME_CHARACTERS) return proposalName;
  const hash = createHash('sha256').update(proposalName).digest('hex').slice(0, NAME_HASH_CHARACTERS);
  const start = proposalName.slice(0, MAX_POLICY_NAME_CHARACTERS - NAME_HASH_CHARACTERS - 1);
  return `${start.replace(/[.-]+$/, '')}-${hash}`;
}

/** The workload of a proposal. The prefix of a custom workload is configured, so only the owner identifies it. */
export function proposalWorkload({ metadata }: WorkloadPolicyProposal): WorkloadReference | undefined {
  const [owner] = metadata.ownerReferences;
  const kind = owner && customKind(owner);
  return owner && kind !== undefined ? { kind, name: owner.name } : workloadOfProposal(metadata.name);
}

/** Creates a policy with the proposal's allow-lists. If its name differs from the proposal's, it names the workload. */
export function promote(proposal: WorkloadPolicyProposal, mode: PolicyMode): Parsed<WorkloadPolicy> {
  const { name: source, namespace, annotations } = proposal.metadata;
  const requested = annotations.get(POLICY_NAME_ANNOTATION);
  const name = requested ?? shortName(source);
  const workload = name === source ? undefined : proposalWorkload(proposal);
  const field = requested === undefined ? ['name'] : ['annotations', POLICY_NAME_ANNOTATION];
  const error = objectNameError(name, ['metadata', ...field], MAX_POLICY_NAME_CHARACTERS);
  if (error !== undefined) return { ok: false, errors: [error] };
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
      },
    },
  };
}

/** The obstacles that a user can remove. A container with any other obstacle keeps its rules, and gets a warning. */
const REPAIRABLE: ReadonlySet<Obstacle['kind']> = new Set(['noCallers', 'noStart', 'noPodSpec']);

/** All texts are safe to print. */
export type Restriction =
  | {
      readonly ok: true;
      readonly proposal: WorkloadPolicyProposal;
      /** Lines that state what is closed, and each listed command. */
      readonly notes: readonly string[];
      /** What the conditions leave open or may break. */
      readonly conditionWarnings: readonly string[];
    }
  | { readonly ok: false; readonly problems: readonly string[] };

/** Writes the conditions that learning proposes into the rules of a proposal. */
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

/** Gives a proposal the rules that its policy will have, and replays its observations against them. */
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
  const { denials, notes, driftNotes, remarks } = replayProposal(learned, policy, podSpec);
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
    remarks,
    warnings,
  };
}

/**
 * The proposal with `drift: Deny` for each container that does not set the field, and with what it was seen to need then.
 * Conditions come first, so this leaves the containers that have them as they are.
 */
function withDriftDenied(
  proposal: WorkloadPolicyProposal,
  { restricts }: { readonly restricts: boolean },
): WorkloadPolicyProposal {
  const entries = Array.from(proposal.spec.rulesByContainer, ([name, rules]) => {
    const observations = observationsOf(proposal, name);
    const { drift, libraries } = rules.executables;
    const settings: Writable<Settings> = { drift: drift ?? 'Deny' };
    // An earlier agent does not learn libraries, so conditions leave them unchecked.
    const isUnlearned =
      libraries === undefined && drift === undefined && loadsOf(observations).fromStart === undefined;
    if (restricts && isUnlearned) settings.libraries = 'Allow';
    const { executables } = withExecutables(rules, settings);
    return [name, { ...rules, executables: withLearnedFiles(executables, observations) }] as const;
  });
  return { ...proposal, spec: { rulesByContainer: new Map(entries) } };
}
