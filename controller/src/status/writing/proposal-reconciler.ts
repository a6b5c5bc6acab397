import { isDeepStrictEqual } from 'node:util';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  containersNeedingHostFiles,
  FULL_CONDITION,
  mergeTraits,
} from '@runtime-enforcer/api/learning/learned-paths';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { clearFull, type ObservationEntry, proposalStatus } from '../merging/observation-status.ts';
import { isObject } from '@runtime-enforcer/api/schema/validators';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { conditionsOf } from '../../promotion/proposal-summary.ts';
import { validateObservation } from '../agents/entry-validation.ts';
import type { PendingEntry } from '../agents/pending-entries.ts';
import type { PodIndex } from '../pods/pod-index.ts';
import { createStatusWriter, type StatusContext, type StatusWriter } from './status-writer.ts';

type ProposalWriter = StatusWriter<{ readonly object: KubeObject }, NodeObservation>;

/**
 * Creates the writer of proposals' statuses. It stores the agents' reports of how often and where each learned program
 * ran. It also sets `foreignRoot: Allow` in the spec for containers that ran files of the host.
 */
export function createProposalReconciler(context: StatusContext): ProposalWriter {
  const { watches, pods, completeness } = context;
  const writer: ProposalWriter = createStatusWriter(context, {
    kind: 'proposal',
    resource: WORKLOAD_POLICY_PROPOSALS,
    store: watches.view({
      resource: WORKLOAD_POLICY_PROPOSALS,
      transform: (object) => ({ object: withoutManagedFields(object) }),
    }),
    keyOf: ({ namespace, proposal }) => `${namespace}/${proposal}`,
    isIncomplete(key) {
      const object = writer.store.get(key)?.object;
      return object !== undefined && (hasHostFiles(object) || isFull(object));
    },
    async reconcile(key, { object }, signal) {
      // `allowHostFiles` must run before the status is updated. Its patch of the spec requires the cached resource
      // version, and would fail after the status update has changed that version.
      const isWaiting = await allowHostFiles(context, object, signal);
      const replacedUids = await findReplacedUids(context, object, writer.pending.values(key), signal);
      const now = new Date().toISOString();
      const knownNodes = new Set(parseProposal(object).status?.mergedFrom.map(({ nodeName }) => nodeName));
      const completeUntilMs = completeness.completeUntilMs(pods);
      const validated = writer.pending.validate(key, (entry) =>
        validateObservation(entry, {
          pods,
          knownNodes,
          completeUntilMs,
          proposalUid: object.metadata.uid,
          replacedUids,
        }),
      );
      // The status records how far it has counted each node's reports, and the update below removes that record for
      // nodes without an agent. So the list of agents must be from the same moment as `batches`, and is not read again
      // for a retry. By then an agent could have sent further reports and ended, and its record would be removed too
      // early.
      const { byName: agents } = context.fleet.nodes();
      const batches = validated.map((batch) => ({
        ...batch,
        entries: batch.entries.map((entry) => toObservationEntry(entry, pods)),
      }));
      const createdAtMs = (podName: string): number | undefined => {
        const podKey = `${object.metadata.namespace}/${podName}`;
        const pod = pods.uidOf(podKey) === undefined ? undefined : pods.find(podKey);
        return pod?.isFinished === false ? pod.createdAt : undefined;
      };
      await writer.update(object, validated, signal, (current) => {
        const proposal = parseProposal(current);
        const merged = proposalStatus(proposal, batches, now, (nodeName) => agents.has(nodeName));
        const status = clearFull(proposal.spec, merged, now, createdAtMs);
        const isSame = isDeepStrictEqual(status, proposal.status ?? proposalStatus(proposal, [], now));
        return { status: isSame ? undefined : status };
      });
      const hasNewHostFiles = validated.some(({ entries }) =>
        entries.some(({ value }) => value.foreignRoot === true),
      );
      // A full proposal is checked again, because nothing else reports that the workload's last old pod has ended.
      return isWaiting || hasNewHostFiles || isFull(object) ? context.intervalMs : undefined;
    },
  });
  return writer;
}

