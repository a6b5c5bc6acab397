import {
  PROMOTE_LABEL,
  PROMOTED_FROM_LABEL,
  POLICY_NAME_ANNOTATION,
} from '@runtime-enforcer/api/resources/api-names';
import { PROMOTION_FAILED_CONDITION, shortName } from '@runtime-enforcer/api/learning/promotion';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';

/** The cached fields of a proposal. Its spec and observations are read on demand. */
export interface ProposalSummary {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly generation: number | undefined;
  readonly isDeleting: boolean;
  /** Value of the promote label. */
  readonly promote: string | undefined;
  /** The name that its policy gets. */
  readonly policyName: string;
  /** The failure in its current status. */
  readonly failure: RecordedFailure | undefined;
}

export interface RecordedFailure {
  readonly reason: string;
  readonly message: string;
  readonly observedGeneration: number | undefined;
}

/** The cached fields of a policy. */
export interface PolicySummary {
  readonly namespace: string;
  readonly name: string;
  readonly promotedFrom: string | undefined;
}

export function summarizeProposal(object: KubeObject): ProposalSummary {
  const { namespace = '', name, uid = '', labels, generation, deletionTimestamp } = object.metadata;
  return {
    namespace,
    name,
    uid,
    generation: typeof generation === 'number' ? generation : undefined,
    isDeleting: deletionTimestamp !== undefined,
    promote: labels?.[PROMOTE_LABEL],
    policyName: object.metadata.annotations?.[POLICY_NAME_ANNOTATION] ?? shortName(name),
    failure: recordedFailure(object),
  };
}

export function summarizePolicy({ metadata }: KubeObject): PolicySummary {
  const { namespace = '', name, labels } = metadata;
  return { namespace, name, promotedFrom: labels?.[PROMOTED_FROM_LABEL] };
}

/** Index keys that a proposal shares with each policy that was promoted from it, or has the name of its policy. */
export function proposalKeys({ namespace, name, policyName }: ProposalSummary): string[] {
  return policyKeys({ namespace, name: policyName, promotedFrom: shortName(name) });
}

export function policyKeys({ namespace, name, promotedFrom }: PolicySummary): string[] {
  return [...new Set([name, promotedFrom ?? name])].map((proposal) => `${namespace}/${proposal}`);
}

export function recordedFailure(object: KubeObject): RecordedFailure | undefined {
  const condition = conditionsOf(object).find(({ type }) => type === PROMOTION_FAILED_CONDITION);
  if (condition?.['status'] !== 'True') return undefined;
  const { reason, message, observedGeneration } = condition;
  return {
    reason: String(reason),
    message: String(message),
    observedGeneration: typeof observedGeneration === 'number' ? observedGeneration : undefined,
  };
}

/** The conditions of a status that may be malformed. */
export function conditionsOf(object: KubeObject): readonly Record<string, unknown>[] {
  const status = isJsonObject(object['status']) ? object['status'] : {};
  const conditions: unknown = status['conditions'];
  return Array.isArray(conditions) ? conditions.filter(isJsonObject) : [];
}
