// Collects the facts about a namespace that `policy allow --from-violations -A` needs. From them, `findBulkExceptions`
// in lib/api decides which recorded shell commands to allow.
import { type BulkException, findBulkExceptions, type WorkloadEvidence } from '../advice/bulk-exceptions.ts';
import type { AdvisedExec } from '../advice/adviser.ts';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { WorkloadOrigins } from '../model/lasting-scope.ts';
import { listTraces, type WorkloadTraces } from './observed-workloads.ts';
import { findUnreported } from './workload-findings.ts';
import type { NamespaceWorkloads } from '../model/workload-pods.ts';
import { findEntered } from './workload-readiness.ts';
import { type WorkloadFacts, workloadKeyOf, workloadOfViolation } from '../model/workload-rows.ts';

/**
 * The default `reason` of the exceptions that `policy allow --from-violations -A` adds. It never varies, so a later run
 * extends the same exceptions instead of adding new ones.
 */
export const BULK_REASON = 'shell commands that monitor mode recorded';

type AllowFacts = NamespaceWorkloads &
  Pick<WorkloadFacts, 'name' | 'policies' | 'proposals' | 'areProposalsHidden'>;

/**
 * Returns the shell commands that `policy allow --from-violations -A` would allow or leave out for one policy.
 * @param policy one of `facts.policies`
 */
export function listBulkExceptions(
  facts: AllowFacts,
  policy: WorkloadPolicy,
  { omitsSignedEntries = false } = {},
): BulkException[] {
  const origins = new WorkloadOrigins(facts);
  const execs = (policy.status?.violations ?? [])
    .filter(({ executablePath }) => hasShellName(executablePath, 'restricted'))
    .map((record) => origins.place(record));
  if (execs.length === 0) return [];
  const workloads = toWorkloadEvidence(facts, policy);
  return findBulkExceptions(
    { policy, policies: facts.policies, workloads, omitsSignedEntries, nowMs: clusterNowMs() },
    execs,
  );
}

function toWorkloadEvidence(facts: AllowFacts, policy: WorkloadPolicy): WorkloadEvidence {
  let traces: ReadonlyMap<string, WorkloadTraces> | undefined;
  const tracesOf = (key: string): WorkloadTraces | undefined => {
    traces ??= new Map(listTraces(facts, []).map((each) => [each.key, each]));
    return traces.get(key);
  };
  const learned: AdvisedExec[] = [];
  for (const proposal of facts.proposals) {
    const own = tracesOf(workloadKeyOf(proposal));
    if (own === undefined) continue;
    const subject = { ...own, template: own.object?.template };
    for (const { source, exec } of findUnreported({ policy, policies: facts.policies }, subject, proposal))
      if (source === 'learning') learned.push({ ...exec, isLearned: true });
  }
  const isEnteredOnlyBySessions = (exec: AdvisedExec): boolean => {
    const { object, pods = [] } = tracesOf(workloadOfViolation({ podName: '', ...exec })) ?? {};
    const specs = object === undefined ? pods : [object.template, ...pods];
    return facts.pods !== undefined && !findEntered(specs).has(exec.containerName);
  };
  const listCreationTimes: WorkloadEvidence['listCreationTimes'] = ({ kind, name }) => {
    const key = `${kind}/${name}`;
    const { object, pods = [] } = tracesOf(key) ?? {};
    if (object === undefined || facts.pods === undefined || facts.areProposalsHidden === true)
      return undefined;
    const proposals = facts.proposals.filter((proposal) => workloadKeyOf(proposal) === key);
    const others = [...pods, ...proposals].map(({ metadata }) => metadata.creationTimestamp);
    return [object.creationTimestamp, ...others];
  };
  return { learned, isEnteredOnlyBySessions, listCreationTimes };
}
