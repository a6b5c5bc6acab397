import { isDeepStrictEqual } from 'node:util';
import {
  managerOf,
  type NamespacePolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import {
  type NamedVerdict,
  type NodeVerdict,
  nodeVerdict,
  type PolicyFacts,
} from '@runtime-enforcer/api/status/node-status';
import { authorAnnotation } from '@runtime-enforcer/api/status/acknowledgement';
import { matchUsers } from '@runtime-enforcer/api/status/exec-sessions';
import type { ViolationLogEntry } from '@runtime-enforcer/api/status/violation-status';
import type { ViolatedPolicy } from '@runtime-enforcer/api/status/workload-reports';
import { policyStatus, type StatusInput } from '@runtime-enforcer/api/status/merge-status';
import { workloadPolicyStatusObject } from '@runtime-enforcer/api/resources/plain-object';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isConflict, isNotFound } from '@runtime-enforcer/kube/api-error';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import { toStatusEntry, validateViolation } from './entry-validation.ts';
import { type KnownPolicy, toKnownPolicy, statusOf, asksToBeImplicit } from './known-policy.ts';
import type { PendingEntry } from './pending-entries.ts';
import type { PodGroup } from './pod-index.ts';
import { recordNotStored, recordPolicyEvents, toAcknowledgedEvent } from './policy-events.ts';
import type { SessionStore } from './session-store.ts';
import { createStatusWriter, type StatusContext, type StatusWriter } from './status-writer.ts';

/** Time that nodes have to receive a new policy. */
const NEW_POLICY_MS = 10_000;
const HEALTHY = { attached: true, override: 'none' };
const NO_AGENT_MESSAGE = 'no agent runs on the node, but pods of the policy do';

/** The names of the policies of a namespace that apply without being named. */
type Selection = NamespacePolicies<string>;

