import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { listOf, ownerOf, textOf, type Unchecked, uncheckedPolicy } from '../../base/kube-types.ts';
import type { CompletionSource } from '../../base/option-spec.ts';
import { type Connection, type PlainConnection, withNewReader } from '../../cluster/connection.ts';
import {
  getObject,
  listObjects,
  type NamedResource,
  PODS,
  POLICIES,
  PROPOSALS,
} from '../../cluster/objects.ts';
import { findPolicy } from '../../cluster/policy-lookup.ts';
import { containerNames, templatePolicy, WORKLOADS } from '../../cluster/workloads.ts';
import type { Candidate, Completable } from './command-line.ts';

type ClusterSource = Exclude<CompletionSource, 'contexts' | 'clusters' | 'users' | 'files'>;

/**
 * Fetches the completion candidates that come from the cluster, such as policy names. It throws if a request fails,
 * except that a kind of workload that cannot be listed is left out.
 */
export async function clusterCandidates(
  source: ClusterSource,
  { operands }: Pick<Completable, 'operands'>,
  plainConnection: PlainConnection,
): Promise<readonly Candidate[]> {
  const connection = withNewReader(plainConnection);
  const { client, namespace } = connection;
  const names = async <T extends KubeObject>(resource: NamedResource<T>, describe: (object: T) => string) =>
    (await listObjects(client, resource, namespace))
      .filter(({ metadata }) => !operands.includes(metadata.name))
      .map((object) => candidate(object.metadata.name, describe(object)));
  const [first = '', container = '', ...typed] = operands;
  const fromPolicy = async (read: (policy: Unchecked<WorkloadPolicy>) => readonly Candidate[]) => {
    const policy = await findPolicy(connection, first);
    return read(uncheckedPolicy(policy)).filter(({ word }) => !typed.includes(word));
  };
  switch (source) {
    case 'policies':
      return await names(POLICIES, (policy) => textOf(uncheckedPolicy(policy).spec?.mode));
    case 'proposals':
      return await names(PROPOSALS, ownerOf);
    case 'pods':
      return await names(PODS, (pod) => pod.status?.phase ?? '');
    case 'namespaces':
      return plain((await listObjects(client, NAMESPACES, undefined)).map(({ metadata }) => metadata.name));
    case 'workloads':
    case 'boundWorkloads':
      return await workloads(connection, source);
    case 'podContainers':
      return plain(containerNames(await getObject(client, PODS, { namespace, name: first })));
    case 'policyContainers':
      return await fromPolicy(({ spec }) => plain(Object.keys(spec?.rulesByContainer ?? {})));
    case 'allowedPaths':
      return await fromPolicy(({ spec }) =>
        plain(listOf(spec?.rulesByContainer?.[container]?.executables?.allowed)),
      );
    case 'allowablePaths':
      return await fromPolicy(({ status }) => {
        const own = listOf(status?.violations).filter(({ containerName }) => containerName === container);
        return plain([...new Set(own.map(({ executablePath }) => textOf(executablePath)))]);
      });
    case 'violationIds':
      return await fromPolicy(({ status }) =>
        listOf(status?.violations).map(({ id, executablePath }) =>
          candidate(textOf(id), textOf(executablePath)),
        ),
      );
  }
}

function plain(words: readonly unknown[]): readonly Candidate[] {
  return words.filter((word) => typeof word === 'string').map((word) => ({ word }));
}

async function workloads(
  { client, namespace }: Connection,
  source: 'workloads' | 'boundWorkloads',
): Promise<readonly Candidate[]> {
  const lists = await Promise.all(
    WORKLOADS.filter(({ kind }) => kind !== 'ReplicaSet' && kind !== 'Job').map(async (resource) => {
      const objects = await listObjects(client, resource, namespace).catch(() => []);
      return objects
        .map((object) => ({ object, policy: templatePolicy(object, resource) }))
        .filter(({ policy }) => source === 'workloads' || policy !== undefined)
        .map(({ object, policy = '' }) => candidate(`${resource.singular}/${object.metadata.name}`, policy));
    }),
  );
  return lists.flat();
}

function candidate(word: string, description: string): Candidate {
  return description === '' ? { word } : { word, description };
}
