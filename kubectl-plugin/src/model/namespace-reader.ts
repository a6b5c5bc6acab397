// Fetches the objects from which namespace.ts builds its model.
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { oncePerObject } from '../base/memoize.ts';
import {
  ignoreForbidden,
  listObjects,
  PODS,
  POLICIES,
  policyOrOutlineOf,
  proposalOf,
  PROPOSALS,
  type TypedResource,
} from '../cluster/objects.ts';
import { readPodOwners } from '../cluster/pod-owners.ts';
import { WORKLOADS } from '../cluster/workloads.ts';
import { Namespace } from './namespace.ts';
import {
  errorsOf,
  findAgents,
  findContainerEvents,
  findInstallation,
  orError,
  withGateRefusals,
} from './protection-facts.ts';
import { hasUnlistedOwner, toWorkloadObject, workloadSelector } from './workload-object.ts';
import type { AgentFacts } from './pod-protection.ts';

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
  /** The resources that the user may not list, except Events. */
  readonly forbidden: readonly string[];
  readonly areEventsHidden: boolean;
  readonly agents: AgentFacts | undefined;
  /** The errors of the policies that cannot be parsed, followed by those of the proposals. */
  readonly unreadable: readonly Error[];
}

// A command can read the same list several times from its ClusterReader, but should parse each object only once.
const parsePolicy = oncePerObject(orError(policyOrOutlineOf));
const parseProposal = oncePerObject(orError(proposalOf));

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
  async function listParsed<T>(
    resource: TypedResource,
    need: Need | undefined,
    parse: (object: KubeObject) => T,
  ) {
    return ((await list(resource, need)) ?? []).map((object) => ({ object, parsed: parse(object) }));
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
    needs.events && findContainerEvents(client, scope),
  ]);
  const events = await withGateRefusals(client, scope, {
    pods: pods ?? [],
    agentNodes: agents?.agentNodes,
    containerEvents: agentEvents,
  });
  const owners = await readPodOwners(client, (needs.objects ? pods?.filter(hasUnlistedOwner) : pods) ?? []);

  const forbidden = [PODS, ...WORKLOADS, PROPOSALS, POLICIES]
    .filter((resource) => refused.has(resource))
    .map(({ plural }) => plural);
  const podsIn = Map.groupBy(pods ?? [], namespaceOf);
  const objectsIn = Map.groupBy(objects.flat(), ({ template }) => namespaceOf(template));
  const policiesIn = Map.groupBy(policies, ({ object }) => namespaceOf(object));
  const proposalsIn = Map.groupBy(proposals, ({ object }) => namespaceOf(object));
  const eventsIn = Map.groupBy(events ?? [], ({ podNamespace }) => podNamespace);
  function create(name: string): Namespace {
    return new Namespace({
      name,
      objects: objectsIn.get(name),
      pods: pods && (podsIn.get(name) ?? []),
      owners,
      policies: policiesIn.get(name)?.map(({ parsed }) => parsed),
      storedPolicies: policiesIn.get(name)?.map(({ object }) => object),
      proposals: proposalsIn.get(name)?.map(({ parsed }) => parsed),
      containerEvents: events && (eventsIn.get(name) ?? []),
      agents,
      forbidden,
    });
  }
  const names = new Set([podsIn, objectsIn, policiesIn, proposalsIn].flatMap((each) => [...each.keys()]));
  const byName = new Map([...names].sort().map((name) => [name, create(name)]));
  return {
    all: [...byName.values()],
    of: (name) => byName.getOrInsertComputed(name, create),
    forbidden,
    areEventsHidden: needs.events !== undefined && events === undefined,
    agents,
    unreadable: errorsOf([...policies, ...proposals].map(({ parsed }) => parsed)),
  };
}

function namespaceOf({ metadata }: KubeObject): string {
  return metadata.namespace ?? '';
}
