// Promotion deletes the proposal. The policy keeps who started what in an annotation, so that conditions can be added later.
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
import { withRedactedTexts } from './learned-texts.ts';

/** Policy annotation: the observations of the promoted proposal, as deflated JSON in base64. */
export const LEARNED_CALLS_ANNOTATION = `${EVIDENCE_ANNOTATION}-calls`;
/** Each node that loads the policy reads the annotation too. */
const MAX_ANNOTATION_BYTES = 8 * 1024;
const MAX_JSON_BYTES = 512 * 1024;

/** Undefined if the proposal has no callers, if all its containers have conditions, or beyond the size limit. */
export function packLearnedCalls({ metadata, spec, status }: WorkloadPolicyProposal): string | undefined {
  if (!status?.observations.some(({ callers }) => callers !== undefined)) return undefined;
  if (spec.rulesByContainer.values().every(({ executables }) => hasConditions(executables))) return undefined;
  const chosen = readChosenCommands(metadata.annotations);
  const observations = status.observations
    .map((each) => withChosenCommands(withRedactedTexts(each), chosen))
    .map(({ pods: _pods, nodes: _nodes, images: _images, ...kept }) => kept);
  const json = Buffer.from(JSON.stringify({ observations, hookCommands: status.hookCommands }));
  const text = deflateRawSync(json).toString('base64');
  return json.length <= MAX_JSON_BYTES && text.length <= MAX_ANNOTATION_BYTES ? text : undefined;
}

/** Undefined if the annotation is missing or malformed. */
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
