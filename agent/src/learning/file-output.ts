// Implements learning for the standalone agent, which writes one proposal file for each workload into a directory.
// Learned paths are collected for a moment, and then merged into the file.

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import { hasUnknownCaller } from '@runtime-enforcer/api/learning/callers';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { executablePathBytes } from '@runtime-enforcer/api/paths/executable-path';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  createEmptyProposal,
  learn,
  type LearnedExec,
  mergeTraits,
} from '@runtime-enforcer/api/learning/learned-paths';
import { MAX_LEARNED_PATHS } from '@runtime-enforcer/api/resources/limits';
import { isCovered } from '@runtime-enforcer/api/policy/matcher';
import { proposalName, workloadFromPod, type Workload } from '@runtime-enforcer/api/resources/workload';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { BoundContainer } from '../base/bound-container.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { isMarkedForPromotion, type LearningOutput } from './learning-output.ts';
import {
  PROPOSAL_EXTENSION,
  createProposalFile,
  type ProposalFile,
  ProposalFileError,
} from './proposal-file.ts';

/**
 * How long execs are collected before a proposal's file is written, so that execs in quick succession share one write.
 * `new` applies to a newly learned exec, and `repeat` to one that only raises a count.
 */
const WRITE_DELAY_MS = { new: 300, repeat: 5_000 };
const RETRY_MS = 5_000;
/** The maximum number of proposal files. It limits disk usage, because a tenant can create any number of workloads. */
const MAX_PROPOSALS = 2_000;
/** The maximum number of distinct execs that wait to be written to one proposal. */
const MAX_PENDING = 4 * MAX_LEARNED_PATHS;
/**
 * After the agent has found a proposal full, it drops new paths for this long. It then reads the proposal's file again,
 * to see whether a user has made room.
 */
const FULL_CACHE_MS = 30_000;

export interface FileOutputOptions {
  readonly directory: string;
  readonly nodeName: string;
  /** Returns whether a policy exists that has the proposal's name, or that was promoted from the proposal. */
  readonly isPromoted: (namespace: string, proposalName: string) => boolean;
  readonly log: Logger;
  readonly counters: AgentCounters;
}

interface Proposal {
  readonly key: string;
  readonly namespace: string;
  readonly name: string;
  readonly workload: Workload;
  readonly file: ProposalFile;
  readonly pending: Map<string, LearnedExec>;
  full?: { readonly untilMs: number; readonly rules: RulesByContainer };
}

