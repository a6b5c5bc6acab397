// The plans of `unprotect namespace --for` and `unprotect KIND/NAME --for`, and of the buttons Pause and End in the
// browser page. This file finds the policies that apply, and temporary-monitor.ts plans the writes to them.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { mayBindAnyPod } from '@runtime-enforcer/api/resources/policy-outline';
import { readController } from '@runtime-enforcer/api/resources/pod-workload';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isSameWorkload, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNow } from '../../base/cluster-clock.ts';
import { plugin } from '../../base/command.ts';
import { parseEnd } from '../../base/duration.ts';
import { labelsOf } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';
import type { Namespace } from '../../model/namespace.ts';
import { isPartOfOwner, type Workload } from '../../model/workload.ts';
import { workloadNotFound } from '../../model/workload-names.ts';
import { narrowToWorkloads } from '../../model/workload-reader.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import type { Plan } from '../plan.ts';
import { withoutFutileWaits } from './break-glass.ts';
import type { MonitorRequest } from './monitor-request.ts';
import { type MonitorTarget, planTemporaryMonitor, withMissingCopies } from './temporary-monitor.ts';

/** Returns a plan to start, extend or end the temporary monitor mode of whole namespaces. */
export async function planNamespacePause(
  connection: Connection,
  names: readonly string[],
  request: MonitorRequest,
): Promise<Plan> {
  const listed = names.map(async (namespace) => ({
    namespace,
    policies: await listPolicies(connection.reader, namespace),
  }));
  return await planPause(connection, await Promise.all(listed), request, ['namespace', ...names]);
}

/**
 * Returns a plan to start, extend or end the temporary monitor mode of workloads in the connection's namespace. A
 * workload needs no running pod, so a failed Job can be paused before it is run again.
 * @param operands the workloads as the user has typed them, for use in a printed command
 * @throws PluginError if a workload is not found, or is only a part of a workload
 */
export async function planWorkloadPause(
  whole: Connection,
  workloads: readonly WorkloadReference[],
  request: MonitorRequest,
  operands = workloads.map(workloadOperand),
): Promise<Plan> {
  // The exception applies only to the named workloads, so it does not matter which others share their policies.
  const connection = await narrowToWorkloads(whole, workloads);
  const { reader, namespace } = connection;
  const isEnding = parseEnd(request.time, clusterNow()) === undefined;
  const needs = { ...PODS_AND_OBJECTS, policies: 'required', agents: 'installed' } as const;
  const listed = await readNamespace(reader, namespace, needs);
  let lookupError: PluginError | undefined;
  const targets = workloads.map(({ kind, name }): MonitorTarget => {
    const workload = { kind, name };
    const found = findWorkload(listed, workload);
    rejectPart(listed, found, request);
    const error = findLookupError(listed, found);
    if (error === undefined) {
      const applied = listPoliciesOf(listed, found);
      // The workload may have been bound to another policy since the temporary monitor mode began.
      const earlier = isEnding ? listed.policies.filter((each) => namesWorkload(each, workload)) : [];
      return { namespace, workload, policies: [...new Set([...applied, ...earlier])] };
    }
    if (!isEnding) throw error;
    // A temporary monitor mode outlasts its workload, and would apply to the next workload with the same name.
    lookupError ??= error;
    return { namespace, workload, policies: listed.policies };
  });
  const plan = await planPause(connection, targets, request, [...operands, '-n', namespace]);
  const hasWrites = plan.steps?.some((step) => 'write' in step) === true;
  if (lookupError !== undefined && !hasWrites) throw lookupError;
  return plan;
}

async function planPause(
  connection: Connection,
  targets: readonly MonitorTarget[],
  request: MonitorRequest,
  scope: readonly string[],
): Promise<Plan> {
  const places = await withMissingCopies(connection, targets);
  const plan = await planTemporaryMonitor(connection, places, request, scope);
  return await withoutFutileWaits(connection.reader, plan);
}

/** Also finds a workload by another name that an exception may give it, such as the long name of a shortened one. */
function findWorkload(namespace: Namespace, named: WorkloadReference): Workload {
  const exact = namespace.workload(named);
  if (exact.exists) return exact;
  return namespace.workloads.find(({ ref, exists }) => exists && isSameWorkload(named, ref)) ?? exact;
}

/** Returns an error if the workload is unknown, or if some of its policies could be overlooked. */
function findLookupError(namespace: Namespace, workload: Workload): PluginError | undefined {
  if (namespace.forbidden.length > 0)
    return new PluginError(
      `you may not list ${namespace.forbidden.join(', ')}, so the plugin cannot find the policies of the workload`,
      'ask an administrator for access, or switch the whole namespace to monitor mode',
    );
  // Helm may delete the Job of a failed hook. Its violations remain, and the next attempt has the same name.
  const { ref, exists, violations, proposal } = workload;
  const isKnown = exists || violations.length > 0 || proposal !== undefined;
  return isKnown ? undefined : workloadNotFound(ref, namespace.name);
}

/**
 * Throws a PluginError if `workload` is only a part of a workload, such as a pod of a Deployment or a Job of a CronJob.
 * Temporary monitor mode is an exception in the policy, and an exception can only name a whole workload.
 */
function rejectPart(namespace: Namespace, workload: Workload, { time, reason }: MonitorRequest): void {
  const { ref: named, object, exists } = workload;
  if (exists) return;
  const isNamed = (ref?: WorkloadReference) => ref?.kind === named.kind && ref.name === named.name;
  const pod = namespace.pods?.find(
    ({ metadata }) => isNamed({ kind: 'Pod', name: metadata.name }) || isNamed(readController(metadata)),
  );
  const owner = object && isPartOfOwner(object) ? object.owner : undefined;
  const whole = pod ? namespace.refOfPod(pod) : owner;
  if (whole === undefined) return;
  const reasonWords = reason === undefined ? [] : ['--reason', reason];
  throw new PluginError(
    `${workloadOperand(named)} is part of ${workloadOperand(whole)}, and only the whole workload can be switched to monitor mode`,
    plugin`unprotect ${workloadOperand(whole)} -n ${namespace.name} --for ${time} ${reasonWords}`,
  );
}

/** Returns the policies that apply to the workload's pods, or may apply to its next pod. */
function listPoliciesOf(namespace: Namespace, workload: Workload): WorkloadPolicy[] {
  const specs = workload.isActive ? workload.specs : workload.allSpecs;
  const applied = namespace.statesOf(specs).flatMap(({ policies }) => policies.map(({ policy }) => policy));
  const labelled = new Set(specs.map((pod) => labelsOf(pod).get(POLICY_LABEL)));
  // The pods of a finished workload may be gone. Then only its violations show which policies applied to them.
  const inferred = workload.isActive ? [] : workload.violations.map(({ policy }) => policy);
  if (specs.length === 0) inferred.push(...namespace.policies.filter(isImplicit));
  const others = namespace.policies.filter((each) => mayBindAnyPod(each) || labelled.has(each.metadata.name));
  return [...new Set([...applied, ...inferred, ...others])];
}

function namesWorkload({ spec }: WorkloadPolicy, workload: WorkloadReference): boolean {
  return (spec.exceptions ?? []).some((each) => each.workload && isSameWorkload(each.workload, workload));
}
