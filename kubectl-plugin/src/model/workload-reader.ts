// Lets a command about a few workloads read only their objects, so that its cost does not depend on the size of the
// namespace. The rest of the command asks for the same lists as ever, and gets shorter ones.
import { toOwnedPod, workloadOfPod } from '@runtime-enforcer/api/resources/pod-workload';
import { OWNER_KINDS, proposalName, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import { ignoreApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { LabelSelectorError, matchesLabels, toLabelSelector } from '@runtime-enforcer/kube/label-selector';
import { formatLabelSelector, parseLabelSelector } from '@runtime-enforcer/kube/label-selector-text';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { recordOf } from '../base/kube-types.ts';
import { byNamespaceAndName, ClusterReader } from '../cluster/cluster-reader.ts';
import type { Connection } from '../cluster/connection.ts';
import { findObject, ignoreForbidden, PODS, POLICIES, PROPOSALS, parsePolicy } from '../cluster/objects.ts';
import { CONTROLLER_REVISIONS, WORKLOADS } from '../cluster/workloads.ts';
import { recordsOf } from '../evidence/links.ts';
import { refOfRecord } from './namespace.ts';
import { findStrayPodNames } from './stray-pods.ts';
import { toWorkloadKey } from './workload.ts';

/** For more workloads, a few lists of the namespace are cheaper than several requests for each workload. */
const MAX_WORKLOADS = 20;
/** The kinds whose `spec.selector` selects their pods, and also their ReplicaSets or ControllerRevisions. */
const SELECTING_KINDS = new Set(['Deployment', 'StatefulSet', 'DaemonSet', 'Job']);

interface FoundWorkload extends WorkloadReference {
  readonly object: KubeObject;
  /** The label selector of the workload's pods. It is undefined for a pod. */
  readonly selector?: string;
}

/**
 * Returns a connection whose reader leaves other workloads out of the namespace's lists of pods, workloads, revisions
 * and proposals. So it must not be used to find the workloads that share a policy. Returns `connection` itself if one
 * of the workloads is of another kind, does not exist, or may not be read by name.
 */
export async function narrowToWorkloads(
  connection: Connection,
  workloads: readonly WorkloadReference[],
): Promise<Connection> {
  if (workloads.length === 0 || workloads.length > MAX_WORKLOADS) return connection;
  const found = await Promise.all(workloads.map(async (each) => await findWorkload(connection, each)));
  if (!found.every((each) => each !== undefined)) return connection;
  return { ...connection, reader: new WorkloadReader(connection, found) };
}

async function findWorkload(
  { reader, namespace }: Connection,
  { kind, name }: WorkloadReference,
): Promise<FoundWorkload | undefined> {
  // The name can come from a violation or an owner reference, and must not change the path of the request.
  if (!isDnsSubdomain(name)) return undefined;
  if (kind === 'Pod') {
    const pod = await findObject(reader, PODS, { namespace, name }).catch(ignoreApiError);
    // A pod that is part of another workload counts as a workload itself only if it controls pods, as the driver of a
    // SparkApplication does. Only the whole list shows those pods.
    if (pod === undefined || workloadOfPod(toOwnedPod(pod.metadata)).kind !== 'Pod') return undefined;
    return { kind, name, object: pod };
  }
  const resource = SELECTING_KINDS.has(kind) ? WORKLOADS.find((each) => each.kind === kind) : undefined;
  const object = resource && (await findObject(reader, resource, { namespace, name }).catch(ignoreApiError));
  if (object === undefined) return undefined;
  try {
    const selector = formatLabelSelector(toLabelSelector(recordOf(object.spec)['selector']));
    return { kind, name, object, selector };
  } catch (error) {
    // A selector that cannot be parsed must not make the command fail, because the whole lists do not need one.
    if (error instanceof LabelSelectorError) return undefined;
    throw error;
  }
}

class WorkloadReader extends ClusterReader {
  override readonly isNarrowed = true;
  readonly #whole: ClusterReader;
  readonly #namespace: string;
  readonly #workloads: readonly FoundWorkload[];

  constructor({ reader, namespace }: Connection, workloads: readonly FoundWorkload[]) {
    super(reader);
    this.#whole = reader;
    this.#namespace = namespace;
    this.#workloads = workloads;
  }

  /** Only the connection's own reader remembers answers, because only that reader forgets them after a write. */
  override readonly request: ClusterReader['request'] = async (request) => await this.#whole.request(request);

  override async list(resource: Resource, namespace: string | undefined, selector?: string) {
    const own = namespace === this.#namespace ? await this.#listOwn(resource, selector) : undefined;
    if (own === undefined) return await this.#whole.list(resource, namespace, selector);
    const labels = parseLabelSelector(selector ?? '');
    // The selectors of two workloads can overlap.
    const distinct = new Map(own.map((each) => [each.metadata.name, each])).values();
    return [...distinct]
      .filter(({ metadata }) => matchesLabels(labels, metadata.labels))
      .sort(byNamespaceAndName);
  }

  /** Returns undefined if the whole list of this resource is needed. */
  async #listOwn(resource: Resource, selector?: string): Promise<readonly KubeObject[] | undefined> {
    const { plural } = resource;
    if (plural === PODS.plural) return await this.#listPods();
    if (plural === PROPOSALS.plural) return await this.#findProposals();
    const kind = WORKLOADS.find((each) => each.plural === plural)?.kind;
    if (kind === 'ReplicaSet' || plural === CONTROLLER_REVISIONS.plural)
      return await this.#listSelected(resource, selector);
    return kind === undefined ? undefined : this.#objectsOf(kind);
  }

  #objectsOf(kind: string): KubeObject[] {
    return this.#workloads.filter((each) => each.kind === kind).map(({ object }) => object);
  }

  async #listSelected(resource: Resource, further?: string): Promise<KubeObject[]> {
    const selectors = this.#workloads.flatMap(({ selector }) => selector ?? []);
    const lists = selectors.map(
      async (own) =>
        await this.#whole.list(resource, this.#namespace, [own, further].filter(Boolean).join(',')),
    );
    return (await Promise.all(lists)).flat();
  }

  /** A selector misses some pods of a workload, so this method adds the stray pods and each pod with a violation. */
  async #listPods(): Promise<KubeObject[] | undefined> {
    const namespace = this.#namespace;
    const [selected, stored = []] = await Promise.all([
      this.#listSelected(PODS),
      this.#whole.list(POLICIES, namespace).catch(ignoreForbidden),
    ]);
    const policies = stored.map(parsePolicy);
    const strays = await findStrayPodNames(this.#whole, namespace, this.#workloads, policies).catch(
      ignoreForbidden,
    );
    if (strays === undefined) return undefined;
    const pods = [...this.#objectsOf('Pod'), ...selected];
    const keys = new Set(this.#workloads.map(toWorkloadKey));
    const records = policies.flatMap(recordsOf).filter((each) => keys.has(toWorkloadKey(refOfRecord(each))));
    const names = new Set([...strays, ...records.map(({ podName }) => podName)]);
    for (const { metadata } of pods) names.delete(metadata.name);
    const fetches = [...names]
      .filter((name) => isDnsSubdomain(name))
      .map(async (name) => (await findObject(this.#whole, PODS, { namespace, name })) ?? []);
    const further = await Promise.all(fetches).catch(ignoreForbidden);
    return further && [...pods, ...further.flat()];
  }

  async #findProposals(): Promise<KubeObject[] | undefined> {
    const proposals: KubeObject[] = [];
    for (const workload of this.#workloads) {
      const kind = OWNER_KINDS.find((each) => each === workload.kind) ?? 'Pod';
      const name = proposalName({ kind, name: workload.name, truncated: false }, 'accept');
      if (!name.ok) return undefined;
      const target = { namespace: this.#namespace, name: name.value };
      const found = await findObject(this.#whole, PROPOSALS, target).then(
        (each) => each ?? [],
        ignoreForbidden,
      );
      if (found === undefined) return undefined;
      proposals.push(...[found].flat());
    }
    return proposals;
  }
}
