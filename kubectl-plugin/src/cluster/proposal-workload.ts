import { findUndeclaredPrograms } from '@runtime-enforcer/api/learning/call-graph';
import type { LearnedPath } from '@runtime-enforcer/api/learning/learned-paths';
import { type RunningPod, unusedPaths } from '@runtime-enforcer/api/learning/learning-coverage';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import { specWithHooks } from '@runtime-enforcer/api/resources/handler-commands';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import { customKind } from '@runtime-enforcer/api/resources/workload-type';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import {
  createdMsOf,
  isFinished,
  labelsOf,
  type Pod,
  type PodSpec,
  type PodTemplate,
} from '../base/kube-types.ts';
import { parseDuration } from '../base/duration.ts';
import type { Connection } from './connection.ts';
import { findCustomWorkload } from './custom-workloads.ts';
import { findTool } from './git-managers.ts';
import { findObject, ignoreForbidden, listObjects, PODS } from './objects.ts';
import { containerNames, templateOf, WORKLOADS } from './workloads.ts';

/** The length to which Kubernetes cuts the prefix of a generated pod name. */
const POD_NAME_PREFIX_MAX = 58;

/**
 * What the plugin reads from the workload of a proposal. Both fields are undefined if the workload does not exist, or
 * the user may not read it.
 */
interface ProposalWorkload {
  /**
   * The spec of the workload's pod template. The agents may have seen probes or hooks that the template lacks, for
   * example because an admission webhook added them to the pods. In that case, this is the spec of the newest pod that
   * has those probes and hooks, if the plugin finds such a pod.
   */
  readonly podSpec: PodSpec | undefined;
  /** The name of the tool, such as Argo CD, that applies the workload from a repository. */
  readonly tool: string | undefined;
}

export async function readProposalWorkload(
  connection: Connection,
  proposal: WorkloadPolicyProposal,
): Promise<ProposalWorkload> {
  const [{ reader, namespace }, { metadata }] = [connection, proposal];
  const workload = metadata.ownerReferences[0] ?? workloadOfProposal(metadata.name);
  const custom = workload && customKind(workload);
  const resource =
    custom === undefined
      ? WORKLOADS.find(({ kind }) => kind === workload?.kind)
      : await findCustomWorkload(reader, custom);
  const unknown = { podSpec: undefined, tool: undefined };
  if (workload === undefined || resource === undefined) return unknown;
  const object = await findObject(reader, resource, { namespace, name: workload.name }).catch(
    ignoreForbidden,
  );
  if (object === undefined) return unknown;
  const podSpec = await findAdmittedSpec(connection, proposal, templateOf(object, resource));
  return { podSpec, tool: findTool(object) };
}

async function findAdmittedSpec(
  connection: Connection,
  proposal: WorkloadPolicyProposal,
  template: PodTemplate,
): Promise<PodSpec | undefined> {
  const spec = specWithHooks(template) ?? undefined;
  const isComplete = (given: unknown): boolean =>
    containerNames(template).every((name) => findUndeclaredPrograms(proposal, name, given).length === 0);
  if (isComplete(spec)) return spec;
  const pods = (await listPods(connection, proposal).catch(ignoreForbidden)) ?? [];
  const newest = pods
    .filter((pod) => [...labelsOf(template)].every(([key, value]) => labelsOf(pod).get(key) === value))
    .filter((pod) => containerNames(pod).length > 0 && isComplete(specWithHooks(pod)))
    .sort((one, other) => createdMsOf(one) - createdMsOf(other))
    .at(-1);
  return newest === undefined ? spec : specWithHooks(newest);
}

/**
 * Lists the unfinished pods whose names start with the name of the proposal's workload. The result can include pods of
 * another workload, such as those of `web-api` for `web`.
 */
async function listPods({ reader, namespace }: Connection, proposal: WorkloadPolicyProposal): Promise<Pod[]> {
  const prefix = proposalWorkload(proposal)?.name.slice(0, POD_NAME_PREFIX_MAX) ?? '';
  const pods = await listObjects(reader, PODS, namespace);
  return pods.filter((pod) => pod.metadata.name.startsWith(prefix) && !isFinished(pod));
}

function toRunningPod(pod: Pod): RunningPod {
  const createdMs = createdMsOf(pod);
  // A container that is not running may still start, so its start time is set to infinity, later than any real time.
  const starts = (pod.status?.containerStatuses ?? []).map(
    (status) => Date.parse(status.state?.running?.startedAt ?? '') || Number.POSITIVE_INFINITY,
  );
  return { name: pod.metadata.name, createdMs, startedMs: Math.max(createdMs, ...starts) };
}

/**
 * Returns the paths of a proposal whose programs have not been started for the duration `unusedFor`, such as `14d`. A
 * program is left out if the proposal's status lists it for a probe or a hook, or shows that a running pod may have
 * needed it at its start.
 */
export async function findUnused(
  connection: Connection,
  proposal: WorkloadPolicyProposal,
  unusedFor: string,
  now: Date,
): Promise<readonly LearnedPath[]> {
  const sinceMs = now.getTime() - parseDuration(unusedFor, '--unused-for');
  return unusedPaths(proposal, (await listPods(connection, proposal)).map(toRunningPod), sinceMs);
}
