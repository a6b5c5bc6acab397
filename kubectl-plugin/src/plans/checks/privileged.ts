// Finds the privileged DaemonSets that a change may break. A network plugin such as Calico copies its scripts at each
// start. A running pod then shows no violation, but its successor would be denied, and the node would have no network.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { listUnseenStarts } from '@runtime-enforcer/api/learning/learning-coverage';
import { areRulesStricter } from '@runtime-enforcer/api/policy/changes/narrowing';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { AFTER_ALL_ENDS, resolveRules, withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { type Pod, toMs } from '../../base/kube-types.ts';
import { describeFile } from '../../forecast/denial-causes.ts';
import { endangersNode } from '../../forecast/forecast.ts';
import { exceptionsOf, toTraces } from '../../forecast/observed-workloads.ts';
import { findStartMs } from '../../forecast/workload-history.ts';
import type { Workload } from '../../model/workload.ts';
import { findEnforcedUntil } from '../policies/enforced-mark.ts';
import { type ChangedNamespace, type CheckInput, type Findings, type Harm, selectHarmful } from './check.ts';
import { type Enforcement, listEnforcements, listSeenPods } from './enforcement.ts';

export function checkPrivileged({ namespaces }: CheckInput): Findings {
  return { harms: namespaces.flatMap((each) => [...findDenied(each), ...findUnseen(each)]) };
}

function findDenied(changed: ChangedNamespace): Harm[] {
  const byWorkload = Map.groupBy(selectHarmful(changed, endangersNode), ({ workload }) => workload);
  return Array.from(byWorkload, ([{ namespace, title }, denials]) => ({
    kind: 'deniedPrivileged',
    namespace,
    subject: `${title} (${[...new Set(denials.map(describeFile))].join(', ')})`,
  }));
}

function findUnseen(changed: ChangedNamespace): Harm[] {
  return changed.namespace.activeWorkloads
    .filter(({ isPrivilegedDaemonSet }) => isPrivilegedDaemonSet)
    .filter((workload) => listEnforcements(changed, workload).some((each) => isUntried(workload, each)))
    .map(({ namespace, title }) => ({ kind: 'unseenPrivileged', namespace, subject: title }));
}

function isUntried(workload: Workload, enforcement: Enforcement): boolean {
  const { change, rulesSinceMs } = enforcement;
  const hasStarted = (pod: Pod): boolean =>
    toMs(pod.metadata.creationTimestamp) > rulesSinceMs && findStartMs(pod) !== undefined;
  if (listSeenPods(workload, enforcement).some(hasStarted)) return false;
  if (isLearnedFromStart(enforcement) || hasException(workload, enforcement)) return false;
  const enforcedUntilMs = change && findEnforcedUntil(workload, enforcement, change);
  const createdMs = toMs((workload.object ?? workload.allPods[0]?.metadata)?.creationTimestamp);
  return enforcedUntilMs === undefined || createdMs > enforcedUntilMs;
}

/** Whether the rules are those of a promoted proposal for which learning saw the container start. */
function isLearnedFromStart({ container, applied, earlier, change, rulesSinceMs }: Enforcement): boolean {
  const { policy } = applied;
  const isStricter = earlier !== undefined && rulesSinceMs === Infinity;
  const isPromoted = change?.proposal !== undefined || policy.metadata.labels.has(PROMOTED_FROM_LABEL);
  if (isStricter || !isPromoted || !policy.spec.rulesByContainer.has(container)) return false;
  const learned = change?.proposal?.status ?? readLearnedCalls(policy);
  return !listUnseenStarts(policy.spec, learned).includes(container);
}

/**
 * Whether somebody has written an exception that only allows this DaemonSet more, and so has looked at what it needs. An
 * exception that forbids something does not count, because a cluster policy also stores stricter rules as exceptions.
 */
function hasException(workload: Workload, { container, applied, change }: Enforcement): boolean {
  const { namespace } = workload;
  // An exception without a namespace, a workload and an image says nothing about this DaemonSet.
  const isMeant = (each: PolicyException): boolean =>
    each.namespace === undefined ? (each.workload ?? each.image) !== undefined : each.namespace === namespace;
  const cluster = change?.cluster?.after;
  const { spec } =
    cluster === undefined
      ? applied.policy
      : toPolicyCopy({ ...cluster, spec: { ...cluster.spec, exceptions: [] } }, namespace);
  const usual = resolveRules({ ...spec, exceptions: [] }, { container }, AFTER_ALL_ENDS);
  const onlyAllows = ({ mode, executables = {} }: PolicyException): boolean => {
    const rules = withSettings(usual, executables);
    return !areRulesStricter(usual, rules) && (mode === 'monitor' || areRulesStricter(rules, usual));
  };
  const exceptions = ((cluster ?? applied.policy).spec.exceptions ?? []).filter(isMeant);
  return exceptionsOf({ ...spec, exceptions }, toTraces(workload, [])).some(onlyAllows);
}
