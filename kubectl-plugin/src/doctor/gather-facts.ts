// Reads everything that `doctor` examines into one snapshot, so that the checks themselves send no request.
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { CSI_NODES } from '@runtime-enforcer/api/platform/csi-driver';
import {
  API_VERSION,
  GROUP,
  WORKLOAD_POLICY_PROPOSAL_KIND,
  POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { CLUSTER_WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { STARTED_UNCHECKED_EVENT } from '@runtime-enforcer/api/resources/container-event';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, EVENTS, NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { toPlainText } from '../base/line.ts';
import {
  findComponents,
  GUARD_BINDINGS,
  isReady,
  MUTATING_WEBHOOKS,
  PRODUCT_SELECTOR,
} from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  ignoreMissingKind,
  isMissingKind,
  listObjects,
  NODES,
  PODS,
  POLICIES,
  PROPOSALS,
  type TypedResource,
  parsePolicy,
} from '../cluster/objects.ts';
import { WORKLOADS } from '../cluster/workloads.ts';
import { reportError } from '../base/error-text.ts';
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import type { Event, Pod, Stored } from '../base/kube-types.ts';
import { separateExcludedNodes } from './excluded-nodes.ts';
import {
  type ClusterFacts,
  type CustomResource,
  itemsOf,
  type Known,
  type KnownWorkload,
  type Monitoring,
  type Secret,
} from './facts.ts';
import { listLabelledRevisions } from './lost-protection.ts';
import { PRIVILEGED_LABEL } from './platform-checks.ts';
import { fetchLeftoverExceptions, fetchStillMonitored } from './readiness-check.ts';
import { listReportedPods } from './reported-pods.ts';
import { fetchNewPodDenials } from './template-checks.ts';
import { listTerminatingPods } from './terminating-pods.ts';
import { metricsOf } from '../cluster/agent-metrics.ts';
import { readPodOwners } from '../cluster/pod-owners.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { toAgentFacts } from '../cluster/agent-standings.ts';
import { findContainerEvents, withGateRefusals } from '../model/container-events.ts';
import { boundPodSelector, type Namespaces, toNamespaces } from '../model/namespace-reader.ts';
import { toWorkloadObject } from '../model/workload-object.ts';

const CRDS: TypedResource<CustomResource> = {
  group: 'apiextensions.k8s.io',
  version: 'v1',
  plural: 'customresourcedefinitions',
};
const ADMISSION = { group: 'admissionregistration.k8s.io', version: 'v1' };
const SECRETS: TypedResource<Secret> = { group: '', version: 'v1', plural: 'secrets' };
const MONITORING_GROUP = 'monitoring.coreos.com';
const PARALLEL_NAMESPACES = 8;
/** The timeout of the request that tests the webhook. It is longer than the API server waits for any webhook. */
const WEBHOOK_TIMEOUT_MS = 40_000;

/**
 * Fetches everything that `doctor` examines. If the API server refuses a request, the error is recorded in place of
 * that value. Connection and authentication errors are thrown.
 */
export async function gatherFacts({ client, reader }: Connection): Promise<ClusterFacts> {
  const list = async <T extends KubeObject = Stored>(resource: TypedResource<T>, selector?: string) =>
    await known(listObjects(reader, resource, undefined, selector));
  const [components, crds, mutating, validating, admissionPolicies, admissionBindings, nodes, secrets] =
    await Promise.all([
      known(findComponents(reader)),
      list(CRDS),
      list(MUTATING_WEBHOOKS, PRODUCT_SELECTOR),
      list({ ...ADMISSION, plural: 'validatingwebhookconfigurations' }, PRODUCT_SELECTOR),
      list({ ...ADMISSION, plural: 'validatingadmissionpolicies' }, PRODUCT_SELECTOR),
      list(GUARD_BINDINGS, PRODUCT_SELECTOR),
      list(NODES),
      list(SECRETS, PRODUCT_SELECTOR),
    ]);
  const agents = mapKnown(components, ({ agent }) => agent);
  const [clusterPolicies, policyObjects, proposals, workloads, agentEvents] = await Promise.all([
    known(listObjects(reader, CLUSTER_WORKLOAD_POLICIES, undefined).catch(ignoreMissingKind)),
    known(listObjects(reader, POLICIES, undefined).catch(ignoreMissingKind)),
    known(listObjects(reader, PROPOSALS, undefined).catch(ignoreMissingKind)),
    known(listWorkloads(reader)),
    findContainerEvents(reader, undefined),
  ]);
  const controllers = mapKnown(components, ({ controller }) => controller);
  const [pendingPods, csiNodes, creationFailures, privilegedNamespaces, webhookFailure] = await Promise.all([
    known(listPendingPods(reader)),
    list(CSI_NODES),
    known(listEvents(reader, 'involvedObject.kind=DaemonSet,reason=FailedCreate')),
    list(NAMESPACES, PRIVILEGED_LABEL),
    known(tryWebhook(client, itemsOf(controllers))),
  ]);
  const policies = itemsOf(policyObjects).map(parsePolicy);
  const unreadablePolicies = new Map<string, string>();
  for (const { metadata, unreadable } of policies)
    if (unreadable) unreadablePolicies.set(toPolicyKey(metadata), unreadable.cause);
  const selector = boundPodSelector(policies);
  const podObjects = await list(PODS, selector);
  const agentMetrics = await metricsOf(reader, itemsOf(agents));
  const reportedPods = await known(listReportedPods(reader, itemsOf(agents), agentMetrics));
  // An outage has findings of its own, so it is kept out of the states of the pods.
  const { agentNodes, productNamespaces } = toAgentFacts(
    components.ok ? components.value : undefined,
    agentMetrics,
  );
  const unlabelled = selector === undefined ? [] : itemsOf(await known(listUnlabelledPods(reader, policies)));
  const pods = [...itemsOf(podObjects), ...unlabelled];
  const owners = await known(readPodOwners(reader, pods));
  const namespaces = toNamespaces({
    objects: itemsOf(workloads).map(({ object }) => object),
    pods,
    owners: owners.ok ? owners.value : undefined,
    policies: itemsOf(policyObjects),
    agents: { agentNodes, productNamespaces },
    containerEvents: await withGateRefusals(reader, undefined, agentEvents, {
      pods: itemsOf(podObjects),
      agents: { agentNodes },
    }),
  });
  const listed = mapKnown(workloads, (all) => toKnownWorkloads(all, namespaces));
  const judged = mapKnown(podObjects, (all) => namespaces.statesOf(all).filter(({ isBound }) => isBound));
  const bound = new Set(
    itemsOf(judged)
      .filter(({ enforcement }) => enforcement.state !== 'finished')
      .map(({ namespace, podName }) => `${namespace}/${podName}`),
  );
  return separateExcludedNodes({
    nowMs: clusterNowMs(),
    customResources: mapKnown(crds, (all) => all.filter((crd) => crd.spec?.group === GROUP)),
    webhooks: mapKnown(mutating, (one) => [...one, ...itemsOf(validating)]),
    admissionPolicies,
    admissionBindings,
    agents,
    controllers,
    pendingPods,
    terminatingPods: itemsOf(await known(listTerminatingPods(reader, itemsOf(agents), itemsOf(nodes)))),
    nodes,
    csiNodes,
    creationFailures,
    uncheckedStarts: itemsOf(await known(listEvents(reader, `reason=${STARTED_UNCHECKED_EVENT}`))),
    privilegedNamespaces,
    webhookFailure,
    agentMetrics,
    reportedPods: reportedPods.ok ? reportedPods.value : undefined,
    monitoring: await known(readMonitoring(reader, itemsOf(crds))),
    secrets,
    policies: mapKnown(policyObjects, () => policies.filter(isReadable)),
    unreadablePolicies,
    policyObjects,
    clusterPolicies,
    proposals,
    pods: judged,
    namespaces,
    boundPods: mapKnown(podObjects, (all) => all.filter((pod) => bound.has(objectKey(pod)))),
    newPodDenials: await known(fetchNewPodDenials(reader, policies, namespaces)),
    workloads: listed,
    labelledRevisions: itemsOf(await known(listLabelledRevisions(reader, policies, itemsOf(listed)))),
    leftoverWaiting: await known(fetchLeftoverExceptions(reader, itemsOf(clusterPolicies))),
    waiting: await known(fetchStillMonitored(reader, policies)),
  });
}

async function listUnlabelledPods(client: ApiClient, policies: readonly WorkloadPolicy[]): Promise<Pod[]> {
  const binders = policies.filter(({ spec }) => spec.binding.autoBind);
  const namespaces = [...new Set(binders.map(({ metadata }) => metadata.namespace))];
  const list = async (namespace: string) => await listObjects(client, PODS, namespace, `!${POLICY_LABEL}`);
  return (await mapInParallel(namespaces, PARALLEL_NAMESPACES, list)).flat();
}

async function listWorkloads(client: ApiClient) {
  const lists = await Promise.all(
    WORKLOADS.filter(({ kind }) => kind !== 'ReplicaSet').map(async (resource) =>
      (await listObjects(client, resource, undefined)).map((stored) => ({
        stored,
        object: toWorkloadObject(stored, resource),
      })),
    ),
  );
  return lists.flat();
}

/** Pairs each listed object with its workload in the model. */
export function toKnownWorkloads(
  listed: Awaited<ReturnType<typeof listWorkloads>>,
  { of }: Namespaces,
): KnownWorkload[] {
  return listed.map(({ stored, object }) => ({
    stored,
    workload: of(stored.metadata.namespace ?? '').workload(object),
  }));
}

async function readMonitoring(client: ApiClient, crds: readonly CustomResource[]): Promise<Monitoring> {
  const list = async (plurals: readonly string[], selector?: string): Promise<KubeObject[]> => {
    const objects: KubeObject[] = [];
    for (const { spec } of crds) {
      if (spec?.group !== MONITORING_GROUP || !plurals.includes(spec.names.plural)) continue;
      const version = spec.versions.find(({ served }) => served)?.name;
      if (version === undefined) continue;
      const { plural, kind } = spec.names;
      const found = await listObjects(client, { group: spec.group, version, plural }, undefined, selector);
      for (const object of found) objects.push({ ...object, kind });
    }
    return objects;
  };
  const objects = await list(['servicemonitors', 'podmonitors', 'prometheusrules'], PRODUCT_SELECTOR);
  if (objects.length === 0) return { objects, namespaces: [], servers: [] };
  const names = [...new Set(objects.map(({ metadata }) => metadata.namespace))].join(',');
  return {
    objects,
    namespaces: await listObjects(client, NAMESPACES, undefined, `kubernetes.io/metadata.name in (${names})`),
    servers: await list(['prometheuses', 'prometheusagents', 'thanosrulers']),
  };
}

async function listPendingPods(client: ApiClient): Promise<readonly Pod[]> {
  const pods = await listObjects(client, PODS, undefined, PRODUCT_SELECTOR);
  return pods.filter(({ status }) => status?.phase === 'Pending');
}

async function listEvents(client: ApiClient, fieldSelector: string): Promise<readonly Event[]> {
  const query = { fieldSelector };
  return (await listAllPages(client, { path: collectionPath(EVENTS), query })).objects as readonly Event[];
}

/**
 * Tests whether the API server can call the controller's webhook, by creating a proposal in a dry run. Returns the API
 * server's error if the call failed. Returns undefined if the webhook answered, if no controller is ready, or if the
 * CRD is missing. Any other error is thrown, such as a missing permission to create the proposal.
 */
async function tryWebhook(client: ApiClient, controllers: readonly Pod[]): Promise<string | undefined> {
  const controller = controllers.find(isReady);
  if (controller === undefined) return undefined;
  const metadata = { name: 'deploy-runtime-enforcer-doctor' };
  try {
    await client.request({
      method: 'POST',
      path: collectionPath(PROPOSALS, controller.metadata.namespace),
      query: { dryRun: 'All' },
      body: { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_PROPOSAL_KIND, metadata, spec: {} },
      timeoutMs: WEBHOOK_TIMEOUT_MS,
      // This test proposal belongs to a workload that does not exist. Hide the webhook's warning about that, because it
      // would confuse the user.
      ignoresWarnings: true,
    });
    return undefined;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const { serverMessage } = error;
    // Neither of these errors is a failure to reach the webhook. If the CRD is missing, the webhook was never called.
    // If the webhook denied the request, the API server did reach it.
    if (isMissingKind(error) || /workloadpolicyproposals\S+ denied/.test(serverMessage)) return undefined;
    const cause = /failed calling webhook \S+workloadpolicyproposals\S+ (.*)/.exec(serverMessage)?.[1];
    if (cause === undefined) throw error;
    return cause.replace(/^failed to call webhook: Post \S+ /, '');
  }
}

async function known<T>(request: Promise<T>): Promise<Known<T>> {
  try {
    return { ok: true, value: await request };
  } catch (error) {
    if (!(error instanceof ApiError) || error.code === 401) throw error;
    return {
      ok: false,
      why: toPlainText(reportError(error).lines[0] ?? ''),
      isForbidden: error.code === 403,
    };
  }
}

function mapKnown<T, U>(found: Known<T>, map: (value: T) => U): Known<U> {
  return found.ok ? { ok: true, value: map(found.value) } : found;
}
