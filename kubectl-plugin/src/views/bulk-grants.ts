// Gathers what a namespace shows for lib/api's `findBulkGrants`, and words the answer.
import {
  type BulkGrant,
  findBulkGrants,
  type LeftCause,
  type SeparateCause,
  type WorkloadEvidence,
} from '@runtime-enforcer/api/advice/bulk-grants';
import type { AdvisedExec } from '@runtime-enforcer/api/advice/adviser';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { clusterNowMs } from '../base/cluster-clock.ts';
import type { Paragraph } from '../output/paragraphs.ts';
import { WorkloadOrigins } from './lasting-scope.ts';
import { listTraces, type WorkloadTraces } from './observed-workloads.ts';
import { grantCommand } from './violation-remedies.ts';
import { findUnreported } from './workload-findings.ts';
import type { NamespaceWorkloads } from './workload-pods.ts';
import { findEntered } from './workload-readiness.ts';
import { type WorkloadFacts, workloadKeyOf, workloadOfViolation } from './workload-rows.ts';

/** It is constant, so that a later grant adds to the same exceptions. */
export const GRANT_REASON = 'shell commands that monitor mode recorded';
/** Clauses, in the order in which they are printed. */
export const LEFT_CAUSES: Readonly<Record<LeftCause, string>> = {
  intrusion: 'the workload has a dropped program, or a shell command that adds to another',
  denied: 'protect mode denies the shell command',
  opensShell: 'together, the entries would allow any shell command',
  notPlain: 'no plain entry lists the shell command',
  tooLarge: 'together, the entries exceed the limits of a policy',
  noScope: 'the violation names neither a workload nor an image',
  noText: 'the shell command was not recorded',
};
const SEPARATE_CAUSES: Readonly<Record<SeparateCause, string>> = {
  afterLoss: 'evidence was lost, so an operator or a substitution may be an injection',
  addition: 'the shell command adds to another one of its container, as an injection does',
  droppedCaller: 'a program that is not from the image has started the shell',
  token: 'a constant looks like a token',
};
const NO_PLACEHOLDER =
  'No plain entry can have a placeholder for the token, so pass a credential by the environment or a file.';
const AS_CONSTANT = 'If the value is no credential, allow the constant instead:';

type GrantFacts = NamespaceWorkloads &
  Pick<WorkloadFacts, 'name' | 'policies' | 'proposals' | 'areProposalsHidden'>;

/** What the bulk grant does with the active violations of a policy. @param policy one of `facts.policies` */
export function listBulkGrants(
  facts: GrantFacts,
  policy: WorkloadPolicy,
  { omitsSignedEntries = false } = {},
): BulkGrant[] {
  const origins = new WorkloadOrigins(facts);
  const execs = (policy.status?.violations ?? [])
    .filter(({ executablePath }) => hasShellName(executablePath, 'restricted'))
    .map((record) => origins.place(record));
  if (execs.length === 0) return [];
  const workloads = toWorkloadEvidence(facts, policy);
  return findBulkGrants(
    { policy, policies: facts.policies, workloads, omitsSignedEntries, nowMs: clusterNowMs() },
    execs,
  );
}

/** A command for each entry that needs a decision of its own. */
export function adviseOnSeparate(
  { policy, container, scope, separate }: BulkGrant,
  reason = GRANT_REASON,
): Paragraph[] {
  return separate.flatMap(({ cause, settings, token }): Paragraph[] => {
    const lead = `Offered separately, because ${SEPARATE_CAUSES[cause]}.`;
    const commands = [grantCommand(policy, container, settings, scope, reason)];
    if (token === undefined)
      return [{ text: `${lead} To allow a shell command that you know to be the application's:`, commands }];
    if (token.alternative === undefined)
      return [{ text: `${lead} ${NO_PLACEHOLDER} ${AS_CONSTANT}`, commands }];
    const costs = ['it takes any value', ...token.alternative.caveats].join('; ');
    return [
      {
        text: `${lead} To allow the shell command with a placeholder for the token (${costs}):`,
        commands: [grantCommand(policy, container, token.alternative.settings, scope, reason)],
      },
      { text: AS_CONSTANT, commands },
    ];
  });
}

function toWorkloadEvidence(facts: GrantFacts, policy: WorkloadPolicy): WorkloadEvidence {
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
