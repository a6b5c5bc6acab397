// Collects the facts about a namespace that `policy allow --from-violations -A` needs. From them, `findBulkExceptions`
// in lib/api decides which recorded shell commands to allow.
import { type BulkException, findBulkExceptions, type WorkloadEvidence } from '../advice/bulk-exceptions.ts';
import type { AdvisedExec } from '../advice/adviser.ts';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { forecast } from './forecast.ts';
import { listKnownExecs } from './known-execs.ts';
import type { Namespace } from '../model/namespace.ts';
import { findEntered } from './exec-roles.ts';

/**
 * The default `reason` of the exceptions that `policy allow --from-violations -A` adds. It never varies, so a later run
 * extends the same exceptions instead of adding new ones.
 */
export const BULK_REASON = 'shell commands that monitor mode recorded';

/**
 * Returns the shell commands that `policy allow --from-violations -A` would allow or leave out for one policy.
 * @param policy one of `facts.policies`
 */
export function listBulkExceptions(
  facts: Namespace,
  policy: WorkloadPolicy,
  { omitsSignedEntries = false } = {},
): BulkException[] {
  const execs = (policy.status?.violations ?? [])
    .filter(({ executablePath }) => hasShellName(executablePath, 'restricted'))
    .map((record) => facts.place(record));
  if (execs.length === 0) return [];
  const workloads = toWorkloadEvidence(facts, policy);
  return findBulkExceptions(
    { policy, policies: facts.policies, workloads, omitsSignedEntries, nowMs: clusterNowMs() },
    execs,
  );
}

function toWorkloadEvidence(facts: Namespace, policy: WorkloadPolicy): WorkloadEvidence {
  // Signs of an attack can be in the learned files that the policy forbids, and in any learned start of a shell.
  const forbidden = new Set(forecast(facts, { after: [policy] }).map(({ exec }) => exec));
  const learned = facts.workloads
    .flatMap((workload) => (workload.isExempt ? [] : listKnownExecs(workload)))
    .filter(
      ({ source, exec }) => source === 'learning' && (exec.caller !== FIRST_PROGRAM || forbidden.has(exec)),
    )
    .map(({ exec }): AdvisedExec => ({ ...exec, isLearned: true }));
  const isEnteredOnlyBySessions = (exec: AdvisedExec): boolean => {
    const workload = facts.workloadOfRecord({ podName: '', ...exec });
    return facts.pods !== undefined && !findEntered(workload).has(exec.containerName);
  };
  const listCreationTimes: WorkloadEvidence['listCreationTimes'] = (ref) => {
    const { object, allPods, proposal } = facts.workload(ref);
    if (object === undefined || facts.pods === undefined || facts.areProposalsHidden) return undefined;
    const others = proposal === undefined ? allPods : [...allPods, proposal];
    return [object.creationTimestamp, ...others.map(({ metadata }) => metadata.creationTimestamp)];
  };
  return { learned, isEnteredOnlyBySessions, listCreationTimes };
}
