import { selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { isAutoBound } from '@runtime-enforcer/api/policy/binding';
import { describePodLosses } from '@runtime-enforcer/api/policy/changes/losses';
import {
  type DeclaredContainers,
  findCoverage,
  toDeclaredContainers,
} from '@runtime-enforcer/api/policy/container-coverage';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isConflict } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { kubectl, plugin } from '../../base/command.ts';
import { joinProse, prose, type Prose } from '../../base/prose.ts';
import { labelsOf, type Pod, type PodTemplate, type Workload } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { getPolicy, ignoreForbidden, objectAt } from '../../cluster/objects.ts';
import {
  describeRollout,
  templateOf,
  templatePatch,
  templatePolicy,
  type WorkloadName,
  type WorkloadResource,
  WORKLOADS,
} from '../../cluster/workloads.ts';
import { OPERATOR_LABEL_DANGER } from '../steps/binding-step.ts';
import { describeMissedContainers, predictContainers } from '../../model/missed-containers.ts';
import {
  ALL_PODS_STOP,
  breaksSelector,
  findRolloutBlocker,
  stopsAllPods,
  waitsForReadyPods,
} from '../../model/rollout-progress.ts';
import { warnOfUnreadyPods } from '../stalled-rollout.ts';
import { findKeeper } from '../../model/workload-object.ts';
import { CONTINUE, type PlanStep, type Plan, saying, toWarnings } from '../plan.ts';
import { awaitPods, listOwnPods } from '../rollout-wait.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';

/**
 * How often a patch of a workload is tried when it meets a conflict. Conflicts are common during a rollout, when
 * Kubernetes updates the workload's status several times a second.
 */
const ATTEMPTS = 10;

/**
 * Returns a plan to set the policy label in a workload's pod template, or to remove the label if `policy` is undefined.
 */
export async function planBinding(
  connection: Connection,
  { resource, name }: WorkloadName,
  policy: string | undefined,
): Promise<Plan> {
  const { client, namespace, title, get } = objectAt(connection, resource, name);
  const object = await get();
  const template = templateOf(object, resource);
  if (template.spec?.containers === undefined) {
    throw new PluginError(
      `${title} has no pod template in spec.template, so the plugin cannot change the policy label of its pods`,
      joinProse(describeOperatorWays(namespace, policy), '\n'),
    );
  }
  const before = templatePolicy(object, resource);
  const rollout = awaitPods(connection, { resource, name }, policy);
  const pods = await listOwnPods(connection, resource, object);
  const stall = waitsForReadyPods(object, resource) ? warnOfUnreadyPods(name, pods, policy) : undefined;
  const workload = { kind: resource.kind, name: object.metadata.name };
  const listed = await listPolicies(connection.reader, namespace).catch(ignoreForbidden);
  const binder = policy === undefined ? listed?.find((each) => isAutoBound(each, workload)) : undefined;
  const autoBindWarnings = binder === undefined ? [] : [describeAutoBinding(binder)];
  if (before === policy) {
    const state =
      policy === undefined ? describeUnlabelled(binder, pods) : `is already bound to ${quote(policy)}`;
    const steps: PlanStep[] = [saying(`${title} ${state}.`)];
    if (!findRolloutBlocker(object, resource)) steps.push(rollout);
    const problems =
      policy === undefined ? autoBindWarnings : describeIdlePolicy(listed, policy, template, pods);
    return { notes: [...toWarnings(problems), ...(stall === undefined ? [] : [stall])], steps };
  }
  if (resource.kind === 'Job') {
    throw new PluginError(
      `${title}: the template of a Job cannot be changed`,
      'change the label in the manifest and recreate the Job',
    );
  }
  checkSelector(title, resource, object, policy);
  const wanted = policy === undefined ? undefined : await getPolicy(connection, policy);
  const warnings: Prose[] = [...autoBindWarnings];
  let policies = listed ?? (wanted ? [wanted] : []);
  if (listed === undefined)
    warnings.push(
      'you may not list policies, so the plugin cannot check whether this change lowers protection',
    );
  for (const { unreadable } of policies)
    if (unreadable)
      warnings.push(
        `the plugin cannot check whether this change lowers protection, because ${unreadable.cause}`,
      );
  policies = policies.filter(isReadable);
  const next = predictContainers(template, pods);
  const containers = [...next.auxiliary, ...next.main];
  const keeper = findKeeper(object);
  if (keeper && wanted !== undefined) {
    const ways = joinProse(describeOperatorWays(namespace, policy), ' ');
    warnings.push(prose`${keeper} owns this workload and may remove the label again. ${ways}`);
  } else if (!WORKLOADS.includes(resource)) {
    warnings.push(
      `make sure that the operator of ${resource.kind} replaces the pods when a label of the pod template changes. ${OPERATOR_LABEL_DANGER}`,
    );
  }
  if (wanted !== undefined) warnings.push(...describeMismatches(wanted, next, pods, policies));
  for (const loss of describeRebinding(policies, containers, [before, policy], workload))
    warnings.push(`${LOWERS} ${loss}`);
  if (stopsAllPods(object, resource))
    warnings.push(`${ALL_PODS_STOP}, so the workload is unavailable until a new pod is ready`);

  const from = before === undefined ? '' : ` (currently bound to ${quote(before)})`;
  const [verb, done, what] =
    policy === undefined ? ['unbind', 'Unbound', title] : ['bind', 'Bound', `${title} to ${quote(policy)}`];
  const write = async () => await changeTemplate(client, resource, object, policy);
  return {
    notes: toWarnings(warnings),
    changes: {
      reader: connection.reader,
      // The review finds the policy here even if the user may not list policies.
      policies: wanted === undefined ? [] : [{ before: wanted, after: wanted }],
      bindings: [{ namespace, workload, policy: policy ?? binder?.metadata.name }],
    },
    afterReview: [`This will ${verb} ${what}${from}.`, stall ?? describeRollout(object, resource)],
    question: CONTINUE,
    steps: [{ write, done: [`${done} ${what}.`], would: [`Would ${verb} ${what}.`] }, rollout],
  };
}

