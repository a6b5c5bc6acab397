// Warns of a pod that names a node without an agent, and so leaves its policy. It never refuses the pod.

import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { MAX_CONTAINERS } from '@runtime-enforcer/api/resources/limits';
import { toOwnedPod, workloadOfPod } from '@runtime-enforcer/api/resources/pod-workload';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import {
  type AgentPlacement,
  describeExclusion,
  findExclusion,
  losesProtection,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, ConnectionError } from '@runtime-enforcer/kube/api-error';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, NODES } from '@runtime-enforcer/kube/resource-path';
import type { Admit } from './admission-review.ts';
import { type PolicySource, readTemplatePolicies, type ReviewedTemplate } from './template-policies.ts';

/** A slow answer must not use up the time of the webhook, which has other results to return. */
const LOOKUP_MS = 1_000;

interface ExclusionSources {
  readonly client: ApiClient;
  readonly policies: PolicySource;
  /** Undefined: no node is excluded. */
  readonly placement: AgentPlacement | undefined;
}

/** Adds the warning for a pod without a policy label. The webhook of that label warns of the others. */
export function withExclusionWarning(sources: ExclusionSources, admit: Admit): Admit {
  return async (request, signal) => {
    const verdict = await admit(request, signal);
    const { namespace, object } = request;
    if (object === undefined || object.metadata.labels?.[POLICY_LABEL] !== undefined) return verdict;
    const workload = workloadOfPod(toOwnedPod(object.metadata));
    const pod = { namespace, workload, label: undefined, podSpec: object['spec'] };
    const warnings = await describeExcludedNode(sources, pod, signal);
    return warnings.length === 0 ? verdict : { ...verdict, warnings };
  };
}

/** At most one warning. There is none if the policy or the node cannot be read: the alert still follows. */
export async function describeExcludedNode(
  sources: ExclusionSources,
  template: ReviewedTemplate,
  signal: AbortSignal,
): Promise<string[]> {
  const { client, placement } = sources;
  const nodeName = isJsonObject(template.podSpec) ? template.podSpec['nodeName'] : undefined;
  if (placement === undefined || typeof nodeName !== 'string' || !isDnsSubdomain(nodeName)) return [];
  const limited = AbortSignal.any([signal, AbortSignal.timeout(LOOKUP_MS)]);
  try {
    const policy = await findProtectingPolicy(sources, template, limited);
    if (policy === undefined) return [];
    // Only the leader watches nodes, and the controller may list them but not get them.
    const { objects } = await listAllPages(client, {
      path: collectionPath(NODES),
      query: { fieldSelector: `metadata.name=${nodeName}` },
      as: 'PartialObjectMetadataList',
      signal: limited,
    });
    const [node] = objects;
    const labels = new Map(Object.entries(node?.metadata.labels ?? {}));
    const reason = node && findExclusion({ name: nodeName, labels }, placement);
    if (reason === undefined) return [];
    return [
      `WorkloadPolicy ${quote(policy)} will not be enforced on node ${quote(nodeName)}: ${describeExclusion(reason)}`,
    ];
  } catch (error) {
    if (error instanceof ApiError || error instanceof ConnectionError || limited.aborted) return [];
    throw error;
  }
}

/** The name of a policy that denies in one of the containers. */
async function findProtectingPolicy(
  { policies }: ExclusionSources,
  template: ReviewedTemplate,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { workload, podSpec } = template;
  const policiesOf = await readTemplatePolicies(policies, template, signal);
  for (const [container, fields] of containersOf(podSpec).entries().take(MAX_CONTAINERS)) {
    const image = typeof fields['image'] === 'string' ? fields['image'] : undefined;
    const applied = policiesOf({ container, image, nowMs: Date.now() });
    const denying = applied.find(({ mode }) => losesProtection(workload.kind, mode));
    if (denying !== undefined) return denying.policy.metadata.name;
  }
  return undefined;
}
