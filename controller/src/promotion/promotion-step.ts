import { coversProposal } from '@runtime-enforcer/api/learning/covered-proposal';
import { type Condition, setCondition } from '@runtime-enforcer/api/resources/condition';
import { PROMOTE_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  decidePromotion,
  policyExists,
  policyRefused,
  type PromotionFailure,
  requestedMode,
  PROMOTION_FAILED_CONDITION,
  shortName,
} from '@runtime-enforcer/api/learning/promotion';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, isAlreadyExists, ignoreNotFound, ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { isKubeObject, type KubeObject, isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { optimisticUpdate } from '@runtime-enforcer/kube/optimistic-update';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { collectionPath, objectPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import {
  type PolicySummary,
  type ProposalSummary,
  conditionsOf,
  recordedFailure,
} from './proposal-summary.ts';

/**
 * The delay before a policy that the API server refused is tried again. No watch event says when the cause, such as a
 * quota, has been removed.
 */
const REFUSED_RETRY_MS = 5 * 60_000;
/** The HTTP status codes with which the API server refuses a policy in a way that an immediate retry cannot change. */
const REFUSALS: ReadonlySet<number> = new Set([400, 403, 413, 422]);

export type PromotionOutcome = 'promoted' | 'failed' | 'leftoverRemoved' | 'nothing';

export interface PromotionContext {
  readonly client: ApiClient;
  /** Returns the cached policy with this `namespace/name`. */
  readonly policy: (key: string) => PolicySummary | undefined;
  /** Returns the cached policies that were promoted from the proposal with this `namespace/name`. */
  readonly madeFrom: (key: string) => readonly PolicySummary[];
}

/**
 * What one attempt to promote a proposal did. `leftoverRemoved` means that the proposal was deleted because a policy
 * had already been promoted from it.
 */
export type PromotionResult =
  | { readonly outcome: 'nothing' }
  | { readonly outcome: 'promoted'; readonly policy: KubeObject }
  | { readonly outcome: 'leftoverRemoved'; readonly policyName: string; readonly wasAsked: boolean }
  | FailedPromotion;

export interface FailedPromotion {
  readonly outcome: 'failed';
  readonly failure: PromotionFailure;
  /** Whether the proposal's status did not show this failure yet, so that it still needs an Event. */
  readonly isNew: boolean;
  /**
   * The delay before the promotion is tried again. If this is undefined, it is tried again when the proposal or a
   * related policy changes, or when a new leader starts.
   */
  readonly retryMs?: number;
}

const NOTHING: PromotionResult = { outcome: 'nothing' };

/**
 * Promotes one proposal if it has the promote label: creates the policy, and then deletes the proposal. If the process
 * dies between these two writes, the next attempt recognizes the policy by its label `PROMOTED_FROM_LABEL`, and only
 * deletes the proposal. Such a policy also ends a proposal without the promote label. In both cases, the policy must cover
 * the proposal (see `coversProposal`), because a policy that was exported from another cluster has `PROMOTED_FROM_LABEL` too.
 * @throws ApiError or ConnectionError if the attempt should be repeated
 */
export async function promotionStep(
  context: PromotionContext,
  proposal: ProposalSummary,
  signal: AbortSignal,
): Promise<PromotionResult> {
  if (proposal.isDeleting) return NOTHING;
  const { client } = context;
  const { promote, namespace, policyName: wantedName } = proposal;
  const source = shortName(proposal.name);
  let incompleteName: string | undefined;
  for (const { name } of context.madeFrom(`${namespace}/${source}`)) {
    // The cached policy may have been deleted meanwhile, and the proposal must then stay. So ask the API server.
    const policy = await readIfMadeFrom(client, proposal, name, signal);
    if (policy === undefined) continue;
    const result = await removeIfCovered(policy);
    if (result !== undefined) return result;
    incompleteName = name;
  }
  if (promote === undefined) {
    if (proposal.failure !== undefined) await writeFailure(client, proposal, undefined, signal);
    return NOTHING;
  }
  const mode = requestedMode(promote);
  if (typeof mode !== 'string') return await fail(mode);
  if (incompleteName !== undefined) return await fail(policyExists(incompleteName));
  const namesake = context.policy(`${namespace}/${wantedName}`);
  if (namesake !== undefined && namesake.promotedFrom !== source) return await fail(policyExists(wantedName));
  if (isKnownFailure(proposal)) return NOTHING;
  return await create(promote);

  async function create(asked: string): Promise<PromotionResult> {
    const current = await read(client, WORKLOAD_POLICY_PROPOSALS, proposal, signal);
    // The proposal has changed since it was cached. The watch will deliver that change, and trigger another attempt.
    if (current?.metadata.uid !== proposal.uid || current.metadata.labels?.[PROMOTE_LABEL] !== asked) {
      return NOTHING;
    }
    const decision = decidePromotion(current, asked);
    if (decision.action === 'fail') return await fail(decision.failure);
    let policy: KubeObject;
    try {
      policy = await createPolicy(decision.policy);
    } catch (error) {
      return await notCreated(error, decision.policy.metadata.name);
    }
    await remove(client, proposal, signal);
    return { outcome: 'promoted', policy };
  }

  async function notCreated(error: unknown, name: string): Promise<PromotionResult> {
    if (isAlreadyExists(error)) {
      const policy = await readIfMadeFrom(client, proposal, name, signal);
      return (policy && (await removeIfCovered(policy))) ?? (await fail(policyExists(name)));
    }
    if (!(error instanceof ApiError) || !REFUSALS.has(error.code)) throw error;
    // The namespace is being deleted, so it needs no policy, and the refusal is not worth reporting.
    if (error.causes.includes('NamespaceTerminating')) return NOTHING;
    return { ...(await fail(policyRefused(error.serverMessage))), retryMs: REFUSED_RETRY_MS };
  }

  async function createPolicy(policy: WorkloadPolicy): Promise<KubeObject> {
    const path = collectionPath(WORKLOAD_POLICIES, proposal.namespace);
    const created = await client.request({
      method: 'POST',
      path,
      body: workloadPolicyObject(policy),
      signal,
    });
    if (!isKubeObject(created)) throw new Error(`POST ${path}: the response is not an object with a name`);
    return created;
  }

  async function fail(failure: PromotionFailure): Promise<FailedPromotion> {
    const { failure: reported, generation } = proposal;
    const isNew =
      reported?.reason !== failure.reason ||
      reported.message !== failure.message ||
      reported.observedGeneration !== generation;
    if (isNew) await writeFailure(client, proposal, failure, signal);
    return { outcome: 'failed', failure, isNew };
  }

  /** Deletes the proposal if the policy covers it, and otherwise returns undefined. */
  async function removeIfCovered(policy: KubeObject): Promise<PromotionResult | undefined> {
    const current = await read(client, WORKLOAD_POLICY_PROPOSALS, proposal, signal);
    // The proposal may be deleted already: after a promotion, the cache can show the new policy before it shows the
    // deletion of the proposal. There is then nothing to report.
    if (current === undefined) return NOTHING;
    if (!coversProposal(policy, current)) return undefined;
    const { resourceVersion } = current.metadata;
    if (!(await remove(client, { ...proposal, resourceVersion }, signal))) return NOTHING;
    return { outcome: 'leftoverRemoved', policyName: policy.metadata.name, wasAsked: promote !== undefined };
  }
}

/** Returns whether the status already says that this version of the proposal is invalid, so that a retry is useless. */
function isKnownFailure({ failure, generation }: ProposalSummary): boolean {
  return failure?.reason === 'InvalidProposal' && failure.observedGeneration === generation;
}

async function readIfMadeFrom(
  client: ApiClient,
  { namespace, name }: ProposalSummary,
  policyName: string,
  signal: AbortSignal,
): Promise<KubeObject | undefined> {
  const policy = await read(client, WORKLOAD_POLICIES, { namespace, name: policyName }, signal);
  return policy?.metadata.labels?.[PROMOTED_FROM_LABEL] === shortName(name) ? policy : undefined;
}

async function read(
  client: ApiClient,
  resource: Resource,
  { namespace, name }: { readonly namespace: string; readonly name: string },
  signal: AbortSignal,
): Promise<KubeObject | undefined> {
  const path = objectPath({ resource, namespace, name });
  return await readObject(client, { path, signal });
}

/**
 * Deletes the proposal, but not a newer one with the same name. Returns false if the proposal was already deleted, or
 * if it has changed since `resourceVersion`.
 */
async function remove(
  client: ApiClient,
  {
    namespace,
    name,
    uid,
    resourceVersion,
  }: ProposalSummary & { readonly resourceVersion?: string | undefined },
  signal: AbortSignal,
): Promise<boolean> {
  const path = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name });
  const body = { apiVersion: 'v1', kind: 'DeleteOptions', preconditions: { uid, resourceVersion } };
  const response = await client.request({ method: 'DELETE', path, body, signal }).catch(ignoreOutdated);
  return response !== undefined;
}

