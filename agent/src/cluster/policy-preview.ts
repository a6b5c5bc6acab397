// Finds out which containers must not start unchecked, for a new agent that does not own its node yet. It watches the
// policies without loading them into the kernel, and decides by the same rules as the agent that owns the node.

import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { readAgentPod } from '../containers/own-pods.ts';
import { createImplicitPolicies } from '../containers/container-policies.ts';
import { createPolicySelector } from '../node/policy-selector.ts';
import type { PolicyUser } from '../node/policy-source.ts';
import { RefusalRules } from '../node/refusal-rules.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { RunOptions } from '../options/run-options.ts';
import { PolicyWatch } from './policy-watch.ts';

const FETCH_CHECK_MS = 250;

export interface PolicyPreview {
  /** Resolves when the API server has listed the policies, and has delivered those that are `required`. */
  readonly listed: Promise<void>;
  /** Reads the policies that apply to the namespaces of these pods. Waits only briefly, and never rejects. */
  prepare(pods: readonly NriPodSandbox[]): Promise<void>;
  /** Whether the container must be refused rather than start unchecked. */
  isProtected(pod: NriPodSandbox, container: NriContainer): boolean;
  stop(): Promise<void>;
}

export function startPolicyPreview(parts: {
  readonly client: ApiClient;
  readonly options: Pick<RunOptions, 'failOpen' | 'policyFailOpen'>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
  /** The keys of policies that this agent could not fetch when it last owned the node. */
  readonly required?: readonly string[];
}): PolicyPreview {
  const { client, options, log, failures, required = [] } = parts;
  const implicit = createImplicitPolicies();
  const watch = new PolicyWatch({
    client,
    applier: {
      apply: (policy) => Promise.resolve(void implicit.update(toPolicyKey(policy.metadata), policy)),
      reject: () => Promise.resolve(),
      remove: (key) => Promise.resolve(void implicit.update(key, undefined)),
    },
    // Lower the watch's informational messages to debug level. The agent logs the same messages again when it owns the
    // node and loads the policies.
    log: {
      debug: (fields, message) => log.debug(fields, message),
      info: (fields, message) => log.debug(fields, message),
      warn: (fields, message) => log.warn(fields, message),
      error: (fields, message) => log.error(fields, message),
    },
    failures,
  });
  const rules = new RefusalRules({
    policies: watch,
    select: createPolicySelector({
      policy: (key) => watch.policy(key),
      implicitIn: (namespace) => implicit.of(namespace),
      ownPod: readAgentPod(process.env),
    }),
    failOpen: options.failOpen,
    policyFailOpen: options.policyFailOpen,
  });
  let isStopped = false;
  const fetchRequired = async (): Promise<void> => {
    const users = required
      .map(parsePolicyKey)
      .map(({ namespace, name }) => ({ namespace, labels: new Map([[POLICY_LABEL, name]]) }));
    await watch.prepareRunning(users);
    // The watch retries a failed request by itself, and no longer lists a policy that was deleted.
    const isWaiting = (): boolean => !isStopped && watch.unfetched().length > 0;
    while (isWaiting()) await delay(FETCH_CHECK_MS);
  };
  watch.start();
  return {
    listed: watch.loaded.then(fetchRequired),
    async prepare(pods) {
      await Promise.all(pods.map((pod) => watch.prepare(withoutNamedPolicy(pod))));
    },
    isProtected: (pod, container) => rules.settingWhenLate(pod, container)?.isOpen === false,
    stop() {
      isStopped = true;
      return watch.stop();
    },
  };
}

/**
 * Returns a pod without its policy label, so that the policy which the label names is not fetched. That policy is not
 * needed here, because the containers of a pod with the label are refused whatever the policy says, unless
 * `NRI_FAILOPEN` or `POLICY_FAILOPEN` lets them start.
 */
function withoutNamedPolicy({ namespace, labels, annotations }: NriPodSandbox): PolicyUser {
  const others = new Map(labels);
  others.delete(POLICY_LABEL);
  return { namespace, labels: others, annotations };
}
