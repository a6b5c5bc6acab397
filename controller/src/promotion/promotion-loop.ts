// Watches proposals and policies. It promotes each proposal that has the promote label, and deletes a proposal if a
// policy that was promoted from it lists its paths. promotion-step.ts does the work for one proposal.

import { isDeepStrictEqual } from 'node:util';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import {
  API_VERSION,
  WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_PROPOSAL_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { type PromotionOutcome, type PromotionResult, promotionStep } from './promotion-step.ts';
import {
  type PolicySummary,
  type ProposalSummary,
  summarizePolicy,
  summarizeProposal,
  policyKeys,
  proposalKeys,
} from './proposal-summary.ts';
import type { Watches } from '../watches.ts';

const CONCURRENCY = 4;
/** A failed promotion is retried without limit, so that it also completes after a long outage of the API server. */
const MAX_FAILURES = Number.POSITIVE_INFINITY;
const BACK_OFF: BackOffSettings = { baseMs: 20, maxMs: 60_000, jitter: 0.5 };

export interface PromotionOptions {
  /** A client that refuses to write once this process is no longer the leader. */
  readonly client: ApiClient;
  readonly watches: Watches;
  readonly events: EventRecorder;
  readonly log: Logger;
  readonly observe?: (outcome: PromotionOutcome | 'error', durationMs: number) => void;
  readonly backOff?: BackOffSettings;
}

export interface Promotion {
  depth(): number;
}

interface Refusal extends Pick<ProposalSummary, 'uid' | 'generation' | 'promote'> {
  readonly untilMs: number;
}

export function createPromotion(options: PromotionOptions): Promotion {
  const { client, watches, events, log, observe, backOff = BACK_OFF } = options;
  const proposals = watches.view<ProposalSummary, 'policy'>({
    resource: WORKLOAD_POLICY_PROPOSALS,
    transform: summarizeProposal,
    indexes: { policy: proposalKeys },
  });
  const policies = watches.view<PolicySummary, 'madeFrom'>({
    resource: WORKLOAD_POLICIES,
    transform: summarizePolicy,
    indexes: {
      madeFrom: ({ namespace, promotedFrom }) =>
        promotedFrom === undefined ? [] : [`${namespace}/${promotedFrom}`],
    },
  });
  /**
   * The proposals that could not be promoted because the API server refused to create their policy. Each is retried
   * after a delay, or when a user changes the proposal.
   */
  const refusals = new Map<string, Refusal>();
  const context = {
    client,
    policy: (key: string) => policies.get(key),
    madeFrom: (key: string) => policies.byIndex('madeFrom', key),
  };

  const queue = createWorkQueue({
    concurrency: CONCURRENCY,
    maxFailures: MAX_FAILURES,
    backOff,
    process: async (key, signal) => {
      const proposal = proposals.get(key);
      if (proposal === undefined) return void refusals.delete(key);
      const waitMs = refusedForMs(key, proposal);
      if (waitMs > 0) return waitMs;
      const start = performance.now();
      const result = await promotionStep(context, proposal, signal);
      observe?.(result.outcome, performance.now() - start);
      report(proposal, result);
      if (result.outcome !== 'failed' || result.retryMs === undefined) return void refusals.delete(key);
      const { uid, generation, promote } = proposal;
      refusals.set(key, { uid, generation, promote, untilMs: performance.now() + result.retryMs });
      return result.retryMs;
    },
    onFailure: (key, err, retryMs) => {
      observe?.('error', 0);
      log.warn({ err, proposal: key, retryMs }, 'promoting the proposal failed; will retry');
    },
  });

  function refusedForMs(key: string, { uid, generation, promote }: ProposalSummary): number {
    const refusal = refusals.get(key);
    if (refusal?.uid !== uid || refusal.generation !== generation || refusal.promote !== promote) return 0;
    return refusal.untilMs - performance.now();
  }

  function report(proposal: ProposalSummary, result: PromotionResult): void {
    const { namespace, name, uid } = proposal;
    const about = { proposal: `${namespace}/${name}` };
    const subject = { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_PROPOSAL_KIND, namespace, name, uid };
    switch (result.outcome) {
      case 'nothing':
        return;
      case 'promoted': {
        const mode = proposal.promote as PolicyMode;
        const { uid: policyUid } = result.policy.metadata;
        const policy = { ...subject, kind: WORKLOAD_POLICY_KIND, name: result.policy.metadata.name };
        events.record({
          subject: policyUid === undefined ? policy : { ...policy, uid: policyUid },
          type: 'Normal',
          reason: 'Promoted',
          message: `This policy was created in ${mode} mode by promoting the proposal ${name}.`,
        });
        log.info({ ...about, mode }, 'proposal promoted');
        return;
      }
      case 'leftoverRemoved': {
        const message = `This proposal was deleted, because policy ${result.policyName} was created from a proposal of this name already. That policy was not changed. To allow more programs, edit the policy.`;
        if (result.wasAsked) events.record({ subject, type: 'Normal', reason: 'AlreadyPromoted', message });
        log.info({ ...about, policy: result.policyName }, 'deleted a proposal that was already promoted');
        return;
      }
      case 'failed':
        if (!result.isNew) return;
        events.record({
          subject,
          type: 'Warning',
          reason: 'PromotionFailed',
          message: `The proposal could not be promoted to a policy (${result.failure.reason}): ${result.failure.message}`,
        });
        log.warn({ ...about, ...result.failure }, 'the proposal could not be promoted');
    }
  }

  proposals.onChange(({ key }) => queue.add(key));
  policies.onChange((change) => {
    // Otherwise each write of a policy's status would cost two requests for a proposal that the policy does not cover.
    if (change.type === 'updated' && isDeepStrictEqual(change.value, change.previous)) return;
    const keys = policyKeys(change.value);
    if (change.type === 'updated') keys.push(...policyKeys(change.previous));
    for (const { namespace, name } of keys.flatMap((key) => proposals.byIndex('policy', key)))
      queue.add(`${namespace}/${name}`);
  });
  // Promotion starts only when the policies are cached as well as the proposals. Only a label on the policy shows that
  // a proposal was already promoted, so an earlier start could try to promote it again.
  watches.run(queue, proposals, policies);
  return { depth: () => queue.depth().waiting + queue.depth().running };
}
