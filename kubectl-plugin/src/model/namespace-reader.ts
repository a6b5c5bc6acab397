// Fetches the objects from which namespace.ts builds its model.
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type PolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { isCustomKind, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Pod } from '../base/kube-types.ts';
import { oncePerObject } from '../base/memoize.ts';
import { type AgentFacts, findAgents, findInstallation } from '../cluster/agent-standings.ts';
import { ClusterReader } from '../cluster/cluster-reader.ts';
import {
  errorsOf,
  findObject,
  ignoreForbidden,
  listObjects,
  orError,
  PODS,
  POLICIES,
  parsePolicy,
  proposalOf,
  PROPOSALS,
  type TypedResource,
} from '../cluster/objects.ts';
import { readPodOwners } from '../cluster/pod-owners.ts';
import { CRON_JOBS, type WorkloadResource, WORKLOADS } from '../cluster/workloads.ts';
import type { WorkloadContainer } from '../evidence/narrow-scope.ts';
import { findContainerEvents, withGateRefusals } from './container-events.ts';
import { Namespace, type NamespaceContents, type PlacedContainer, refOfProposal } from './namespace.ts';
import { hasUnlistedOwner, toWorkloadObject, workloadSelector } from './workload-object.ts';
import { countPodsByPolicy, type PodAndState } from './pod-protection.ts';

/** If the user may not list a resource, `required` throws the ApiError, and `optional` notes it in `forbidden`. */
type Need = 'required' | 'optional';

/** Says what to read. Nothing else is requested, so a command needs no permission for what it leaves out. */
export interface Needs {
  readonly pods?: Need;
  /** The Deployments, Jobs and other built-in workloads. */
  readonly objects?: Need;
  readonly policies?: Need;
  readonly proposals?: Need;
  readonly events?: 'optional';
  /**
   * `installed` finds the agents' pods. `serving` also asks the agents which of them are on standby, which can take
   * seconds during a rollout. The states of pods need that.
   */
  readonly agents?: 'installed' | 'serving';
}

export const PODS_AND_OBJECTS: Needs = { pods: 'optional', objects: 'optional' };
/** What the states of existing pods follow from. */
export const STATE_FACTS: Needs = {
  pods: 'required',
  policies: 'required',
  events: 'optional',
  agents: 'serving',
};
export const EVERYTHING: Needs = {
  ...PODS_AND_OBJECTS,
  policies: 'required',
  proposals: 'optional',
  events: 'optional',
  agents: 'serving',
};

export interface Namespaces {
  /** The namespaces that have a pod, a workload, a policy or a proposal, sorted by name. */
  readonly all: readonly Namespace[];
  /** Returns the namespace with this name. It is empty if none of the objects that were read is in it. */
  readonly of: (name: string) => Namespace;
  /** Returns the states of pods or pod templates of any of these namespaces, grouped by namespace. */
  readonly statesOf: (pods: readonly Pod[]) => readonly PodAndState[];
  /** The pods of all these namespaces. */
  readonly pods: readonly Pod[];
  /** The resources that the user may not list, except Events. */
  readonly forbidden: readonly string[];
  /** Whether Events were not read, or may not be listed. */
  readonly areEventsHidden: boolean;
  readonly agents: AgentFacts | undefined;
  /** The errors of the policies that cannot be parsed, followed by those of the proposals. */
  readonly unreadable: readonly Error[];
}

// A command can read the same list several times from its ClusterReader, but should parse each object only once.
const parseProposal = oncePerObject(proposalOf);

export async function readNamespace(client: ApiClient, name: string, needs: Needs): Promise<Namespace> {
  return (await readNamespaces(client, name, needs)).of(name);
}

