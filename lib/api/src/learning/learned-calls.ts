// Stores a proposal's observations in an annotation of the promoted policy. Promotion deletes the proposal, and
// `--restrict` needs to know which program started which if it is applied later.
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { EVIDENCE_ANNOTATION } from '../resources/api-names.ts';
import { hasConditions } from '../resources/rule-settings.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import {
  proposalStatus,
  type WorkloadPolicyProposal,
  type WorkloadPolicyProposalStatus,
} from '../resources/workload-policy-proposal.ts';
import { parseWith, tolerant } from '../schema/validators.ts';
import { readChosenCommands, withChosenCommands } from './chosen-commands.ts';
import { withRedactedCommands } from './learned-commands.ts';

/** The annotation of a policy that holds the observations of its proposal, as deflated JSON in Base64. */
export const LEARNED_CALLS_ANNOTATION = `${EVIDENCE_ANNOTATION}-calls`;
/** The size limit of the annotation. It is small because every node that loads the policy reads the annotation too. */
const MAX_ANNOTATION_BYTES = 8 * 1024;
const MAX_JSON_BYTES = 512 * 1024;

/**
 * Encodes a proposal's observations for the annotation of its policy. Returns undefined if they have no callers, if all
 * containers already have rules on callers, or if the result is too large.
 */
export function packLearnedCalls({ metadata, spec, status }: WorkloadPolicyProposal): string | undefined {
  if (!status?.observations.some(({ callers }) => callers !== undefined)) return undefined;
  if (spec.rulesByContainer.values().every(({ executables }) => hasConditions(executables))) return undefined;
  const chosen = readChosenCommands(metadata.annotations);
  const observations = status.observations
    .map((each) => withChosenCommands(withRedactedCommands(each), chosen))
    .map(({ pods: _pods, nodes: _nodes, images: _images, ...kept }) => kept);
  const json = Buffer.from(JSON.stringify({ observations, hookCommands: status.hookCommands }));
  const text = deflateRawSync(json).toString('base64');
  return json.length <= MAX_JSON_BYTES && text.length <= MAX_ANNOTATION_BYTES ? text : undefined;
}

/** Returns the observations that a policy has kept from its proposal, or undefined if they are missing or malformed. */
export function readLearnedCalls({ metadata }: WorkloadPolicy): WorkloadPolicyProposalStatus | undefined {
  const text = metadata.annotations.get(LEARNED_CALLS_ANNOTATION);
  if (text === undefined) return undefined;
  try {
    const json = inflateRawSync(Buffer.from(text, 'base64'), { maxOutputLength: MAX_JSON_BYTES });
    const parsed = parseWith(tolerant(proposalStatus), JSON.parse(json.toString()));
    return parsed.ok ? parsed.value : undefined;
  } catch {
    return undefined;
  }
}
