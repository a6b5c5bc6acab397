// Finds the containers that could no longer start after a change, because their entrypoint would be denied or is unknown.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { listUnseenStarts } from '@runtime-enforcer/api/learning/learning-coverage';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { labelsOf, type Pod } from '../../base/kube-types.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { REPORT_DELAY_MS } from '../../evidence/observation.ts';
import { stopsContainer } from '../../forecast/forecast.ts';
import { findStartMs } from '../../forecast/workload-history.ts';
import { type Namespace, refOfProposal } from '../../model/namespace.ts';
import { type ChangedNamespace, type CheckInput, type Findings, type Harm, selectHarmful } from './check.ts';

export function checkEntrypoints({ namespaces }: CheckInput): Findings {
  return { harms: namespaces.flatMap((each) => [...findDenied(each), ...findUnseen(each)]) };
}

function findDenied(changed: ChangedNamespace): Harm[] {
  return selectHarmful(changed, stopsContainer).map(({ exec, workload }) => ({
    kind: 'deniedEntrypoint',
    namespace: workload.namespace,
    subject: `${exec.executablePath} (container ${exec.containerName} of ${workload.title})`,
  }));
}

/** Finds the containers that get a learned allow-list in protect mode, although nothing has seen them start. */
function findUnseen({ namespace, policies, bindings, policiesAfter }: ChangedNamespace): Harm[] {
  const subjects: string[] = [];
  const add = (policy: WorkloadPolicy, containers: readonly string[]): void => {
    const isOneOfMany = policies.length + bindings.length > 1;
    subjects.push(
      ...containers.map((each) => (isOneOfMany ? `${each} of policy ${policy.metadata.name}` : each)),
    );
  };
  for (const { before, after, proposal } of policies) {
    if (proposal !== undefined) add(after, listUnseenInProposal(namespace, proposal));
    else
      add(
        after,
        listUnseenInPolicy(namespace, after).filter((each) => !before || !isProtected(before, each)),
      );
  }
  for (const binding of bindings) {
    const policy = policiesAfter.find(({ metadata }) => metadata.name === binding.policy);
    if (policy !== undefined) add(policy, listUnseenInPolicy(namespace, policy));
  }
  return subjects.map((subject) => ({ kind: 'unseenEntrypoint', namespace: namespace.name, subject }));
}

/** A container that neither the workload's template nor one of its pods has any more does not count. */
function listUnseenInProposal(namespace: Namespace, proposal: WorkloadPolicyProposal): string[] {
  const containers = listUnseenStarts(proposal.spec, proposal.status);
  const { specs } = namespace.workload(refOfProposal(proposal));
  if (namespace.areWorkloadsHidden || specs.length === 0) return containers;
  return containers.filter((each) => specs.some((pod) => containerNames(pod).includes(each)));
}

function listUnseenInPolicy({ pods }: Namespace, policy: WorkloadPolicy): string[] {
  const unseen = listUnseenStarts(policy.spec, readLearnedCalls(policy));
  // If a pod has started under the policy, an entrypoint that the policy lacks would be among the violations.
  const hasStarted = (pod: Pod): boolean =>
    labelsOf(pod).get(POLICY_LABEL) === policy.metadata.name &&
    (findStartMs(pod) ?? Infinity) + REPORT_DELAY_MS <= clusterNowMs();
  if (unseen.length === 0 || pods === undefined || pods.some(hasStarted)) return [];
  return unseen.filter((each) => isProtected(policy, each));
}

function isProtected({ spec }: WorkloadPolicy, container: string): boolean {
  return resolveRules(spec, { container }, AFTER_ALL_ENDS).mode === 'protect';
}