/** Writes the states of nodes, violations and acknowledgements to the status of each policy. */
export function createPolicyReconciler(
  context: StatusContext & {
    readonly events: EventRecorder;
    readonly emit?: (event: ExportedEvent) => void;
    readonly sessionsOf?: SessionStore['sessionsOf'];
    readonly onPolicyChange: (namespace: string) => void;
  },
): StatusWriter<KnownPolicy, ReportedViolation> & {
  enqueueImplicit(namespace: string): void;
  readonly violatedIn: (namespace: string) => ViolatedPolicy[];
} {
  const { client, pods, completeness, metrics, events, emit, sessionsOf } = context;
  const newUntilMs = new Map<string, number>();
  let isSynced = false;
  const store = createObjectStore<KnownPolicy, 'implicit' | 'namespace'>({
    transform: toKnownPolicy,
    indexes: {
      namespace: ({ object }) => [object.metadata.namespace ?? ''],
      implicit: ({ object }) => (asksToBeImplicit(object) ? [object.metadata.namespace ?? ''] : []),
    },
  });
  /** By namespace. */
  const selections = new Map<string, Selection>();
  const writer = createStatusWriter<KnownPolicy, ReportedViolation>(context, {
    kind: 'policy',
    resource: WORKLOAD_POLICIES,
    store,
    keyOf: ({ namespace, policyName }) => toPolicyKey({ namespace, name: policyName }),
    reconcile,
    onChange(type, key) {
      if (type === 'added' && isSynced) newUntilMs.set(key, performance.now() + NEW_POLICY_MS);
      if (type === 'deleted') newUntilMs.delete(key);
      const { reading, digest = '' } = store.get(key) ?? {};
      context.policyReports.setWanted(key, reading?.ok ? { mode: reading.spec.mode, digest } : undefined);
      const { namespace } = parsePolicyKey(key);
      select(namespace);
      context.onPolicyChange(namespace);
    },
    onPermanentFailure: ({ object }, error) => recordNotStored(events, object, error),
  });
  void writer.watch.synced.then(() => (isSynced = true));

  function enqueueImplicit(namespace: string): void {
    for (const { object } of store.byIndex('implicit', namespace)) writer.enqueue(objectKey(object));
  }

  function select(namespace: string): void {
    const candidates = store.byIndex('implicit', namespace).flatMap(({ implicit }) => implicit ?? []);
    const { namespaceDefault, namespaceWide, clusterWide } = summarizePolicies(candidates);
    const selection = {
      namespaceDefault: namespaceDefault?.metadata.name,
      namespaceWide: namespaceWide?.metadata.name,
      clusterWide: clusterWide?.metadata.name,
    };
    if (!isDeepStrictEqual(selection, selections.get(namespace))) enqueueImplicit(namespace);
    if (candidates.length === 0) selections.delete(namespace);
    else selections.set(namespace, selection);
  }

  async function reconcile(
    key: string,
    policy: KnownPolicy,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const { object, createdAt: policyCreatedAt } = policy;
    const newForMs = (newUntilMs.get(key) ?? 0) - performance.now();
    const isNew = newForMs > 0;
    if (!isNew) newUntilMs.delete(key);
    const now = new Date().toISOString();
    const cachedStatus = statusOf(object);
    const knownNodes = new Set(cachedStatus.mergedFrom.map(({ nodeName }) => nodeName));
    const completeUntilMs = completeness.completeUntilMs();
    const mayBeImplicit = asksToBeImplicit(object);
    const { namespace = '' } = object.metadata;
    const validated = writer.pending.validate(key, (entry) =>
      validateViolation(entry, {
        pods,
        policy: key,
        policyCreatedAt,
        mayBeImplicit,
        knownNodes,
        completeUntilMs,
      }),
    );
    const batches = validated.map((batch) => ({
      ...batch,
      entries: batch.entries.map((entry) => withUsers(toStatusEntry(withImage(entry), now), namespace)),
    }));
    const result = await writer.update(object, validated, signal, (current) => {
      const latest = current === object ? policy : toKnownPolicy(current);
      const before = current === object ? cachedStatus : statusOf(current);
      const { reading, generation, requests } = latest;
      const { reach, supersededBy, allPodsSupersededBy } = standingOf(latest, selections.get(namespace));
      const podNodes = pods
        .nodesOf(key)
        .union(reach === undefined ? new Set<string>() : pods.nodesIn(namespace, reach));
      const nodes = nodesOf(context, key, latest, { isNew, podNodes, before });
      const outcome = policyStatus({
        reading,
        generation,
        before,
        ...nodes,
        supersededBy,
        allPodsSupersededBy,
        batches,
        requests,
        now,
      });
      const status = workloadPolicyStatusObject(outcome.status);
      const isSame =
        current['status'] !== undefined && isDeepStrictEqual(status, workloadPolicyStatusObject(before));
      return { before, outcome, status: isSame ? undefined : status };
    });
    if (result === undefined) return undefined;
    const { before, outcome } = result;
    const isWritten = result.status !== undefined;
    // A request to acknowledge an unknown violation does not change the status.
    if (isWritten || outcome.unknownRequests.length > 0) recordPolicyEvents(context, object, before, outcome);
    if (isWritten) {
      metrics?.merged(outcome.status.violationCount - before.violationCount);
      for (const each of outcome.acknowledged) emit?.(toAcknowledgedEvent(object, each));
    }
    await removeRequests(client, policy, signal);
    // Node's timers can fire a millisecond early, and another reconcile would wait for a whole interval.
    return isNew ? newForMs + 10 : undefined;
  }

  function withImage(entry: PendingEntry<ReportedViolation>): PendingEntry<ReportedViolation> {
    const { namespace, podName, containerName, image: reported } = entry.value;
    const image = reported ?? pods.imageOf(`${namespace}/${podName}`, containerName);
    return image === undefined || image === reported ? entry : { ...entry, value: { ...entry.value, image } };
  }

  function withUsers(entry: ViolationLogEntry, namespace: string): ViolationLogEntry {
    const pod = `${namespace}/${entry.violation.podName}`;
    const matchedUsers = matchUsers(sessionsOf?.(pod) ?? [], entry.violation, pods.createdAt(pod) ?? 0);
    return matchedUsers.length === 0 ? entry : { ...entry, violation: { ...entry.violation, matchedUsers } };
  }

  function violatedIn(namespace: string): ViolatedPolicy[] {
    return store.byIndex('namespace', namespace).map(({ object }) => {
      const { name, uid = '' } = object.metadata;
      return { name, uid, violations: statusOf(object).violations };
    });
  }

  return { ...writer, enqueueImplicit, violatedIn };
}