export function createFileOutput(options: FileOutputOptions): LearningOutput {
  const { directory, nodeName, isPromoted, log, counters } = options;
  const proposals = new Map<string, Proposal>();
  /** The proposal of each container, by container ID. The value is undefined if the container cannot be learned. */
  const containers = new Map<string, Proposal | undefined>();
  /**
   * The `namespace/name` of the proposals that were in the directory at the agent's start, and of those that the agent
   * has begun since. The agent does not notice when a user adds or removes a file.
   */
  const stored = new Set<string>();

  const reject = (container: BoundContainer, problem: string): void => {
    const { containerId, namespace, podName, containerName } = container;
    counters.add('learned_workloads_refused');
    if (containers.has(containerId)) return;
    containers.set(containerId, undefined);
    log.warn({ namespace, podName, containerName, problem }, 'container cannot be learned');
  };

  /** Returns the proposal of a container, or the reason why it cannot have one. */
  const proposalOf = (container: BoundContainer): Proposal | string => {
    const { namespace, podName, labels } = container;
    const workload = workloadFromPod(podName, labels);
    const name = proposalName(workload, 'accept');
    if (!name.ok) return name.errors.map(formatFieldError).join('; ');
    const key = `${namespace}/${name.value}`;
    const known = proposals.get(key);
    if (known !== undefined) return known;
    const file = createProposalFile(directory, namespace, name.value);
    if (file === undefined) return 'the namespace or workload is not a valid file name';
    if (!stored.has(key) && stored.size >= MAX_PROPOSALS) {
      return `${directory} has ${MAX_PROPOSALS} proposals; remove some and restart`;
    }
    stored.add(key);
    if (workload.truncated) log.warn({ proposal: key, podName }, 'the workload name is truncated');
    const proposal: Proposal = { key, namespace, name: name.value, workload, file, pending: new Map() };
    proposals.set(key, proposal);
    return proposal;
  };

  const write = async (state: Proposal): Promise<void> => {
    const { key, namespace, name, workload, file, pending } = state;
    if (isPromoted(namespace, name)) pending.clear();
    if (pending.size === 0) return;
    const owner = workload.kind === 'Pod' ? undefined : { kind: workload.kind, name: workload.name };
    const current = (await file.read()) ?? createEmptyProposal(name, namespace, owner);
    if (isMarkedForPromotion(current.metadata.labels.get(PROMOTE_LABEL))) {
      pending.clear();
      return;
    }
    const batch = new Map(pending);
    const { proposal, added, refused } = learn(current, batch.values());
    await file.write(proposal);
    // Remove only the execs that were written. Those that arrived during the write stay for the next write.
    for (const [id, written] of batch) {
      const latest = pending.get(id) ?? written;
      if (latest === written) pending.delete(id);
      else pending.set(id, { ...latest, count: latest.count - written.count });
    }
    const rules = proposal.spec.rulesByContainer;
    const listed = rules.values().reduce((sum, { executables }) => sum + executables.allowed.length, 0);
    if (listed >= MAX_LEARNED_PATHS) state.full = { untilMs: performance.now() + FULL_CACHE_MS, rules };
    counters.add('proposal_writes');
    counters.add('learned_paths_refused', refused.length);
    counters.add('learned_callers_lost', Math.max(0, countUnknown(proposal) - countUnknown(current)));
    const paths = added.map(({ containerName, executablePath }) => `${containerName}: ${executablePath}`);
    if (paths.length > 0)
      log.info({ proposal: key, file: file.path, added: paths }, 'proposal has new paths');
    if (refused.length > 0) {
      const message = 'executables were not learned: the proposal is full, or the container name is invalid';
      log.warn({ proposal: key, refused: refused.length }, message);
    }
  };

  const onFailure = (key: string, error: unknown): void => {
    counters.add('proposal_failures');
    log.error({ err: error, proposal: key }, 'writing the proposal failed; will retry');
    if (!(error instanceof ProposalFileError)) proposals.get(key)?.pending.clear();
  };
  const queue = createWorkQueue({
    backOff: { baseMs: RETRY_MS, maxMs: RETRY_MS, jitter: 0 },
    maxFailures: Number.POSITIVE_INFINITY,
    async process(key) {
      const proposal = proposals.get(key);
      if (proposal !== undefined) await write(proposal);
      return undefined;
    },
    onFailure,
  });

  return {
    async start() {
      queue.start();
      for (const entry of await readdir(directory, { withFileTypes: true })) {
        if (!entry.isDirectory()) continue;
        for (const file of await readdir(join(directory, entry.name)).catch(() => [])) {
          if (!file.endsWith(PROPOSAL_EXTENSION)) continue;
          stored.add(`${entry.name}/${file.slice(0, -PROPOSAL_EXTENSION.length)}`);
        }
      }
    },
    add(container, executablePath, execs, kind) {
      const { containerId, containerName, podName } = container;
      const proposal = containers.get(containerId) ?? proposalOf(container);
      if (typeof proposal === 'string') {
        reject(container, proposal);
        return;
      }
      containers.set(containerId, proposal);
      const { pending, full } = proposal;
      const { origin, count, firstMs, lastMs, foreignRoot = false } = execs;
      const isFull = full !== undefined && performance.now() < full.untilMs && !foreignRoot;
      if (isFull && !isCovered(full.rules.get(containerName)?.executables, executablePath)) {
        counters.add('learned_paths_refused');
        return;
      }
      const id = JSON.stringify([containerName, podName, origin, executablePath]);
      const known = pending.get(id);
      if (known === undefined && pending.size >= MAX_PENDING) {
        counters.add('learned_paths_refused');
        return;
      }
      pending.set(id, {
        containerName,
        podName,
        path: executablePathBytes(executablePath),
        origin,
        nodeName,
        kind: 'file',
        ...mergeTraits(known ?? {}, execs),
        count: Math.min((known?.count ?? 0) + count, Number.MAX_SAFE_INTEGER),
        firstSeen: known?.firstSeen ?? new Date(firstMs).toISOString(),
        lastSeen: new Date(lastMs).toISOString(),
      });
      // If the proposal is full, this exec adds no path to the allow-list. The write is then not urgent, so use the
      // longer delay of repeated execs.
      queue.addAfter(proposal.key, WRITE_DELAY_MS[isFull ? 'repeat' : kind]);
    },
    isLearning: (containerId) => containers.get(containerId) !== undefined,
    retain(presentIds) {
      for (const id of containers.keys()) if (!presentIds.has(id)) containers.delete(id);
      const inUse = new Set(containers.values());
      for (const [key, each] of proposals)
        if (each.pending.size === 0 && !inUse.has(each)) proposals.delete(key);
    },
    async stop() {
      await queue.stop();
      for (const [key, each] of proposals) await write(each).catch((error: unknown) => onFailure(key, error));
    },
  };
}

function countUnknown({ status }: WorkloadPolicyProposal): number {
  return status?.observations.filter(({ callers }) => hasUnknownCaller(callers)).length ?? 0;
}
