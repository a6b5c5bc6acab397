// Warns of pods that will not start in protect mode because no agent can check them, such as pods under gVisor.
import { isStaticPod, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { eventsOfPod, imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { distinct } from '../../base/prose.ts';
import { type Command, plugin } from '../../base/command.ts';
import { narrowestScope } from '../../evidence/narrow-scope.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { labelsOf, type Pod, textOf, textsOf } from '../../base/kube-types.ts';
import type { Warning } from '../../base/terminal.ts';
import { listObjects } from '../../cluster/objects.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { listPoliciesAfter, type PreviewTarget } from '../policies/protection-preview.ts';
import { PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';

const RUNTIME_CLASSES = { group: 'node.k8s.io', version: 'v1', plural: 'runtimeclasses' };
/**
 * Matches the usual names of RuntimeClass handlers that run pods on a kernel of their own, where the agent sees no
 * exec. A handler with another name is recognized only once an agent has reported it in an Event.
 */
const SANDBOX_NAME = /gvisor|runsc|kata/i;

/**
 * Warns of each workload whose new pods would be refused in protect mode, because no agent can check them. Each warning
 * has the commands that keep the workload in monitor mode.
 */
export async function previewRefusals(
  client: ApiClient,
  allTargets: readonly PreviewTarget[],
): Promise<Warning[]> {
  const targets = allTargets.filter(({ policy }) => hasProtectMode(policy.spec));
  if (targets.length === 0) return [];
  const findCause = await readCauses(client, targets);
  const warnings: Warning[] = [];
  for (const target of targets) {
    const { namespace, name } = target.policy.metadata;
    const policies = listPoliciesAfter(target);
    for (const { title, specs, isExempt } of target.namespace.activeWorkloads) {
      if (isExempt) continue;
      let cause: string | undefined;
      const commands: Command[] = [];
      for (const pod of specs) {
        const ofPod = findCause(pod);
        if (ofPod === undefined) continue;
        for (const scope of listRefusedScopes(pod, target.namespace.refOfPod(pod), target.policy, policies)) {
          cause ??= ofPod;
          commands.push(plugin`policy monitor ${name} ${scope} -n ${namespace}`);
        }
      }
      if (cause === undefined) continue;
      warnings.push({
        warning: `${title}: protect mode refuses to start its pods, because the agent cannot check them (${cause}). To let them start unchecked, run:`,
        commands: distinct(commands),
      });
    }
  }
  return warnings;
}

/** Runs {@link previewRefusals} for a single policy, given as it will be after the change. */
export async function previewRefusalsOf(client: ApiClient, policy: WorkloadPolicy): Promise<Warning[]> {
  const needs = {
    ...PODS_AND_OBJECTS,
    policies: 'optional',
    events: 'optional',
    agents: 'installed',
  } as const;
  const namespace = await readNamespace(client, policy.metadata.namespace, needs);
  return await previewRefusals(client, [{ namespace, policy }]);
}

/** Returns a function that says why no agent can check a pod or a pod template, if that is known. */
async function readCauses(client: ApiClient, targets: readonly PreviewTarget[]) {
  const hasClasses = targets.some(({ namespace }) =>
    namespace.specs.some(({ spec }) => spec?.runtimeClassName !== undefined),
  );
  const events = targets.flatMap(({ namespace }) => namespace.containerEvents ?? []);
  const classes = hasClasses
    ? ((await listObjects(client, RUNTIME_CLASSES, undefined).catch(ignoreUnreadable)) ?? [])
    : [];
  const handlers = new Map(classes.map((each) => [each.metadata.name, textOf(each['handler'])]));
  const unenforceable = Map.groupBy(
    events.filter(({ reason }) => reason === CONTAINER_EVENT.notEnforceable),
    ({ podName }) => podName,
  );
  return ({ metadata, spec }: Pod): string | undefined => {
    const name = spec?.runtimeClassName ?? '';
    if (SANDBOX_NAME.test(handlers.get(name) ?? name)) return `RuntimeClass ${name} has a kernel of its own`;
    return eventsOfPod(metadata, spec?.nodeName, unenforceable.get(metadata.name) ?? [])[0]?.message;
  };
}

/**
 * Finds the containers of a pod that would not start in protect mode, because no agent can check them. For each one,
 * yields a `--workload` or `--image` option. Passing that option to `policy monitor` lets the container start, also in
 * later pods of the workload.
 */
function* listRefusedScopes(
  pod: Pod,
  workload: PodWorkload,
  policy: WorkloadPolicy,
  policies: readonly WorkloadPolicy[],
): Generator<string[]> {
  const ofPod = {
    workload,
    labels: labelsOf(pod),
    isStatic: isStaticPod(textsOf(pod.metadata.annotations)),
    hostNetwork: pod.spec?.hostNetwork === true,
  };
  for (const [container, image] of imagesOf(pod)) {
    const { applied } = selectAmong({ ...ofPod, container, image }, policies);
    if (!applied.some((each) => each.policy === policy && each.mode === 'protect' && each.isRefusable))
      continue;
    const scope = narrowestScope({ workloadKind: workload.kind, workloadName: workload.name, image });
    if (scope?.image !== undefined) yield ['--image', scope.image];
    else yield ['--workload', workloadOperand(scope?.workload ?? workload)];
  }
}