/** Reads the namespace `scope`, or all namespaces if it is undefined. */
export async function readNamespaces(
  client: ApiClient,
  scope: string | undefined,
  needs: Needs,
): Promise<Namespaces> {
  const refused = new Set<TypedResource<KubeObject>>();
  async function list<T extends KubeObject>(resource: TypedResource<T>, need?: Need, selector?: string) {
    if (need === undefined) return undefined;
    const request = listObjects(client, resource, scope, selector);
    const objects = await (need === 'required' ? request : request.catch(ignoreForbidden));
    if (objects === undefined) refused.add(resource);
    return objects;
  }
  // Each list is parsed as soon as it arrives, while the other requests are still under way.
  async function listParsed(
    resource: TypedResource,
    need: Need | undefined,
    parse: (object: KubeObject) => unknown,
  ) {
    const objects = await list(resource, need);
    objects?.forEach(orError(parse));
    return objects;
  }
  async function listEvents() {
    const isNarrowed = client instanceof ClusterReader && client.isNarrowed;
    return await findContainerEvents(client, scope, isNarrowed ? await list(PODS, needs.pods) : undefined);
  }
  // The pods are requested before the agents, so that a ClusterReader can take the agents' pods from a list of all pods.
  const [policies, proposals, pods, objects, agents, agentEvents] = await Promise.all([
    listParsed(POLICIES, needs.policies, parsePolicy),
    listParsed(PROPOSALS, needs.proposals, parseProposal),
    list(PODS, needs.pods),
    Promise.all(
      WORKLOADS.map(async (resource) => {
        const listed = await list(resource, needs.objects, workloadSelector(resource));
        return (listed ?? []).map((object) => toWorkloadObject(object, resource));
      }),
    ),
    needs.agents && (needs.agents === 'serving' ? findAgents(client) : findInstallation(client)),
    needs.events && listEvents(),
  ]);
  const containerEvents = await withGateRefusals(client, scope, agentEvents, { pods, agents });
  const owners = await readPodOwners(client, (needs.objects ? pods?.filter(hasUnlistedOwner) : pods) ?? []);

  const forbidden = [PODS, ...WORKLOADS, PROPOSALS, POLICIES]
    .filter((resource) => refused.has(resource))
    .map(({ plural }) => plural);
  return toNamespaces({
    objects: objects.flat(),
    pods,
    owners,
    policies,
    proposals,
    containerEvents,
    agents,
    forbidden,
  });
}

/** The objects of several namespaces. The policies and proposals are as the API server has them. */
interface Contents extends Omit<NamespaceContents, 'name' | 'policies' | 'storedPolicies' | 'proposals'> {
  readonly policies?: readonly KubeObject[] | undefined;
  readonly proposals?: readonly KubeObject[] | undefined;
}

/** Sorts objects into their namespaces. It serves callers that must choose their own requests, such as `doctor`. */
export function toNamespaces(contents: Contents): Namespaces {
  const {
    objects = [],
    pods,
    policies = [],
    proposals = [],
    containerEvents,
    agents,
    forbidden = [],
  } = contents;
  const podsIn = Map.groupBy(pods ?? [], namespaceOf);
  const objectsIn = Map.groupBy(objects, ({ template }) => namespaceOf(template));
  const policiesIn = Map.groupBy(policies, namespaceOf);
  const proposalsIn = Map.groupBy(proposals, namespaceOf);
  const eventsIn = Map.groupBy(containerEvents ?? [], ({ podNamespace }) => podNamespace);
  function create(name: string): Namespace {
    return new Namespace({
      ...contents,
      name,
      objects: objectsIn.get(name),
      pods: pods && (podsIn.get(name) ?? []),
      policies: policiesIn.get(name)?.map(orError(parsePolicy)),
      storedPolicies: policiesIn.get(name),
      proposals: proposalsIn.get(name)?.map(orError(parseProposal)),
      containerEvents: containerEvents && (eventsIn.get(name) ?? []),
    });
  }
  const names = new Set([podsIn, objectsIn, policiesIn, proposalsIn].flatMap((each) => [...each.keys()]));
  const byName = new Map([...names].sort().map((name) => [name, create(name)]));
  const of = (name: string) => byName.getOrInsertComputed(name, create);
  return {
    all: [...byName.values()],
    of,
    statesOf: (given) =>
      [...Map.groupBy(given, namespaceOf)].flatMap(([name, own]) => of(name).statesOf(own)),
    pods: pods ?? [],
    forbidden,
    areEventsHidden: containerEvents === undefined,
    agents,
    unreadable: errorsOf([...policies.map(orError(parsePolicy)), ...proposals.map(orError(parseProposal))]),
  };
}

function namespaceOf({ metadata }: KubeObject): string {
  return metadata.namespace ?? '';
}

/** Counts the pods that use each policy. Returns undefined if the user may not list pods or policies. */
export async function fetchPodCounts(
  client: ApiClient,
  namespace: string | undefined,
): Promise<ReadonlyMap<PolicyKey, number> | undefined> {
  const [policies, agents] = await Promise.all([
    listObjects(client, POLICIES, namespace).catch(ignoreForbidden),
    findAgents(client),
  ]);
  if (policies === undefined) return undefined;
  const selector = boundPodSelector(policies.map(parsePolicy));
  const pods = await listObjects(client, PODS, namespace, selector).catch(ignoreForbidden);
  return (
    pods &&
    countPodsByPolicy(
      toNamespaces({ policies, agents })
        .statesOf(pods)
        .filter(({ isBound }) => isBound),
    )
  );
}