/**
 * Describes a workload whose pod template has no policy label, as the rest of a sentence that begins with its name.
 * @param binder the policy that binds the workload through `binding.autoBind`
 */
function describeUnlabelled(binder: WorkloadPolicy | undefined, pods: readonly Pod[]): string {
  if (binder !== undefined) return `is bound to ${quote(binder.metadata.name)} automatically`;
  return pods.some((pod) => !pod.metadata.deletionTimestamp && labelsOf(pod).get(POLICY_LABEL))
    ? 'has no policy label in its pod template, but some of its pods still have the label. Those pods stay bound until they are replaced'
    : 'is not bound to a policy';
}

function describeAutoBinding({ metadata }: WorkloadPolicy): string {
  return `policy ${quote(metadata.name)} gives every new pod of this workload the policy label. To unbind the workload, remove spec.binding.autoBind from the policy, and then replace the pods`;
}

/** Returns a warning if a workload is already bound to a policy that covers none of its containers. */
function describeIdlePolicy(
  policies: readonly WorkloadPolicy[] | undefined,
  name: string,
  template: PodTemplate,
  pods: readonly Pod[],
): string[] {
  const policy = policies?.filter(isReadable).find(({ metadata }) => metadata.name === name);
  const missed = policy && describeMissedContainers(policy, template, pods);
  return missed === undefined ? [] : [missed];
}

/** Returns advice on how to bind or unbind pods that an operator creates, without relabelling a running pod. */
function describeOperatorWays(namespace: string, policy: string | undefined): readonly Prose[] {
  const warning = `Do not change the label ${POLICY_LABEL} in the operator's resource while its pods run. ${OPERATOR_LABEL_DANGER}`;
  if (policy === undefined) {
    return [
      warning,
      prose`If the policy has spec.binding.autoBind, remove that field, and then let the operator replace the pods. To stop denials without replacing a pod: ${plugin`policy monitor POLICY -n ${namespace}`}`,
    ];
  }
  return [
    warning,
    "Instead, set spec.binding.autoBind in the policy, and then let the operator replace the pods. A custom kind must be listed in the chart's value workloadKinds for that.",
    prose`If the cluster has no automatic binding, use a policy that needs no label: ${plugin`protect namespace ${namespace}`}`,
  ];
}

