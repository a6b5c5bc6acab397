// Builds the plan of `policy monitor --workload --for`, which switches a workload to monitor mode in one policy for a
// limited time. The workload does not have to exist yet.
import type { Message } from '../../base/line.ts';
import { prose } from '../../base/prose.ts';
import { RECORDING_COST } from '../../advice/adviser.ts';
import { isImplicit, isTrial, managerOf, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import {
  type MonitorScope,
  setTemporaryMonitor,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { isSameWorkload, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { clusterNow, clusterNowMs } from '../../base/cluster-clock.ts';
import { parseEnd } from '../../base/duration.ts';
import { labelsOf } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Note } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { CLUSTER_POLICIES, ignoreForbidden, objectAt, policyOrOutlineOf } from '../../cluster/objects.ts';
import { describePolicy, findPolicy } from '../../cluster/policy-lookup.ts';
import { policyName } from '../../cluster/resource-names.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { toTemporaryChange, workloadOperand } from '../../rules/policy-exceptions.ts';
import { monitorCommand, recordingCommand } from '../../views/advice/release-steps.ts';
import { policyOperand } from '../../views/advice/violation-remedies.ts';
import { findNamedPods } from '../../model/workload-names.ts';
import { type Plan, reporting } from '../plan.ts';
import { withoutFutileWaits } from './break-glass.ts';
import { findMissingCopyError } from './missing-copy-error.ts';
import type { MonitorRequest } from './monitor-request.ts';
import { planTemporaryMonitor } from './temporary-monitor.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';

/**
 * Returns a plan to start, extend or end the temporary monitor mode of a workload in one policy. The workload's other
 * policies stay as they are. For a cluster policy, the plan suggests recording arguments, but does not turn that on.
 * @throws PluginError if the policy is a trial, or does not apply in the namespace. In the second case, a temporary
 *   monitor mode that a cluster policy still stores can be ended anyway.
 */
export async function planWorkloadMonitor(
  connection: Connection,
  operand: string,
  workload: WorkloadReference,
  request: MonitorRequest,
): Promise<Plan> {
  const { reader, namespace } = connection;
  const until = parseEnd(request.time, clusterNow());
  let stored: KubeObject;
  try {
    stored = await findPolicy(connection, operand);
  } catch (error) {
    if (!(error instanceof PluginError)) throw error;
    if (until === undefined) {
      const closing = await planClosingWithoutCopy(connection, policyName(operand), { namespace, workload });
      if (closing !== undefined) return closing;
    }
    throw (await findMissingCopyError(connection, operand, workload, request)) ?? error;
  }
  const policy = policyOrOutlineOf(stored);
  if (isTrial(policy))
    throw new PluginError(
      `${describePolicy(stored)} is a trial, which only reports and has no mode to change`,
    );
  const places = [{ namespace, workload, policies: [policy] }];
  const plan = await withoutFutileWaits(reader, await planTemporaryMonitor(connection, places, request, []));
  const isOpened = until !== undefined && plan.next !== undefined;
  if (!isOpened) return plan;

  const next: Message[] = [];
  const { executables } = rulesOfWorkload(policy, workload, Date.parse(until) - 1);
  if (isReadable(policy) && managerOf(policy) !== undefined && !isEnabled(executables, 'violationArguments'))
    next.push({
      text: `To record the arguments of the workload's violations for the same time (${RECORDING_COST}):`,
      commands: [recordingCommand(policy, workload, request.time)],
    });
  next.push({
    text: 'The temporary monitor mode ends by itself. To end it earlier, once the policy allows all that the workload needs:',
    commands: [monitorCommand(policyOperand(policy), namespace, workload, '0')],
  });
  const notes = [...(plan.notes ?? []), ...(await describeReach(connection, policy, workload, request))];
  if (policy.unreadable !== undefined) notes.push({ warning: policy.unreadable.cause });
  return { ...plan, notes, next };
}

/**
 * Returns a plan to end a temporary monitor mode in a namespace that was deleted, or that the cluster policy no longer
 * selects. The cluster policy would otherwise apply it again when the namespace returns. Undefined if there is none to
 * end.
 */
async function planClosingWithoutCopy(
  connection: Connection,
  name: string,
  scope: MonitorScope,
): Promise<Plan | undefined> {
  const handle = objectAt(connection, CLUSTER_POLICIES, name);
  const stored = await handle.find().catch(ignoreForbidden);
  const change = toTemporaryChange((exceptions) => setTemporaryMonitor(exceptions, scope, clusterNowMs()));
  if (stored === undefined || change(stored) === undefined) return undefined;
  const subject = `the temporary monitor mode of ${handle.title} for ${describeScope(scope)}`;
  return {
    steps: [{ write: async () => await handle.update(change), ...reporting('Ended', 'end', subject) }],
  };
}

/**
 * Returns the notes to print when a workload is switched to monitor mode in the policy `opened`. One note says if the
 * workload has no pod, because its name may be mistyped. The others name each further policy that is in protect mode
 * for the workload, if that policy applies to all pods or to an existing pod of the workload.
 */
async function describeReach(
  { reader, namespace }: Connection,
  opened: WorkloadPolicy,
  workload: WorkloadReference,
  { time, reason = 'new release' }: MonitorRequest,
): Promise<Note[]> {
  const notes: Note[] = [];
  const listed = await readNamespace(reader, namespace, { ...PODS_AND_OBJECTS, policies: 'required' });
  const pods = findNamedPods(listed, workload).filter(({ podWorkload }) =>
    isSameWorkload(workload, podWorkload),
  );
  if (listed.pods !== undefined && pods.length === 0)
    notes.push(
      `No pod belongs to the workload ${workloadOperand(workload)} in namespace ${namespace} yet. If you expected one, check the name.`,
    );

  const bound = new Set(pods.map(({ pod }) => labelsOf(pod).get(POLICY_LABEL)));
  const { policies } = listed;
  for (const { pod } of pods)
    for (const container of containerNames(pod))
      for (const { policy } of selectAmong({ container, labels: labelsOf(pod) }, policies).applied)
        bound.add(policy.metadata.name);
  for (const other of policies) {
    const { name } = other.metadata;
    const applies = other.spec.binding.allPods === true || bound.has(name);
    if (name === opened.metadata.name || !applies || isTrial(other)) continue;
    const { mode, executables } = rulesOfWorkload(other, workload, clusterNowMs());
    if (mode !== 'protect') continue;
    const title = `policy ${managerOf(other) ?? name}`;
    // A team monitors its own policy to record a release. The wider policies are then all that stops a downloaded
    // program, so print no command that would switch them to monitor mode too.
    if (isImplicit(other) && !isImplicit(opened)) {
      notes.push(
        isEnabled(executables, 'shells')
          ? {
              warning: `${title} stays in protect mode, and denies this workload's shell commands unless that policy lists them too. For a release with new shell commands, see the manual: docs/guides/restrict-a-cluster.md#release-new-shell-commands`,
            }
          : `The ${title} stays in protect mode, so the programs that it forbids are still denied in this workload.`,
      );
      continue;
    }
    const command = monitorCommand(policyOperand(other), namespace, workload, time).with('--reason', reason);
    notes.push({
      warning: prose`${title} still denies programs in this workload. To switch that policy to monitor mode too: ${command}`,
    });
  }
  return notes;
}

/**
 * Returns the policy's rules at the time `atMs` for those containers of the workload that have no rules of their own.
 */
function rulesOfWorkload({ spec }: WorkloadPolicy, workload: WorkloadReference, atMs: number) {
  const { kind, name } = workload;
  return rulesForRecord(spec, { containerName: '', workloadKind: kind, workloadName: name }, atMs);
}
