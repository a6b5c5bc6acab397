import { type Command, kubectl, plugin, toNamespaceWords } from '../base/command.ts';
import { describeListedCredentials } from '../rules/listed-credentials.ts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { findTemporaryProblem } from '@runtime-enforcer/api/policy/cluster-policy';
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { END_NOTICE_MS, isEndAnnounced } from '@runtime-enforcer/api/policy/exceptions/exception-ends';
import { listExceptions, type ListedException } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { describeScope, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { Authorships } from '@runtime-enforcer/api/policy/exceptions/authorship';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { isClusterPause } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { withOnlyRequestedPauses } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { describeEnd } from '../base/duration.ts';
import { clusterWords } from '../plans/policies/namespace-policy.ts';
import { clusterPolicyOf, isNamespaced, isParsed, orError } from '../cluster/objects.ts';
import { counted } from '../output/named.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';
import { monitorCommand } from '../views/advice/release-steps.ts';
import { type CheckedContainers, findCovered, listCheckedContainers } from '../model/exception-coverage.ts';
import { type ClusterFacts, type Finding, itemsOf, operandsOf, subjectOf } from './facts.ts';

type Policy = ClusterWorkloadPolicy | WorkloadPolicy;

/** The kinds of workloads that often have no running pod, so an exception for them is never reported as unused. */
const INTERMITTENT_KINDS: readonly (string | undefined)[] = ['CronJob', 'Job'];

/**
 * Reports exceptions that are invalid, unused or about to end, as well as temporary monitor mode and credentials in
 * policies. If the user may not read cluster policies, their copies in the namespaces are checked instead.
 */
export function checkExceptions(facts: ClusterFacts): readonly Finding[] {
  const { clusterPolicies, policies, boundPods, namespaces, nowMs } = facts;
  const holders: readonly Policy[] = [
    ...itemsOf(clusterPolicies).map(orError(clusterPolicyOf)).filter(isParsed),
    ...itemsOf(policies).filter((each) => !clusterPolicies.ok || managerOf(each) === undefined),
  ];
  // The pauses that users have requested are stored only in the copies, so the cluster policies do not show them.
  const copies = itemsOf(policies)
    .filter((each) => clusterPolicies.ok && managerOf(each) !== undefined)
    .map(withOnlyRequestedPauses);
  const hasExceptions = [...holders, ...copies].some(({ spec }) => (spec.exceptions ?? []).length > 0);
  const containers =
    hasExceptions && boundPods.ok && policies.ok ? listCheckedContainers(namespaces.all) : undefined;
  const findings: Finding[] = [];
  for (const policy of holders) {
    const current = listExceptions(policy, nowMs).filter((each) => !each.hasEnded && each.trial !== true);
    const grants = new Authorships(policy);
    findings.push(
      ...checkStored(policy),
      ...checkCredentials(policy),
      ...current
        .filter(isTemporaryMonitor)
        .map((each) => describeOpening(policy, each, containers ?? new Map(), nowMs)),
      ...current.flatMap((each) => checkEnd(policy, each, grants, nowMs)),
    );
    const unused = current.filter(
      (each) =>
        containers &&
        !isUntilReady(each) &&
        !INTERMITTENT_KINDS.includes(each.workload?.kind) &&
        findCovered(containers, each, each).length === 0,
    );
    if (unused.length === 0) continue;
    findings.push({
      check: 'unused-exceptions',
      severity: 'note',
      subject: subjectOf(policy),
      message: `The policy has ${counted(unused.length, 'exception')} that no running container matches: ${[...new Set(unused.map(describeScope))].join(', ')}. Such an exception may be misspelled, or no longer needed. To list the exceptions:`,
      repair: listCommand(isNamespaced(policy) ? policy.metadata.namespace : undefined),
    });
  }
  for (const copy of copies) {
    const current = listExceptions(copy, nowMs).filter((each) => !each.hasEnded);
    findings.push(...current.map((each) => describeOpening(copy, each, containers ?? new Map(), nowMs)));
  }
  return findings;
}

/** Reports that temporary monitor mode is active. This is only a note, because it is intended and ends by itself. */
function describeOpening(
  policy: Policy,
  opening: ListedException,
  containers: CheckedContainers,
  nowMs: number,
): Finding {
  const { namespace, workload, container, image, until = '', reason, grantedBy } = opening;
  const author = grantedBy === undefined ? '' : ` The switch was made by ${grantedBy}.`;
  let repair = listCommand(namespace);
  if (isClusterPause(opening)) repair = plugin`unprotect ${clusterWords(policy.metadata.name)} --for 0`;
  if (namespace !== undefined && (container ?? image) === undefined) {
    const operand = workload ? [workloadOperand(workload), '-n', namespace] : ['namespace', namespace];
    repair = plugin`unprotect ${operand} --for 0`;
    // The suggested `unprotect` command would fail if the workload no longer exists. So if the workload has no
    // containers, suggest `policy monitor`, which can end temporary monitor mode too.
    const name = isNamespaced(policy) ? policy.metadata.name : `cwp/${policy.metadata.name}`;
    if (workload && findCovered(containers, opening, opening).length === 0)
      repair = monitorCommand(name, namespace, workload, '0');
  }
  return {
    check: 'openings',
    severity: 'note',
    subject: subjectOf(policy),
    message: `Temporary monitor mode applies to ${describeScope(opening)} until ${describeEnd(until, nowMs)}, so the policy denies nothing there.${author}${describeReason(reason)}`,
    repair,
  };
}

/**
 * Warns about an exception that ends soon. There is no warning if the end changes no rule. There is also none for
 * temporary monitor mode, or for an exception that is known to last a day or less, because those are expected to end.
 */
function checkEnd(policy: Policy, exception: ListedException, grants: Authorships, nowMs: number): Finding[] {
  const { until, reason, namespace } = exception;
  if (until === undefined || !hasEnded(exception, nowMs + END_NOTICE_MS)) return [];
  // `listExceptions` has added a `namespace` to the exception. A WorkloadPolicy stores its exceptions without that
  // field, so remove it before `isEndAnnounced` compares the exception with the policy's spec.
  const { namespace: _listed, ...unplaced } = exception;
  const since = exception.since ?? grants.timeOf(exception.key);
  if (!isEndAnnounced(isNamespaced(policy) ? unplaced : exception, policy.spec, since)) return [];
  return [
    {
      check: 'exceptions',
      severity: 'warning',
      subject: subjectOf(policy),
      message: `The exception for ${describeScope(exception)} ends at ${describeEnd(until, nowMs)}. Extend the exception if the workload still needs it.${describeReason(reason)}`,
      repair: listCommand(namespace),
    },
  ];
}

function describeReason(reason: string | undefined): string {
  return reason ? ` The recorded reason is: ${reason}` : '';
}

function checkStored(policy: Policy): Finding[] {
  const message = isNamespaced(policy) ? policy.exceptionProblem : findTemporaryProblem(policy);
  if (message === undefined) return [];
  const removal = { [TEMPORARY_EXCEPTIONS_KEY]: null };
  const patch = JSON.stringify({ metadata: { labels: removal, annotations: removal } });
  const repair = kubectl`patch ${operandsOf(policy)} --type merge -p ${patch}`;
  return [{ check: 'invalid-exceptions', severity: 'error', subject: subjectOf(policy), message, repair }];
}

/**
 * Reports passwords and tokens that are written in a policy. They get the severity `note`, because the policy is still
 * enforced, and a warning would change the exit code of `doctor`.
 */
function checkCredentials(policy: Policy): Finding[] {
  return Array.from(describeListedCredentials(policy.spec), (message) => ({
    check: 'credentials',
    severity: 'note',
    subject: subjectOf(policy),
    message,
    repair: kubectl`edit ${operandsOf(policy)}`,
  }));
}

function listCommand(namespace: string | undefined): Command {
  return plugin`policy exceptions ${toNamespaceWords(namespace)}`;
}
