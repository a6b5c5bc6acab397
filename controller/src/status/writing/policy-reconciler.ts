// Computes and writes the status of each WorkloadPolicy: its state on the nodes, the violations that agents have
// reported, and the acknowledgements of users. It also decides which changes are written before the regular interval.

import { isDeepStrictEqual } from 'node:util';
import { listedExclusion, omitsExcludedNodes } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { digestWithRoles, toRevision } from '@runtime-enforcer/api/policy/policy-digest';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { StateOnNode } from '@runtime-enforcer/api/status/nodes/node-status';
import { authorAnnotation, harmlessAnnotation } from '../merging/acknowledgement.ts';
import { matchUsers } from '../merging/exec-sessions.ts';
import { addLosses, toLoss } from '@runtime-enforcer/api/status/violations/lost-evidence';
import { toPodNodes } from '@runtime-enforcer/api/status/nodes/pod-nodes';
import { readCursors } from '@runtime-enforcer/api/status/violations/violation-cursors';
import type { ViolationLogEntry } from '../merging/violation-logs.ts';
import { policyStatus, type StatusInput, type StatusOutcome } from '../merging/merge-status.ts';
import { readStoredStatus, toStatusObject } from '@runtime-enforcer/api/status/stored-status';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type {
  LostEvidence,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import { TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { EarlyWrites, hasOpenRequest, isStored } from './early-writes.ts';
import { toStatusEntry, validateViolation } from '../agents/entry-validation.ts';
import { type KnownPolicy, toKnownPolicy, statusOf, storedPods, asksToBeImplicit } from '../known-policy.ts';
import { isBeingLoaded, type PolicyToCheck, stateOnNode, stateOnNodes } from '../agents/policy-states.ts';
import type { PendingEntry, ValidatedBatch } from '../agents/pending-entries.ts';
import { createPodCountQueue, type PodCountQueue } from '../pods/pod-count-queue.ts';
import type { IndexedPod, PodIndex } from '../pods/pod-index.ts';
import { PolicyCache } from '../policy-cache.ts';
import { recordNotStored, recordPolicyEvents, toAcknowledgedEvent } from './policy-events.ts';
import { createStatusWriter, type StatusContext, type StatusWriter } from './status-writer.ts';

/** The time that nodes have to load a new policy. Until it has passed, a node without the policy is `Transitioning`. */
const NEW_POLICY_MS = 10_000;

type StoredStatus = ReturnType<typeof readStoredStatus>;

/**
 * The new data that one reconcile merges into a policy's status, such as the reported violations. If the write has a
 * conflict, the same data is merged into the newer status.
 */
interface StatusChange {
  readonly key: string;
  readonly isNew: boolean;
  readonly batches: StatusInput['batches'];
  /** The time of the reconcile, in RFC 3339 format. */
  readonly now: string;
}

interface ComputedStatus {
  readonly before: WorkloadPolicyStatus;
  readonly outcome: StatusOutcome;
  /** The status to write, or undefined if the stored status is already up to date. */
  readonly status: object | undefined;
}

export class PolicyReconciler {
  readonly cache: PolicyCache;
  readonly writer: StatusWriter<KnownPolicy, ReportedViolation>;
  readonly podCountQueue: PodCountQueue;
  readonly earlyWrites: EarlyWrites;

  readonly #context: StatusContext;
  /** Called when a policy of the namespace, or the state of such a policy on a node, may have changed. */
  readonly #onNamespaceChange: (namespace: string) => void;
  /** For each newly created policy, the `performance.now()` time until which nodes may still be loading it. */
  readonly #newUntilMs = new Map<string, number>();
  /**
   * For each policy, the workloads whose violations were discarded because the status could not be written. The next
   * successful write records them in `status.lostEvidence`.
   */
  readonly #rejected = new Map<string, readonly LostEvidence[]>();

  constructor(context: StatusContext, onNamespaceChange: (namespace: string) => void) {
    const { log, intervalMs, events } = context;
    this.#context = context;
    this.#onNamespaceChange = onNamespaceChange;
    this.cache = new PolicyCache(context.watches);
    this.writer = createStatusWriter<KnownPolicy, ReportedViolation>(context, {
      kind: 'policy',
      resource: WORKLOAD_POLICIES,
      store: this.cache.store,
      keyOf: policyKeyOf,
      reconcile: (key, policy, signal) => this.#reconcile(key, policy, signal),
      onChange: (type, key) => this.#onPolicyChange(type, key),
      onPermanentFailure: ({ object }, error, rejected) => {
        recordNotStored(events, object, error);
        this.#rememberRejected(objectKey(object), rejected);
      },
    });
    this.podCountQueue = createPodCountQueue({
      log,
      intervalMs,
      isStale: (key) => this.#hasStalePods(key),
      write: (key) => this.writer.enqueue(key),
    });
    this.earlyWrites = new EarlyWrites({
      log,
      intervalMs,
      hasRolloutEnded: (key) => this.#hasRolloutEnded(key),
      writes: { add: (key) => this.writer.queue.add(key), flush: this.writer.flush },
    });
  }

  /**
   * Queues a violation that an agent has reported. If the violation is new and the status does not show it yet, the
   * method also asks to write the status before the regular interval. For a repeat, see
   * {@link EarlyWrites.requestForRepeat}.
   */
  add(entry: PendingEntry<ReportedViolation>): void {
    this.writer.add(entry);
    const key = policyKeyOf(entry.value);
    const known = this.cache.store.get(key);
    if (known === undefined) return;
    const violation = withWorkload(this.#context.pods, entry.value.namespace, entry.value);
    if (isStored(known, violation)) return;
    const { workloadKind = 'Pod', workloadName = violation.podName } = violation;
    const workload = `${workloadKind}/${workloadName}`;
    if (entry.previousCount > 0) this.earlyWrites.requestForRepeat(key, workload);
    else if (this.earlyWrites.request(key, workload)) this.writer.pending.prefer(key, entry);
  }

  /**
   * Schedules a status update for each policy that may apply to a pod that was added, changed or deleted.
   * @param phase the state of the status loop. While the loop starts, every node seems to lack an agent, so no early
   * write is requested.
   */
  podChanged(
    { namespace, policy, nodeName }: Pick<IndexedPod, 'namespace' | 'policy' | 'nodeName'>,
    phase: 'starting' | 'running' | 'stopped',
  ): void {
    // If the pod's node has a ready agent, the pod affects only `status.pods` and `status.podNodes`, which
    // `podCountQueue` updates at a limited rate. Otherwise the whole status is reconciled, because this pod may decide
    // whether the status lists its node as lacking an agent.
    const hasAgent = this.#context.fleet.nodes().byName.get(nodeName)?.isReady() === true;
    for (const key of [...this.cache.implicitKeys(namespace), policy]) {
      const known = this.cache.store.get(key);
      if (known === undefined) continue;
      if (hasAgent) this.podCountQueue.add(key);
      else this.writer.enqueue(key);
      if (phase === 'running' && this.#lacksNode(known, nodeName)) this.earlyWrites.request(key);
    }
  }

  /** Schedules a status update because the state of the policy may have changed on some nodes. */
  nodesChanged(key: string): void {
    if (this.cache.store.get(key) === undefined) return;
    this.writer.queue.add(key);
    this.earlyWrites.nodesChanged(key);
  }

  verdictOn(key: string, nodeName: string): StateOnNode {
    const known = this.cache.store.get(key);
    if (known === undefined) return { code: 'Missing', message: 'the policy is deleted' };
    return stateOnNode(
      this.#context,
      { key, known, roles: this.cache.rolesOf(known), isNew: false },
      nodeName,
    );
  }

  #rememberRejected(key: string, violations: readonly ReportedViolation[]): void {
    const now = new Date().toISOString();
    const losses = violations.map((each) => toLoss(withPodFacts(this.#context.pods, each), now));
    this.#rejected.set(key, addLosses(this.#rejected.get(key) ?? [], losses));
  }

  #onPolicyChange(type: 'added' | 'updated' | 'deleted', key: string): void {
    if (type === 'added' && this.cache.store.isSynced())
      this.#newUntilMs.set(key, performance.now() + NEW_POLICY_MS);
    if (type === 'deleted') {
      this.#newUntilMs.delete(key);
      this.#rejected.delete(key);
      this.earlyWrites.forget(key);
    }
    const known = this.cache.store.get(key);
    if (this.cache.store.isSynced() && known !== undefined && hasOpenRequest(known))
      this.earlyWrites.request(key);
    const { namespace } = parsePolicyKey(key);
    this.#updateSelection(namespace);
    this.#updateWanted(key);
    // The count of pods in this policy's status is checked again, because pods may have changed while the status was
    // written. So are the counts of the policies that need no label. For example, the namespace's default policy
    // applies to the containers that this policy leaves out, so its count depends on this policy.
    for (const each of [key, ...this.cache.implicitKeys(namespace)]) this.podCountQueue.add(each);
    this.#onNamespaceChange(namespace);
  }

  /**
   * Updates which policies apply to pods that do not name them. A change of one policy can affect others: when the
   * namespace's default is deleted, for example, the next oldest policy with `namespaceDefault` takes its place.
   */
  #updateSelection(namespace: string): void {
    const { previous, next } = this.cache.select(namespace);
    for (const key of new Set([...previous, ...next])) this.#updateWanted(key);
    if (isDeepStrictEqual(previous, next)) return;
    for (const key of this.cache.implicitKeys(namespace)) this.writer.enqueue(key);
  }

  /**
   * Records the version of a policy that the nodes must report. If that version is new, the status is written as soon
   * as the nodes have loaded it, without waiting for the regular interval.
   */
  #updateWanted(key: string): void {
    const known = this.cache.store.get(key);
    const wanted = known?.policy && {
      mode: known.policy.spec.mode,
      digest: digestWithRoles(known.digest, this.cache.rolesOf(known)),
      revision: toRevision({
        uid: known.object.metadata.uid,
        generation: known.generation,
        temporaryDigest: known.object.metadata.labels?.[TEMPORARY_EXCEPTIONS_KEY],
      }),
    };
    const isChanged = this.#context.policyReports.setWanted(key, wanted);
    if (!isChanged || !this.cache.store.isSynced() || known === undefined) return;
    this.earlyWrites.specChanged(key, known.previous === undefined ? 'rules' : 'exceptions');
  }

  #hasRolloutEnded(key: string): boolean {
    const known = this.cache.store.get(key);
    if (known === undefined) return true;
    const isNew = this.#newUntilMs.has(key);
    return !isBeingLoaded(this.#context, { key, known, roles: this.cache.rolesOf(known), isNew });
  }

  #hasStalePods(key: string): boolean {
    const known = this.cache.store.get(key);
    // If the status has no count of pods, this controller has not written the status yet. The policy's first reconcile
    // is queued anyway, and adds the count.
    const stored = known && storedPods(known.object);
    if (known === undefined || stored === undefined) return false;
    const using = this.cache.podsUsing(this.#context.pods, key, known);
    if (stored !== using.length) return true;
    const { podNodes } = statusOf(known.object);
    return podNodes !== undefined && podNodes !== toPodNodes(using.map(({ nodeName }) => nodeName));
  }

  /**
   * Returns whether a node has no agent and the policy's status does not list the node yet. Users who may not list the
   * agents' pods rely on the status to learn that their pods on that node are unprotected. The result is false if the
   * status already has more nodes that cannot have an agent than it can list.
   */
  #lacksNode({ object }: KnownPolicy, nodeName: string): boolean {
    if (this.#context.fleet.nodes().byName.has(nodeName)) return false;
    const status = statusOf(object);
    const isNamed =
      listedExclusion(status, nodeName) !== undefined ||
      status.nodesWithIssues.has(nodeName) ||
      status.nodesTransitioning.some((each) => each.nodeName === nodeName);
    return !isNamed && !omitsExcludedNodes(status);
  }

  /**
   * Updates the status of one policy. Nodes have a short time to load a new policy, during which they are shown as
   * `Transitioning`. For a new policy, the method returns the milliseconds that are left of that time, so that the
   * status is updated again when it ends.
   */
  async #reconcile(key: string, policy: KnownPolicy, signal: AbortSignal): Promise<number | undefined> {
    const { object } = policy;
    const { namespace = '' } = object.metadata;
    const newForMs = (this.#newUntilMs.get(key) ?? 0) - performance.now();
    const isNew = newForMs > 0;
    if (!isNew) this.#newUntilMs.delete(key);
    const now = new Date().toISOString();

    const cachedStatus = readStoredStatus(object['status']);
    const validated = this.#validatePending(key, policy, cachedStatus.status);
    const batches = validated.map((batch) => ({
      ...batch,
      entries: batch.entries.map((entry) => this.#toStatusEntry(entry, namespace, now)),
    }));
    const change = { key, isNew, batches, now };
    const result = await this.writer.update(object, validated, signal, (current) => {
      if (current === object) return this.#computeStatus(policy, cachedStatus, change);
      return this.#computeStatus(toKnownPolicy(current, policy), readStoredStatus(current['status']), change);
    });
    if (result === undefined) return undefined;

    this.#rejected.delete(key);
    this.#onNamespaceChange(namespace);
    this.#report(object, result);
    await removeRequests(this.#context.client, policy, signal);
    // The 10 ms are added because Node.js timers can fire a millisecond early. If the next reconcile ran too early, the
    // policy would still count as new, and its status would stay outdated for a whole update interval.
    return isNew ? newForMs + 10 : undefined;
  }

  #validatePending(
    key: string,
    { object, createdAt }: KnownPolicy,
    status: WorkloadPolicyStatus,
  ): readonly ValidatedBatch<ReportedViolation>[] {
    const { pods, completeness } = this.#context;
    const facts = {
      pods,
      policy: key,
      policyCreatedAt: createdAt,
      mayBeImplicit: asksToBeImplicit(object),
      knownNodes: readCursors(status),
      completeUntilMs: completeness.completeUntilMs(pods),
    };
    return this.writer.pending.validate(key, (entry) => validateViolation(entry, facts));
  }

  /**
   * Converts a reported violation for the status, and adds what the agent may not know: the pod's workload, the
   * container's image, and the users who may have run the program through `kubectl exec`.
   */
  #toStatusEntry(entry: PendingEntry<ReportedViolation>, namespace: string, now: string): ViolationLogEntry {
    const { pods, sessionsOf } = this.#context;
    const converted = toStatusEntry({ ...entry, value: withPodFacts(pods, entry.value) }, now);
    const { violation } = converted;
    const pod = `${namespace}/${violation.podName}`;
    const matchedUsers = matchUsers(sessionsOf?.(pod) ?? [], violation, pods.createdAt(pod) ?? 0);
    return matchedUsers.length === 0
      ? converted
      : { ...converted, violation: { ...violation, matchedUsers } };
  }

  #computeStatus(known: KnownPolicy, stored: StoredStatus, change: StatusChange): ComputedStatus {
    if (stored.problem !== undefined)
      throw new Error(
        `the controller cannot read the stored status; upgrade the controller, or correct the status: ${stored.problem}`,
      );
    const { pods, fleet } = this.#context;
    const { key, isNew, batches, now } = change;
    const { namespace = '' } = known.object.metadata;
    const before = stored.status;
    const using = this.cache.podsUsing(pods, key, known);
    const podNodes = new Set(using.map(({ nodeName }) => nodeName));
    const judged: PolicyToCheck = { key, known, roles: this.cache.rolesOf(known), isNew };
    const nodes = stateOnNodes(this.#context, judged, { pods: using, podNodes, before });
    const outcome = policyStatus({
      reading: known.reading,
      previousSpec: known.previous?.spec,
      generation: known.generation,
      before: { ...before, violations: before.violations.map((each) => withWorkload(pods, namespace, each)) },
      ...nodes,
      ...this.cache.supersedersOf(known),
      pods: using.length,
      podNodes,
      batches,
      unrecorded: [...(this.#rejected.get(key) ?? []), ...known.narrowings],
      rulesSince: known.rulesSince,
      nodeNames: fleet.nodes().byName.keys(),
      recentNodes: pods.recentNodes(),
      requests: known.requests,
      now,
    });
    const status = toStatusObject(outcome.status, stored);
    const isSame =
      known.object['status'] !== undefined && isDeepStrictEqual(status, toStatusObject(before, stored));
    return { before, outcome, status: isSame ? undefined : status };
  }

  /** Records the Kubernetes Events, the metrics and the OpenTelemetry events for the result of a reconcile. */
  #report(policy: KubeObject, { before, outcome, status }: ComputedStatus): void {
    const { metrics, emit } = this.#context;
    const isWritten = status !== undefined;
    // A request to acknowledge a violation that does not exist leaves the status unchanged, but still needs an Event.
    if (isWritten || outcome.unknownRequests.length > 0)
      recordPolicyEvents(this.#context, policy, before, outcome);
    if (!isWritten) return;
    metrics?.merged(outcome.status.violationCount - before.violationCount);
    for (const each of outcome.acknowledged) emit?.(toAcknowledgedEvent(policy, each));
  }
}

function policyKeyOf({ namespace, policyName }: ReportedViolation): string {
  return toPolicyKey({ namespace, name: policyName });
}

function withPodFacts(pods: PodIndex, reported: ReportedViolation): ReportedViolation {
  const { namespace, podName, containerName } = reported;
  const violation = withWorkload(pods, namespace, reported);
  const image = violation.image ?? pods.imageOf(`${namespace}/${podName}`, containerName);
  return image === undefined ? violation : { ...violation, image };
}

/**
 * Corrects the workload of a violation if the agent had to name it without knowing the pod's owners. For example, the
 * agent may have named the pod itself, while the controller knows that the pod belongs to a CronJob.
 */
function withWorkload<T extends Pick<ViolationRecord, 'podName' | 'workloadKind' | 'workloadName'>>(
  pods: PodIndex,
  namespace: string,
  record: T,
): T {
  const pod = pods.find(`${namespace}/${record.podName}`);
  if (pod === undefined) return record;
  const { kind, name, alias } = pods.workloadOf(pod);
  const { workloadKind, workloadName } = record;
  const isAlias = alias !== undefined && workloadKind === alias.kind && workloadName === alias.name;
  const isProvisional = alias !== undefined && workloadKind === 'Pod' && workloadName === pod.name;
  return isAlias || isProvisional ? { ...record, workloadKind: kind, workloadName: name } : record;
}

/** Removes the annotations with which users ask to acknowledge violations. Call it after the status is written. */
async function removeRequests(client: ApiClient, policy: KnownPolicy, signal: AbortSignal): Promise<void> {
  if (policy.requests.length === 0) return;
  const { namespace, name, uid } = policy.object.metadata;
  const annotations = Object.fromEntries(
    policy.requests
      .flatMap(({ annotation }) => [annotation, authorAnnotation(annotation), harmlessAnnotation(annotation)])
      .map((key) => [key, null]),
  );
  // If the policy was deleted meanwhile, or deleted and created again, there is nothing to remove.
  await client
    .request({
      method: 'PATCH',
      path: objectPath({ resource: WORKLOAD_POLICIES, name, namespace }),
      patchType: 'application/merge-patch+json',
      body: { metadata: { uid, annotations } },
      signal,
    })
    .catch(ignoreOutdated);
}
