import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { reportError } from '../base/error-text.ts';
import {
  ignoreForbidden,
  listObjects,
  POLICIES,
  policyOf,
  proposalOf,
  PROPOSALS,
} from '../cluster/objects.ts';
import { errorsOf, findAgents, findContainerEvents, isParsed, orError } from './protection-facts.ts';
import { listWorkloads } from './workload-pods.ts';
import type { WorkloadFacts } from './workload-rows.ts';

/** Reads one namespace, or all if it is undefined. `note` receives each object or status that cannot be read. */
export async function fetchWorkloadFacts(
  client: ApiClient,
  namespace: string | undefined,
  note: (line: string) => void,
) {
  const byNamespace = <T extends { readonly metadata: { readonly namespace: string } }>(
    objects: readonly KubeObject[],
    parse: (object: KubeObject) => T,
  ) => {
    const results = objects.map(orError(parse));
    for (const error of errorsOf(results)) note(reportError(error).text);
    return Map.groupBy(results.filter(isParsed), ({ metadata }) => metadata.namespace);
  };
  // Parsing overlaps with the wait for the other lists.
  const [policiesIn, proposalsIn, listed, agents, events] = await Promise.all([
    listObjects(client, POLICIES, namespace).then((objects) => byNamespace(objects, policyOf)),
    listObjects(client, PROPOSALS, namespace).then(
      (objects) => byNamespace(objects, proposalOf),
      ignoreForbidden,
    ),
    listWorkloads(client, namespace),
    findAgents(client),
    findContainerEvents(client, namespace),
  ]);
  const eventsIn = events && Map.groupBy(events, ({ podNamespace }) => podNamespace);
  return {
    /** The resources that the user may not list. */
    forbidden: [...listed.forbidden, ...(proposalsIn ? [] : [PROPOSALS.plural])],
    namespaces: [...new Set([...listed.namespaces, ...(proposalsIn?.keys() ?? [])])]
      .sort()
      .map((name): WorkloadFacts => ({
        ...listed.of(name),
        ...agents,
        name,
        policies: policiesIn.get(name) ?? [],
        proposals: proposalsIn?.get(name) ?? [],
        containerEvents: eventsIn === undefined ? undefined : (eventsIn.get(name) ?? []),
      })),
  };
}