/**
 * Sets or removes the promotion failure in a proposal's status. Writes nothing if the status is current, or if the
 * proposal was replaced by another one with the same name.
 *
 * @throws ApiError, ConnectionError, ContendedError
 */
async function writeFailure(
  client: ApiClient,
  { namespace, name, uid }: ProposalSummary,
  failure: PromotionFailure | undefined,
  signal: AbortSignal,
): Promise<void> {
  await optimisticUpdate({
    client,
    reference: { resource: WORKLOAD_POLICY_PROPOSALS, namespace, name, subresource: 'status' },
    change: (current) => (current.metadata.uid === uid ? withFailure(current, failure) : undefined),
    signal,
  }).catch(ignoreNotFound);
}

function withFailure(current: KubeObject, failure: PromotionFailure | undefined): KubeObject | undefined {
  const status = isJsonObject(current['status']) ? current['status'] : {};
  const conditions = conditionsOf(current) as readonly Record<string, unknown>[] &
    readonly Partial<Condition>[];
  if (failure === undefined) {
    const others = conditions.filter(({ type }) => type !== PROMOTION_FAILED_CONDITION);
    if (others.length === conditions.length) return undefined;
    return { ...current, status: { ...status, conditions: others } };
  }
  const known = recordedFailure(current);
  const { generation } = current.metadata;
  const observedGeneration = typeof generation === 'number' ? generation : undefined;
  if (
    known?.reason === failure.reason &&
    known.message === failure.message &&
    known.observedGeneration === observedGeneration
  ) {
    return undefined;
  }
  const failed = { type: PROMOTION_FAILED_CONDITION, status: 'True', ...failure } as const;
  const condition = observedGeneration === undefined ? failed : { ...failed, observedGeneration };
  const now = new Date().toISOString();
  return {
    ...current,
    status: { ...status, conditions: setCondition(conditions as readonly Condition[], condition, now) },
  };
}
