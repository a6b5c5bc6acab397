// The kernel checks a program only when it starts. This file handles the programs that were already running when their
// container was bound, or when its policy became stricter. It reports those that the policy does not allow as
// violations. If the container is being learned, it adds the programs to the proposal.

import { setTimeout as delay } from 'node:timers/promises';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { displayExecutable } from '@runtime-enforcer/api/paths/executable-path';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { decide } from '@runtime-enforcer/api/policy/matcher';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { BoundContainer, ContainerPolicy } from '../base/bound-container.ts';
import type { ContainerBinder, LateContainer } from '../containers/container-binder.ts';
import type { EnteringProcess, RunningProgram } from '../containers/running-programs.ts';
import type { Learner } from '../learning/learner.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { nextTurn } from '../base/event-loop.ts';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { Occurrence } from '../violations/occurrence.ts';
import type { ViolationTracker } from '../violations/violation-tracker.ts';
import { needsInitRuns, type InitRunSource } from './identity-source.ts';

const PARALLEL = 4;
const MAX_LOGGED_PROGRAMS = 20;
/**
 * How long the check of running programs waits to find out when a pod's init containers ran. Without those times, it
 * would report the files that `initFiles: Allow` allows as violations.
 */
const INIT_RUNS_MS = 30_000;
/**
 * The pauses between the checks of a process that looks like `runc init`, with which the runtime starts a probe or a
 * `kubectl exec` in a container. The pauses add up to five minutes. A process that lasts that long must be an
 * imitation, because the kubelet gives up on a real one after two minutes.
 */
const ENTERING_DELAYS_MS = [1_000, 4_000, 15_000, 40_000, 60_000, 60_000, 60_000, 60_000];

export interface RunningProcessCheck {
  add(container: LateContainer): void;
  /**
   * Checks a container's running programs after an edit of its policy, and reports those that the new version does not
   * allow. A program that already violated the `previous` version is reported again only if the mode has changed from
   * monitor to protect.
   */
  addChanged(container: BoundContainer, key: string, previous: WorkloadPolicySpec): void;
  /**
   * Resolves when all added containers are checked. It does not wait for the repeated checks of processes that look
   * like `runc init`.
   */
  settled(): Promise<void>;
}

interface Check {
  readonly container: BoundContainer & Pick<LateContainer, 'start'>;
  /** The policy with which the running programs are compared. It is undefined if the container is only learned. */
  readonly policy: ContainerPolicy | undefined;
  readonly previous?: WorkloadPolicySpec;
}

