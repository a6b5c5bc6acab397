import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { type Command, kubectl, plugin } from '../base/command.ts';
import { AGENT_PLUGIN, pluginRequirement, REQUIRED_PLUGINS_ANNOTATION } from './required-plugins.ts';
import { groupsOf } from '../base/groups.ts';
import { isFinished, type Pod, textsOf } from '../base/kube-types.ts';
import { toExportCommand } from '../plans/steps/binding-step.ts';
import type { PodAndState } from '../model/pod-protection.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';
import {
  type ClusterFacts,
  type Finding,
  itemsOf,
  listLabelledPods,
  type Problem,
  targetOf,
} from './facts.ts';

/**
 * `doctor` reports each workload separately if at most this many have the same problem. Otherwise it reports them
 * together.
 */
const MAX_LISTED_WORKLOADS = 5;

/**
 * Reports pods whose policy is not enforced for a reason specific to the pod, such as a missing policy. Other checks
 * report problems of whole nodes and of policies.
 */
export function checkPods(facts: ClusterFacts): readonly Finding[] {
  const { pods, unreadablePolicies } = facts;
  const unenforced: (PodAndState & { readonly why: string })[] = [];
  for (const pod of itemsOf(pods)) {
    if (pod.enforcement.state !== 'notEnforced' || pod.enforcementProblem !== undefined) continue;
    // Pods whose policy cannot be parsed are skipped, because `checkReadable` reports that policy.
    if (unreadablePolicies.has(`${pod.namespace}/${pod.policyName}`)) continue;
    unenforced.push({ ...pod, why: pod.enforcement.why });
  }
  return groupsOf(unenforced, ({ why }) => why).flatMap((ofCause) => {
    const alike = groupsOf(ofCause, ({ namespace, workloadKind, workloadName, policyName }) =>
      JSON.stringify([namespace, workloadKind, workloadName, policyName]),
    );
    const isSummary = alike.length > MAX_LISTED_WORKLOADS;
    return (isSummary ? [ofCause] : alike).map((group): Finding => {
      const [pod] = group;
      const subject = isSummary
        ? `${group.length} pods of ${alike.length} workloads, such as ${podsSubject(pod, 1)}`
        : podsSubject(pod, group.length);
      const which = pod.policies.length > 1 ? 'One of the policies' : `Policy "${pod.policyName}"`;
      const others = isSummary ? ' The command "status --pods -A" lists all affected pods.' : '';
      const message = `${which} is not enforced: ${pod.why.replace(/\.$/, '')}.${others}`;
      const repair = pod.policy
        ? kubectl`describe pod ${pod.podName} -n ${pod.namespace}`
        : repairWithoutPolicy(pod, facts);
      return { check: 'unbound-pods', severity: 'error', subject, message, repair };
    });
  });
}

/** Names the pods that a problem concerns, as in `Pod shop/web-1` or `3 pods of Deployment shop/web`. */
function podsSubject(pod: PodAndState, count: number): string {
  const { namespace, podName, workloadKind, workloadName } = pod;
  return count === 1
    ? `Pod ${namespace}/${podName}`
    : `${count} pods of ${workloadKind} ${namespace}/${workloadName}`;
}

/**
 * Returns the command that `doctor` suggests for a pod whose label names a missing policy. If a proposal has the name
 * of that policy, the command promotes the proposal, or exports it if a tool such as Argo CD manages the workload.
 * Otherwise the command removes the label from the workload, or deletes the pod or its Job.
 */
function repairWithoutPolicy(pod: PodAndState, { proposals, namespaces }: ClusterFacts): Command {
  const { namespace, podName, policyName, workloadKind, workloadName } = pod;
  const isProposed = itemsOf(proposals).some(
    ({ metadata }) => metadata.namespace === namespace && metadata.name === policyName,
  );
  const owner = namespaces.of(namespace).workload({ kind: workloadKind, name: workloadName });
  if (isProposed && owner.object?.tool !== undefined) return toExportCommand(policyName, namespace);
  if (isProposed) return plugin`promote ${policyName} -n ${namespace}`;
  if (owner.policyName === undefined) return kubectl`delete pod ${podName} -n ${namespace}`;
  // A Job cannot be unbound, because its pod template cannot be changed, so it must be deleted.
  return workloadKind === 'Job'
    ? kubectl`delete job ${workloadName} -n ${namespace}`
    : plugin`unbind ${workloadOperand(owner.ref)} -n ${namespace}`;
}

/**
 * Checks the pod annotation that lists the NRI plugins without which the runtime must not start a container. Reports a
 * pod if the annotation is invalid, or if it requires the agent for only some of the pod's containers. Only pods with a
 * policy label are checked.
 */
export function checkRequiredPlugins(facts: ClusterFacts): readonly Finding[] {
  const problems = listLabelledPods(facts).flatMap((each) =>
    problemsOf(each.pod).map((problem) => ({ ...each, problem })),
  );
  const alike = groupsOf(problems, ({ workload, problem }) =>
    JSON.stringify([workload.title, problem.message]),
  );
  return alike.map((group): Finding => {
    const [{ pod, workload, problem }] = group;
    const subject =
      group.length === 1 ? `Pod ${objectKey(pod)}` : `${group.length} pods of ${workload.title}`;
    const repair = kubectl`get pod ${targetOf(pod)} -o jsonpath='{.metadata.annotations}'`;
    return { check: 'required-plugins', ...problem, subject, repair };
  });
}

function problemsOf(pod: Pod): readonly Problem[] {
  if (isFinished(pod)) return [];
  const annotations = textsOf(pod.metadata.annotations);
  const containers = [...(pod.spec?.initContainers ?? []), ...(pod.spec?.containers ?? [])];
  const requirements = containers.map(({ name: container }) => ({
    container,
    requirement: pluginRequirement(annotations, container),
  }));
  const asksForAgent = [...annotations].some(
    ([name, value]) => name.startsWith(REQUIRED_PLUGINS_ANNOTATION) && value.includes(AGENT_PLUGIN),
  );
  const byAnnotation = Map.groupBy(requirements, ({ requirement }) => requirement?.annotation);
  return [...byAnnotation].flatMap(([annotation, group]): readonly Problem[] => {
    const requirement = group[0]?.requirement;
    const isOne = group.length === 1;
    const who = `${isOne ? 'container' : 'containers'} ${group.map(({ container }) => container).join(', ')}`;
    if (requirement !== undefined && requirement.plugins === undefined) {
      const message = `The annotation ${requirement.annotation} is not a YAML list of the names of NRI plugins, so a container runtime that has NRI's validator turned on refuses ${who}.`;
      return [{ severity: 'error', message }];
    }
    if (!asksForAgent || requirement?.plugins?.includes(AGENT_PLUGIN) === true) return [];
    const them = isOne ? 'it' : 'them';
    const cause =
      annotation === undefined
        ? `no annotation ${REQUIRED_PLUGINS_ANNOTATION} applies to ${them}`
        : `the annotation ${annotation} applies to ${them} and does not list ${AGENT_PLUGIN}`;
    const message = `An annotation of the pod requires the agent, but the runtime starts ${who} even while no agent is connected, because ${cause}. Such a container runs unchecked until the agent is back.`;
    return [{ severity: 'warning', message }];
  });
}