/** Throws a PluginError if the new policy label would not match the workload's `spec.selector`, which is immutable. */
function checkSelector(
  title: string,
  resource: WorkloadResource,
  object: Workload,
  policy: string | undefined,
): void {
  if (!WORKLOADS.includes(resource) || !breaksSelector(object, policy)) return;
  const { name, namespace = '' } = object.metadata;
  throw new PluginError(
    `the policy label of ${title} cannot be changed, because the label is also in spec.selector, which Kubernetes does not let you change`,
    prose`Take the label ${POLICY_LABEL} out of the selector in the manifest. With Kustomize, commonLabels puts it there.\nThen delete the ${resource.kind} without its pods, and apply the manifest again: ${kubectl`delete ${resource.singular}/${name} --cascade=orphan -n ${namespace}`}`,
  );
}

/** The start of a warning that a change weakens protection. The admission webhook uses the same words. */
export const LOWERS = 'this change lowers protection:';

/** Describes the protection that containers lose when their pod's policy label changes from `before` to `after`. */
export function describeRebinding(
  policies: readonly WorkloadPolicy[],
  containers: readonly string[],
  [before, after]: readonly [string | undefined, string | undefined],
  workload?: WorkloadReference,
): readonly string[] {
  const labelled = (name: string | undefined) => ({
    labels: new Map(name === undefined ? [] : [[POLICY_LABEL, name]]),
    policies,
  });
  const subjects = containers.map((container) => ({ container, workload }));
  return describePodLosses(labelled(before), labelled(after), subjects, clusterNowMs());
}

/**
 * Describes the containers that the policy lacks, and the rules that no container uses.
 * @param next the containers that the workload's next pod will have
 */
function describeMismatches(
  policy: WorkloadPolicy,
  next: DeclaredContainers,
  pods: readonly Pod[],
  policies: readonly WorkloadPolicy[],
): readonly string[] {
  const {
    metadata: { name },
    spec,
  } = policy;
  const ofNext = findCoverage(policy, next);
  const ofPods = pods.map((pod) => findCoverage(policy, toDeclaredContainers(pod)));
  const unlisted = [...new Set([ofNext, ...ofPods].flatMap((coverage) => coverage.unlisted))];
  const describeUnused = (container: string): string => {
    const isInPod = ofPods.some(({ unused }) => !unused.includes(container));
    const lacking = isInPod ? 'the pod template has' : 'the pods have';
    return `policy ${name} has rules for container ${container}, but ${lacking} no such container`;
  };
  const effectOn = (container: string): string => {
    if (spec.unlistedContainers === 'deny') return 'may start no program';
    const { applied } = selectAmong({ container, labels: new Map([[POLICY_LABEL, name]]) }, policies);
    const names = applied.map((each) => each.policy.metadata.name);
    return names.length === 0 ? 'stays unrestricted' : `is restricted only by ${names.join(' and ')}`;
  };
  return [
    ...unlisted.map((each) => `container ${each} is not in policy ${name} and ${effectOn(each)}`),
    ...ofNext.unused.map(describeUnused),
  ];
}

/**
 * Sets or removes the policy label in a workload's pod template. A conflict is retried if the spec is unchanged.
 * @param shown the version of the workload for which the user confirmed the change
 * @throws PluginError if the workload's spec has changed since then, or its selector does not allow the label
 */
export async function changeTemplate(
  client: ApiClient,
  resource: WorkloadResource,
  shown: KubeObject,
  policy: string | undefined,
): Promise<void> {
  const { namespace = '', name, uid, generation } = shown.metadata;
  const { title, get } = objectAt({ client, namespace }, resource, name);
  checkSelector(title, resource, shown, policy);
  let known = shown;
  for (let attempt = 1; ; attempt++) {
    try {
      await client.request({
        method: 'PATCH',
        path: objectPath({ resource, namespace, name }),
        patchType: 'application/merge-patch+json',
        body: templatePatch(known, resource, policy ?? null),
      });
      return;
    } catch (cause) {
      if (!isConflict(cause)) throw cause;
      known = await get();
      if (attempt < ATTEMPTS && known.metadata.uid === uid && known.metadata['generation'] === generation)
        continue;
      throw new PluginError(`${title} was modified concurrently`, 'run the command again', { cause });
    }
  }
}
