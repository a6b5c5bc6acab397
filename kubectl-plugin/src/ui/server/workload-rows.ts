import { findNamespaceDefault, isRestricted } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { workloadOfProposal, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { containerNames, templateOf, type WorkloadResource } from '../../cluster/workloads.ts';
import { controllerOf, type Pod } from '../../base/kube-types.ts';
import { compareText } from '../../output/named.ts';
import { type PodProtection, podProtections, type ProtectionFacts } from '../../cluster/pod-protection.ts';
import { STATES, type WorkloadRow } from './protocol.ts';

export const TEMPLATE_HASH_LABEL = 'pod-template-hash';

/** `Kind/name` */
type WorkloadKey = string;
type Verdict = Pick<WorkloadRow, 'state' | 'note'>;

export interface WorkloadObject {
  readonly key: WorkloadKey;
  readonly owner: WorkloadKey | undefined;
  /** The pod template as a pod. Its name is the key, which no real pod can have. */
  readonly template: Pod;
}

/** The objects of one namespace. */
export interface WorkloadFacts extends Pick<
  ProtectionFacts,
  'agentNodes' | 'productNamespaces' | 'containerEvents'
> {
  readonly name: string;
  readonly policies: readonly WorkloadPolicy[];
  readonly proposals: readonly WorkloadPolicyProposal[];
  readonly workloads: readonly WorkloadObject[];
  /** Unfinished pods; undefined if the user may not see pods. */
  readonly pods: readonly Pod[] | undefined;
}

export function toWorkloadObject(object: KubeObject, resource: WorkloadResource): WorkloadObject {
  const { name, namespace = '' } = object.metadata;
  const key = `${resource.kind}/${name}`;
  const { metadata, spec } = templateOf(object, resource);
  const template = { metadata: { ...metadata, name: key, namespace }, spec } as Pod;
  return { key, owner: toKey(controllerOf(object)), template };
}

export function workloadKeyOf({ metadata }: WorkloadPolicyProposal): WorkloadKey {
  return (
    toKey(metadata.ownerReferences[0] ?? workloadOfProposal(metadata.name)) ?? `Proposal/${metadata.name}`
  );
}

/** Whether the status of a policy describes its current spec. */
export function isReported({ metadata, status }: WorkloadPolicy): boolean {
  return status?.phase !== undefined && status.observedGeneration === metadata.generation;
}

/** One row per workload, sorted by name. It has the state of its least protected container, or else of its pod template. */
export function toWorkloadRows(facts: WorkloadFacts): readonly WorkloadRow[] {
  const { name: namespace, agentNodes, productNamespaces, containerEvents } = facts;
  const fallback = findNamespaceDefault(facts.policies);
  const objects = new Map(facts.workloads.map((each) => [each.key, each]));
  const proposals = new Map(facts.proposals.map((each) => [workloadKeyOf(each), each.metadata.name]));
  const madeFor = new Map(
    facts.policies.map(({ metadata: { name }, spec }) => [
      toKey(spec.binding.workload ?? workloadOfProposal(name)),
      name,
    ]),
  );
  const podsByWorkload = Map.groupBy(facts.pods ?? [], (pod) => workloadOfPod(pod, objects));
  const idle = facts.workloads.filter((each) => !podsByWorkload.has(each.key) && isListedWithoutPods(each));
  const protections = new Map(
    podProtections({
      pods: [...(facts.pods ?? []), ...idle.map(({ template }) => template)],
      policies: new Map(facts.policies.map((each) => [`${namespace}/${each.metadata.name}`, each])),
      productNamespaces,
      agentNodes,
      containerEvents,
    }).map((each) => [each.podName, each]),
  );

  function toRow(key: WorkloadKey): WorkloadRow {
    const [kind = '', ...name] = key.split('/');
    const pods = podsByWorkload.get(key);
    const template = objects.get(key)?.template;
    const judged = (pods ?? (template ? [template] : [])).map((pod) => ({
      pod,
      protection: protections.get(pod.metadata.name),
    }));
    const isBindable = template !== undefined && !template.metadata.labels?.[POLICY_LABEL];
    const policies = [
      ...new Set(judged.flatMap(({ protection }) => protection?.policy?.metadata.name ?? [])),
    ];
    const candidate = madeFor.get(key);
    const unboundPolicy = isBindable && !policies.includes(candidate ?? '') ? candidate : undefined;
    const withoutPolicy: Verdict = {
      state: proposals.has(key) ? 'learning' : 'notCovered',
      note:
        unboundPolicy !== undefined
          ? 'not bound to its policy'
          : policies.length > 0
            ? 'some pods have no policy'
            : '',
    };
    const [worst = withoutPolicy] = judged
      .map(({ pod, protection }) =>
        protection === undefined ? withoutPolicy : judgePod(pod, protection, fallback),
      )
      .sort(
        (one, other) =>
          STATES.indexOf(one.state) - STATES.indexOf(other.state) || other.note.length - one.note.length,
      );
    const unverified = facts.pods === undefined ? 'not verified: you may not see its pods' : '';
    return {
      namespace,
      kind,
      name: name.join('/'),
      state: worst.state,
      note: unverified || worst.note,
      pods: pods?.length ?? 0,
      policies,
      proposal: proposals.get(key),
      unboundPolicy,
    };
  }

  const keys = new Set([...podsByWorkload.keys(), ...idle.map(({ key }) => key), ...proposals.keys()]);
  return Array.from(keys, toRow).sort((one, other) => compareText(one.name, other.name));
}

/** @param fallback the default of the namespace, which applies to containers that the policy does not name */
function judgePod(
  pod: Pod,
  { enforcement, policy, mode }: PodProtection,
  fallback?: WorkloadPolicy,
): Verdict {
  if (enforcement.state === 'notEnforced') return { state: 'notEnforceable', note: enforcement.why };
  const free = activeContainers(pod).filter(
    (name) => ![policy, fallback].some((each) => each && isRestricted(each.spec, name)),
  );
  if (policy === undefined || free.length > 0)
    return { state: 'notCovered', note: `unrestricted containers: ${free.join(', ')}` };
  const notes = [
    ...(mode === 'mixed' ? ['some containers are protected'] : []),
    ...(isReported(policy) ? [] : ['nodes have not reported the latest change']),
  ];
  return { state: mode === 'protect' ? 'protected' : 'monitored', note: notes.join('; ') };
}

/** A debug container stays in the spec after it has ended, and never starts again. */
function activeContainers(pod: Pod): readonly string[] {
  const ended = (pod.status?.ephemeralContainerStatuses ?? [])
    .filter(({ state }) => state?.terminated !== undefined)
    .map(({ name }) => name);
  return containerNames(pod).filter((name) => !ended.includes(name));
}

function workloadOfPod(pod: Pod, objects: ReadonlyMap<WorkloadKey, WorkloadObject>): WorkloadKey {
  const owner = toKey(controllerOf(pod));
  if (owner === undefined || owner.startsWith('Node/')) return `Pod/${pod.metadata.name}`;
  const suffix = `-${pod.metadata.labels?.[TEMPLATE_HASH_LABEL] ?? ''}`;
  if (owner.startsWith('ReplicaSet/') && owner.endsWith(suffix))
    return owner.slice(0, -suffix.length).replace('ReplicaSet', 'Deployment');
  const parent = objects.get(owner)?.owner;
  return parent !== undefined && (objects.has(parent) || owner.startsWith('ReplicaSet/')) ? parent : owner;
}

/** A Job without pods has finished. A ReplicaSet with an owner is only one of its revisions. */
function isListedWithoutPods({ key, owner }: WorkloadObject): boolean {
  return !key.startsWith('Job/') && !(key.startsWith('ReplicaSet/') && owner !== undefined);
}

function toKey(reference: WorkloadReference | undefined): WorkloadKey | undefined {
  return reference && `${reference.kind}/${reference.name}`;
}