/** The pods that a policy applies to without being named, and the older policies that apply in its place. */
function standingOf(
  { implicit }: KnownPolicy,
  { namespaceDefault, namespaceWide, clusterWide }: Selection = {},
): Pick<StatusInput, 'supersededBy' | 'allPodsSupersededBy'> & { readonly reach?: PodGroup | undefined } {
  if (implicit === undefined) return {};
  const { name } = implicit.metadata;
  const forAll = managerOf(implicit) === undefined ? namespaceWide : clusterWide;
  return {
    reach: forAll === name ? 'all' : namespaceDefault === name ? 'unlabelled' : undefined,
    supersededBy: namespaceDefault === name ? undefined : namespaceDefault,
    allPodsSupersededBy: forAll === name ? undefined : forAll,
  };
}

/** Removes the annotations that request acknowledgements, after the status has stored them. */
async function removeRequests(client: ApiClient, policy: KnownPolicy, signal: AbortSignal): Promise<void> {
  if (policy.requests.length === 0) return;
  const { namespace, name, uid } = policy.object.metadata;
  const annotations = Object.fromEntries(
    policy.requests
      .flatMap(({ annotation }) => [annotation, authorAnnotation(annotation)])
      .map((key) => [key, null]),
  );
  try {
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: WORKLOAD_POLICIES, name, namespace }),
      patchType: 'application/merge-patch+json',
      body: { metadata: { uid, annotations } },
      signal,
    });
  } catch (error) {
    // The policy was deleted, and perhaps created again.
    if (!isNotFound(error) && !isConflict(error)) throw error;
  }
}

function nodesOf(
  { fleet, policyReports }: StatusContext,
  key: string,
  { reading, digest }: KnownPolicy,
  {
    isNew,
    podNodes,
    before,
  }: {
    readonly isNew: boolean;
    readonly before: WorkloadPolicyStatus;
    readonly podNodes: ReadonlySet<string>;
  },
): Pick<StatusInput, 'verdicts' | 'readyNodes' | 'weaknesses'> {
  const verdicts: NamedVerdict[] = [];
  const weaknesses = new Map<string, string>();
  const { byName, healthy, others } = fleet().nodes();
  if (!reading.ok) {
    const nodeNames = new Set([...byName.keys(), ...podNodes]);
    const verdict = { code: 'Failed', message: reading.problem } as const;
    return { verdicts: Array.from(nodeNames, (nodeName) => ({ nodeName, ...verdict })), weaknesses };
  }
  const wanted = { mode: reading.spec.mode, digest, isNew };
  const stateOn = policyReports.of(key);
  const add = (nodeName: string, { code, message }: NodeVerdict): void =>
    void verdicts.push({ nodeName, code, message });

  let readyNodes = 0;
  /** The state with which a node was ready. Nearly all nodes share one object. */
  let readyWith: PolicyFacts | undefined;
  for (const { nodeName, policies } of healthy) {
    const policy = stateOn(policies);
    if (policy !== undefined && policy === readyWith) {
      readyNodes++;
      continue;
    }
    const verdict = nodeVerdict(wanted, { kind: 'reported', node: HEALTHY, ...(policy && { policy }) });
    if (verdict.code !== 'Ready') add(nodeName, verdict);
    else {
      readyNodes++;
      readyWith = policy;
    }
  }
  for (const { nodeName, agent } of others) {
    const node = agent?.isReporting() === true ? agent.node : undefined;
    const policy = agent && stateOn(agent.policies);
    const verdict = nodeVerdict(
      wanted,
      node === undefined
        ? {
            kind: 'silent',
            why: fleet().notReportingReason(agent, before.nodesWithIssues.get(nodeName)?.message),
          }
        : { kind: 'reported', node, ...(policy && { policy }) },
    );
    add(nodeName, verdict);
    const degraded = node?.degraded ?? '';
    if (degraded !== '' && verdict.code === 'Ready') weaknesses.set(nodeName, degraded);
  }
  for (const nodeName of podNodes) {
    if (!byName.has(nodeName)) add(nodeName, { code: 'Missing', message: NO_AGENT_MESSAGE });
  }
  return { verdicts, readyNodes, weaknesses };
}