/** Returns those of these policies that the next pod of a CronJob will use, as far as the user may list CronJobs. */
export async function fetchScheduledPolicies(
  client: ApiClient,
  namespace: string | undefined,
  policies: readonly KubeObject[],
): Promise<ReadonlySet<PolicyKey>> {
  const cronJobs = (await listObjects(client, CRON_JOBS, namespace).catch(ignoreForbidden)) ?? [];
  const { all } = toNamespaces({
    policies,
    objects: cronJobs.map((each) => toWorkloadObject(each, CRON_JOBS)),
  });
  const keys = all.flatMap((each) =>
    Array.from(each.scheduledPolicies, (name) => toPolicyKey({ namespace: each.name, name })),
  );
  return new Set(keys);
}

/**
 * Returns a label selector for the pods to which these policies may apply. Returns undefined, which selects all pods,
 * if one of the policies is known to apply to pods without the policy label. A `binding` that cannot be parsed is
 * ignored.
 */
export function boundPodSelector(policies: readonly WorkloadPolicy[]): string | undefined {
  return policies.some(isImplicit) ? undefined : POLICY_LABEL;
}

/** Returns the pods of a namespace by name, or undefined if the user may not list pods. */
export async function listPodsByName(client: ApiClient, namespace: string) {
  const pods = await listObjects(client, PODS, namespace).catch(ignoreForbidden);
  return pods && new Map(pods.map((pod) => [pod.metadata.name, pod]));
}

/**
 * Decides for each exec whether an exception for it should name the image instead of the workload, and adds the reason
 * as `imageReason`. It reads the workloads from the cluster to find that out.
 */
export async function withImageReasons<Exec extends PlacedContainer>(
  client: ApiClient,
  namespace: string,
  execs: readonly Exec[],
): Promise<(Exec & Pick<WorkloadContainer, 'imageReason'>)[]> {
  const wanted = execs.map(({ workloadKind = '', workloadName = '' }) => ({
    kind: workloadKind,
    name: workloadName,
  }));
  const origins = await readOrigins(client, namespace, wanted);
  return execs.map((exec) => origins.place(exec));
}

/**
 * Reads only the objects that show how the `wanted` workloads are created. If the user may not list a kind of workload,
 * the wanted objects of that kind are fetched by name.
 */
export async function readOrigins(
  client: ApiClient,
  namespace: string,
  wanted: readonly WorkloadReference[],
): Promise<Pick<Namespace, 'originOf' | 'place'>> {
  // Only its pods and its Jobs show how a custom resource runs.
  const hasCustomKind = wanted.some(({ kind }) => isCustomKind(kind));
  async function read(resource: WorkloadResource) {
    const names = new Set(wanted.filter(({ kind }) => kind === resource.kind).map(({ name }) => name));
    if (names.size === 0 && !(hasCustomKind && resource.kind === 'Job')) return [];
    const find = async (name: string) =>
      await findObject(client, resource, { namespace, name }).catch(ignoreForbidden);
    const found =
      (await listObjects(client, resource, namespace, workloadSelector(resource)).catch(ignoreForbidden)) ??
      (await Promise.all([...names].filter((name) => isDnsSubdomain(name)).map(find)));
    return found.flatMap((object) => (object ? toWorkloadObject(object, resource) : []));
  }
  const objects = (await Promise.all(WORKLOADS.map(read))).flat();
  const pods = hasCustomKind ? await listObjects(client, PODS, namespace).catch(ignoreForbidden) : undefined;
  return new Namespace({ name: namespace, objects, pods });
}

/** Returns the pod spec of a proposal's workload, or undefined if that workload was not listed. */
export type PodSpecOf = (proposal: WorkloadPolicyProposal) => unknown;

/**
 * Lists the built-in workloads of one namespace, or of all if `namespace` is undefined. A command that handles many
 * proposals can then look up their pod specs without a request for each proposal.
 */
export async function listPodSpecs(client: ApiClient, namespace: string | undefined): Promise<PodSpecOf> {
  const { of } = await readNamespaces(client, namespace, { objects: 'optional' });
  return (proposal) => of(proposal.metadata.namespace).workload(refOfProposal(proposal)).template?.spec;
}