/**
 * Finds the pending reports that were meant for an earlier, deleted proposal with the same name, and returns the UIDs
 * of those proposals. A report with an unknown UID could also be meant for a newer proposal that the cache has not seen
 * yet. To tell the two apart, the current UID is read from the API server.
 */
async function findReplacedUids(
  { client }: StatusContext,
  { metadata: { namespace, name, uid } }: KubeObject,
  pending: readonly NodeObservation[],
  signal: AbortSignal,
): Promise<ReadonlySet<string>> {
  const others = new Set(
    pending.flatMap(({ proposalUid }) => (proposalUid === uid ? [] : (proposalUid ?? []))),
  );
  if (others.size === 0) return others;
  const path = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name });
  const current = await readObject(client, { path, signal });
  others.delete(current?.metadata.uid ?? '');
  return others;
}

function isFull(proposal: KubeObject): boolean {
  return conditionsOf(proposal).some(({ type }) => type === FULL_CONDITION);
}

/** Returns whether a proposal's status says that a container ran a file of the host. It avoids parsing the proposal. */
function hasHostFiles({ status }: KubeObject): boolean {
  const observations = isObject(status) ? status['observations'] : undefined;
  return (
    Array.isArray(observations) && observations.some((each) => isObject(each) && each['foreignRoot'] === true)
  );
}

/**
 * Sets `foreignRoot: Allow` in a proposal's spec for the containers that ran files of the host. Returns true if the
 * patch must be tried again later, because the proposal has changed meanwhile.
 */
async function allowHostFiles(
  { client }: StatusContext,
  object: KubeObject,
  signal: AbortSignal,
): Promise<boolean> {
  const { namespace, name, labels, resourceVersion } = object.metadata;
  // A proposal with the promote label stays unchanged, so that the policy gets the rules that the user has reviewed.
  if (!hasHostFiles(object) || labels?.[PROMOTE_LABEL] !== undefined) return false;
  const { spec, status } = parseProposal(object);
  const containers = containersNeedingHostFiles(spec.rulesByContainer, status?.observations ?? []);
  if (containers.length === 0) return false;
  const rulesByContainer = Object.fromEntries(
    containers.map((each) => [each, { executables: { foreignRoot: 'Allow' } }]),
  );
  try {
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name }),
      patchType: 'application/merge-patch+json',
      body: { metadata: { resourceVersion }, spec: { rulesByContainer } },
      signal,
    });
    return false;
  } catch (error) {
    ignoreOutdated(error);
    return true;
  }
}

/**
 * Converts an agent's report of a learned program for the proposal's status. An agent may report only on its own node.
 * So the node's name is taken from the connection, and pods that are known to have run elsewhere are removed.
 */
function toObservationEntry(entry: PendingEntry<NodeObservation>, index: PodIndex): ObservationEntry {
  const { sequence, value, previousCount, nodeName } = entry;
  const { namespace, containerName, executablePath, count, firstSeen, lastSeen, origins } = value;
  const nodes = [nodeName];
  const pods = value.pods.filter((pod) => index.wasOn(`${namespace}/${pod}`, nodeName, lastSeen) !== 'no');
  const observation = { containerName, executablePath, count, firstSeen, lastSeen, origins, nodes, pods };
  const {
    hookCommands,
    images = pods.flatMap((pod) => index.imageOf(`${namespace}/${pod}`, containerName) ?? []),
  } = value;
  const converted: Writable<ObservationEntry> = {
    sequence,
    previousCount,
    observation: { ...observation, ...mergeTraits(value, { images }) },
  };
  if (hookCommands) converted.hookCommands = hookCommands;
  return converted;
}

function parseProposal({ apiVersion, kind, metadata, spec, status }: KubeObject): WorkloadPolicyProposal {
  const { name, namespace } = metadata;
  const parsed = parseWorkloadPolicyProposal({
    apiVersion,
    kind,
    metadata: { name, namespace },
    spec,
    status,
  });
  if (parsed.ok) return parsed.value;
  throw new Error(`proposal ${name} is invalid: ${JSON.stringify(parsed.errors[0])}`);
}