export function createRunningProcessCheck(parts: {
  binder: Pick<ContainerBinder, 'running'>;
  policy: (namespacedName: string) => WorkloadPolicy | undefined;
  tracker: Pick<ViolationTracker, 'addRunning'>;
  learner: Pick<Learner, 'running'> | undefined;
  log: Logger;
  counters: AgentCounters;
  failures: (place: string) => void;
  pathBytesMax: number;
  initRuns?: Pick<InitRunSource, 'awaitPods'> | undefined;
  enteringDelaysMs?: readonly number[];
}): RunningProcessCheck {
  const { binder, policy, tracker, learner, log, counters, failures, pathBytesMax } = parts;
  const { enteringDelaysMs = ENTERING_DELAYS_MS } = parts;
  const pending = new Map<string, Check>();
  const pace = createBackgroundPacer();
  let idle = Promise.withResolvers<undefined>();

  const examine = async (check: Check): Promise<void> => {
    const { container, policy: { slot } = container } = check;
    if (check.policy === undefined && learner === undefined) return;
    // Let the event loop run first. All containers of the node may need this check at the same moment, and that must
    // not delay the replies to the container runtime.
    await nextTurn();
    const { programs, entering = [], incomplete } = await binder.running(container);
    if (container.isLearned && slot === container.slot) learner?.running(container, programs);
    if (check.policy === undefined) {
      if (incomplete) log.warn(describe(check), 'too many processes to learn them all');
      return;
    }
    followInBackground(check, entering);
    const occurrences = await unlisted(check, programs);
    // The container was bound between its creation and its first exec, so nothing has run unchecked.
    if (container.start?.hasExecuted === false && occurrences.length === 0) return;
    counters.add('running_unlisted', occurrences.length);
    log.warn(
      {
        ...describe(check),
        unlisted: occurrences
          .slice(0, MAX_LOGGED_PROGRAMS)
          .map(({ executablePath, pid }) => ({ executablePath, pid })),
        unlistedCount: occurrences.length,
        incomplete,
      },
      'container was already running when it was bound',
    );
    tracker.addRunning(container, slot, occurrences);
  };

  const examineChange = async (check: Check): Promise<void> => {
    const { programs, entering = [] } = await binder.running(check.container);
    followInBackground(check, entering);
    const message =
      'container runs programs that its changed policy does not allow; they are reported, not stopped';
    await report(check, programs, message);
  };

  const report = async (
    check: Check,
    programs: readonly RunningProgram[],
    message: string,
  ): Promise<void> => {
    const { container, policy: { slot } = container } = check;
    const occurrences = await unlisted(check, programs);
    if (occurrences.length === 0) return;
    counters.add('running_unlisted', occurrences.length);
    log.warn({ ...describe(check), unlistedCount: occurrences.length }, message);
    tracker.addRunning(container, slot, occurrences);
  };

  const followInBackground = (check: Check, entering: readonly EnteringProcess[]): void => {
    if (entering.length > 0) followEntering(check, entering).catch((err: unknown) => fail(check, err));
  };

  /**
   * Keeps checking the processes that look like `runc init`, with which the runtime starts a command in a running
   * container. A real one soon executes its command, which the kernel checks, so it needs no report. But a tenant can
   * imitate such a process. An imitation keeps running, or leaves behind a child that runs the same file, and is then
   * reported. Each check finds the processes again by their parent's ID and not by their own, because an imitation can
   * get a new ID by forking.
   */
  const followEntering = async (check: Check, first: readonly EnteringProcess[]): Promise<void> => {
    const message =
      'container runs a process that resembles the container runtime; it is reported, not stopped';
    let followed = first;
    for (const delayMs of enteringDelaysMs) {
      await delay(delayMs, undefined, { ref: false });
      const { programs, entering = [] } = await binder.running(check.container);
      const files = new Set(followed.map(({ program }) => program.fileId));
      const parents = new Set(followed.map(({ parentPid }) => parentPid));
      await report(
        check,
        programs.filter(({ fileId }) => files.has(fileId)),
        message,
      );
      followed = entering.filter(({ parentPid }) => parents.has(parentPid));
      if (followed.length === 0) return;
    }
    await report(
      check,
      followed.map(({ program }) => program),
      message,
    );
  };

  /** Returns the running programs that violate the policy. Their action is `monitor`, because they were not denied. */
  const unlisted = async (
    { container, policy: bound, previous }: Check,
    programs: readonly RunningProgram[],
  ): Promise<Occurrence[]> => {
    const written = policy(bound?.key ?? '')?.spec;
    if (written === undefined) return [];
    const subject = {
      container: container.containerName,
      workload: container.workload,
      image: container.image,
    };
    const timeMs = Date.now();
    const rules = resolveRules(written, subject, timeMs);
    const earlier = previous && resolveRules(previous, subject, timeMs);
    const { drift, imageFiles } = rules.executables ?? {};
    const checksImage = drift === 'Deny' || imageFiles === 'All';
    const occurrences: Occurrence[] = [];
    for (const { pid, otherMountNamespace, ...file } of programs) {
      // Yield regularly, because matching thousands of processes against 1,000 patterns would block the event loop.
      await pace();
      const mountNamespace = otherMountNamespace ? 'other' : 'own';
      // The caller of a running process is unknown. Treat it as the container's first program, so that no rule on
      // callers applies.
      const attempt = { ...file, mountNamespace, caller: FIRST_PROGRAM } as const;
      const decision = decide(rules, attempt, pathBytesMax);
      if (decision.outcome !== 'violation') continue;
      const before = earlier && decide(earlier, attempt, pathBytesMax);
      // If the previous version of the policy did not allow this program either, the program has normally been reported
      // already. Report it again only if the mode has changed from monitor to protect.
      if (before?.outcome === 'violation' && (before.action === 'protect' || decision.action === 'monitor'))
        continue;
      const executablePath = displayExecutable(file.path, file.kind);
      const fileFacts =
        checksImage && file.fileState !== undefined ? toFileFacts({ ...file, loadedAs: 'Program' }) : {};
      const occurrence: Writable<Occurrence> = {
        executablePath,
        action: 'monitor',
        reason: decision.reason,
        ...fileFacts,
        origin: 'snapshot',
        pid,
        timeMs,
      };
      if (file.foreignRoot) occurrence.foreignRoot = true;
      occurrences.push(occurrence);
    }
    return occurrences;
  };

  const queue = createWorkQueue({
    concurrency: PARALLEL,
    async process(key): Promise<undefined> {
      const check = pending.get(key);
      if (check === undefined) return;
      const written = policy(check.policy?.key ?? '');
      if (written && needsInitRuns(written)) await parts.initRuns?.awaitPods([check.container], INIT_RUNS_MS);
      await (check.previous ? examineChange(check) : examine(check)).catch((error: unknown) =>
        fail(check, error),
      );
      if (pending.get(key) === check) pending.delete(key);
    },
    onIdle: () => idle.resolve(undefined),
    onFailure: (key, error) => fail(pending.get(key), error),
  });
  queue.start();

  function fail(check: Check | undefined, err: unknown): void {
    failures('running_programs');
    const names = check === undefined ? {} : describe(check);
    log.warn({ ...names, err }, "failed to read the container's processes");
  }

  function add(check: Check): void {
    const { container, policy: bound, previous } = check;
    const key = `${container.containerId} ${bound?.key ?? ''}`;
    // If the kernel cannot enforce the policy on this container, do not check the running programs either, because the
    // agent lacks the same information. For example, if the container's root file system is not an overlay, neither can
    // tell which files are from the image, which `drift: Deny` needs to know.
    if (bound?.slot === 0 || (container.state === 'notEnforceable' && container.isPending !== true)) return;
    if (queue.isIdle()) idle = Promise.withResolvers();
    // If the policy changes several times before the check runs, compare with the version from before the first change.
    pending.set(key, previous ? { ...(pending.get(key) ?? check), container, policy: bound } : check);
    queue.add(key);
  }

  return {
    add(container) {
      if (container.state === 'learning') add({ container, policy: undefined });
      for (const each of container.policies)
        if (container.latePolicies.includes(each.key)) add({ container, policy: each });
    },
    addChanged(container, key, previous) {
      for (const each of container.policies) if (each.key === key) add({ container, policy: each, previous });
    },
    settled: () => (queue.isIdle() ? Promise.resolve() : idle.promise),
  };
}

function describe({ container: { namespace, podName, containerName, containerId }, policy }: Check) {
  return { namespace, podName, containerName, containerId, policy: policy?.key };
}
