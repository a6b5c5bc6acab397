import type { AgentPlacement } from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import type { SessionStore } from '../status/pods/session-store.ts';
import type { Admit } from './admission-review.ts';
import { recordAuthors } from './authors.ts';
import { createSessionAdmission } from './exec-sessions.ts';
import type { KnownPolicies } from './known-policies.ts';
import { describeDeniedHandlers } from './denied-handlers.ts';
import { createExceptionAdmission } from './exceptions.ts';
import { describeExcludedNode, withExclusionWarning } from './excluded-node.ts';
import { createPolicyCopyAdmission } from './policy-copy.ts';
import { createNamespaceDefaultAdmission } from './namespace-default.ts';
import { createOwnerReferenceAdmission } from './owner-reference.ts';
import { createPolicyChangeAdmission, describeLabelLosses } from './policy-changes.ts';
import { createPolicyDeletionAdmission } from './policy-deletion.ts';
import { createPolicyLabelAdmission, type UnknownPolicyAction } from './policy-label.ts';
import { createPromoteLabelAdmission } from './promote-label.ts';
import { createBindingAdmission, markUnschedulable, type SchedulingCaches } from './wait-for-agent.ts';

/** Creates the handlers of all admission webhooks, by the URL path that the chart's webhook configurations call. */
export function createWebhooks(options: {
  readonly client: ApiClient;
  readonly policies: KnownPolicies;
  readonly sessions: SessionStore | undefined;
  readonly scheduling?: SchedulingCaches | undefined;
  readonly exemptNamespaces: readonly string[];
  readonly ownNamespace: string;
  readonly unknownPolicy: UnknownPolicyAction;
  readonly types: readonly WorkloadType[];
  /** The node selector and affinity of the agents' DaemonSet. If undefined, an agent is expected on every node. */
  readonly agentPlacement: AgentPlacement | undefined;
}): ReadonlyMap<string, Admit> {
  const { client, policies, ownNamespace, exemptNamespaces, unknownPolicy, types } = options;
  const implicit = { implicitIn: policies.implicitIn, ownNamespace };
  const placed = { client, policies, placement: options.agentPlacement };
  return new Map([
    [
      '/mutate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicyproposal',
      createOwnerReferenceAdmission(client, types),
    ],
    [
      '/validate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicyproposal',
      createPromoteLabelAdmission(client),
    ],
    [
      '/validate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicy',
      createPolicyDeletionAdmission(client, types, { ...implicit, read: policies.read }),
    ],
    ['/mutate-namespace-default', createNamespaceDefaultAdmission(implicit)],
    [
      '/mutate-managed-policy',
      withExclusionWarning(placed, createPolicyCopyAdmission({ client, policies, exemptNamespaces })),
    ],
    ['/mutate-authors', (request) => runInSlices(recordAuthors(request, new Date()))],
    ['/validate-binding', createBindingAdmission(policies, options.scheduling)],
    ['/mutate-waiting-pod', (request) => Promise.resolve(markUnschedulable(request))],
    ['/validate-session', createSessionAdmission(client, options.sessions)],
    ['/validate-allow-lists', createExceptionAdmission(createPolicyChangeAdmission(policies))],
    [
      '/validate-policy-label',
      createPolicyLabelAdmission({
        unknownPolicy,
        policyExists: policies.exists,
        describeDenials: async (template, signal) => [
          ...(await describeDeniedHandlers(policies, template, signal)),
          ...(await describeExcludedNode(placed, template, signal)),
        ],
        describeLosses: (change, signal) => describeLabelLosses(policies, change, signal),
      }),
    ],
  ]);
}
