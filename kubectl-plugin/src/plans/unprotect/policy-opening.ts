// Writes the start or the end of a temporary monitor mode into one policy, and into its copy if it is a cluster policy.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { mayDeny } from '@runtime-enforcer/api/policy/effective-rules';
import {
  isSameScope,
  type MonitorScope,
  setTemporaryMonitor,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describeEnd } from '../../base/duration.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { inNamespace } from '../../output/named.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  ignoreForbidden,
  objectAt,
  CLUSTER_POLICIES,
  POLICIES,
  type ObjectHandle,
} from '../../cluster/objects.ts';
import { toTemporaryChange } from '../../rules/policy-exceptions.ts';
import { describeUserRole } from '../../base/error-text.ts';
import { toCopyChange } from '../policy-copies.ts';
import { isControllerDown } from '../../cluster/components.ts';
import { isMissingCopy } from './missing-copies.ts';
import { awaitEdit } from '../exception-waits.ts';
import { awaitPolicy } from '../waits.ts';
import { toWarnings, type Wait, type Write, REQUESTED, SKIPPED, reporting } from '../plan.ts';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import type { Opening } from './monitor-request.ts';
import { RequestedPause, toRequestedEnd } from './requested-pause.ts';

/**
 * What a command does in one policy. A pause that a user with the verb `pause` has requested is ended by a task of its
 * own, because it is stored in the namespace even for a cluster policy, and because such a user may end nothing else.
 */
type Task = 'start' | 'end' | 'endRequested';

/** @param openings the policy's current temporary monitor modes, of all workloads */
export function listTasks(
  policy: WorkloadPolicy,
  wanted: MonitorScope & Opening,
  openings: readonly PolicyException[],
): Task[] {
  if (wanted.until !== undefined) return ['start'];
  const requested = requestedPausesOf(policy).filter(
    (each) =>
      isSameScope({ ...each, namespace: policy.metadata.namespace }, wanted) &&
      !hasEnded(each, clusterNowMs()),
  );
  const tasks: Task[] = [];
  if (requested.length > 0) tasks.push('endRequested');
  if (openings.filter((each) => isSameScope(each, wanted)).length > requested.length) tasks.push('end');
  return tasks;
}

/** Says which permission a user lacks to write the copies of a cluster policy while the controller is down. */
export function describeCopyPermission(): string {
  return `without a controller, this command also needs the permission to update workloadpolicies, which is in ${describeUserRole('update', POLICIES.plural)}`;
}

/**
 * Builds the steps that start or end a temporary monitor mode in one policy, for one workload or namespace. It
 * remembers the result of its write, because the later steps are skipped if the write was forbidden.
 */
export class PolicyOpening {
  /** Names the policy and the workload or namespace in messages. */
  readonly subject: string;
  /** The resources that the user must be allowed to update. */
  readonly resources: readonly string[];
  /** Whether the policy may deny programs in the workload or namespace before this command. */
  readonly isDenying: boolean;
  readonly task: Task;
  readonly #opening: MonitorScope & Opening;
  /** The WorkloadPolicy in the namespace, which may be the copy of a cluster policy. */
  readonly #own: ObjectHandle;
  /** The object that stores the exception: the policy itself, or the cluster policy of which it is a copy. */
  readonly #source: ObjectHandle;
  readonly #change: Change;
  readonly #isCopyMissing: boolean;
  readonly #hasRequestedPauses: boolean;
  /** Asks the controller for the change, if the user may not update the policy. */
  readonly #request: RequestedPause;
  /**
   * The policy that the API server returned for the update. It is `unsent` until the update has been sent, and
   * `forbidden` if the user may not update the policy.
   */
  #outcome: KubeObject | 'unsent' | 'forbidden' = 'unsent';
  #previous: PolicyOpening | undefined;
  #next: PolicyOpening | undefined;

  constructor(connection: Connection, policy: WorkloadPolicy, opening: MonitorScope & Opening, task: Task) {
    const { name, namespace } = policy.metadata;
    const manager = managerOf(policy);
    this.task = task;
    this.#opening = opening;
    this.#isCopyMissing = isMissingCopy(policy);
    this.#hasRequestedPauses = requestedPausesOf(policy).length > 0;
    const resources = new Set([manager === undefined ? POLICIES.plural : CLUSTER_POLICIES.plural]);
    if (task === 'endRequested') resources.add(POLICIES.plural);
    this.resources = [...resources];
    this.isDenying = mayDeny(policy.spec, opening.workload, clusterNowMs());
    const own = objectAt({ ...connection, namespace }, POLICIES, name);
    const holder = manager === undefined ? own : objectAt(connection, CLUSTER_POLICIES, manager);
    this.#own = manager === undefined ? own : { ...own, title: holder.title + inNamespace(namespace) };
    this.#source = task === 'endRequested' ? this.#own : holder;
    this.#change =
      task === 'endRequested'
        ? toRequestedEnd(opening)
        : toTemporaryChange((exceptions) => setTemporaryMonitor(exceptions, opening, clusterNowMs()));
    this.#request = new RequestedPause(this.#own, opening);
    this.subject = `${holder.title} for ${describeScope(opening)}`;
  }

  /** Makes this task and the previous one, which end two pauses of the same containers, report their success once. */
  follow(previous: PolicyOpening): void {
    this.#previous = previous;
    previous.#next = this;
  }

  get isForbidden(): boolean {
    return this.#outcome === 'forbidden' && !this.#request.isSent;
  }

  planWrite(): Write {
    const write = async () => {
      this.#outcome = (await this.#source.update(this.#change).catch(ignoreForbidden)) ?? 'forbidden';
      if (this.#outcome !== 'forbidden')
        return this.#previous?.isForbidden === false ? SKIPPED : this.#outcome;
      if (this.task !== 'end' && !this.#isCopyMissing) await this.#request.send();
      return this.isForbidden ? SKIPPED : REQUESTED;
    };
    return { write, ...this.#report, ...(this.#previous && { would: [] }) };
  }

  get #report(): Pick<Write, 'done' | 'would'> {
    const { until } = this.#opening;
    if (until === undefined)
      return reporting('Ended', 'end', `the temporary monitor mode of ${this.subject}`);
    const what = `${this.subject} to monitor mode until ${describeEnd(until, clusterNowMs())}`;
    return reporting('Switched', 'switch', what);
  }

  /**
   * Returns a step that copies the cluster policy's temporary exceptions into its copy in the namespace. Returns
   * undefined if the policy is not the copy of a cluster policy.
   */
  planCopy(): Write | undefined {
    if (this.#source === this.#own) return undefined;
    const write = async (): Promise<void> => {
      if (this.#outcome === 'unsent' || this.#outcome === 'forbidden') return;
      // In a namespace without a copy, the agents read the cluster policy itself.
      if (this.#isCopyMissing) return;
      const change = toCopyChange(clusterPolicyOrOutlineOf(this.#outcome));
      const isCopied = (await this.#own.update(change).catch(ignoreForbidden)) !== undefined;
      // If the user may not write the copy, a running controller makes the same change a little later.
      const isEnding = this.#opening.until === undefined;
      if (isCopied || !(isEnding || this.isDenying)) return;
      if (await isControllerDown(this.#own.client))
        throw new PluginError(
          `${this.#own.title} still ${isEnding ? 'only reports' : 'denies programs'}, because no controller is ready, and you may not change its copy`,
          describeCopyPermission(),
        );
    };
    return { write, isDependent: true };
  }

  planAnswer(): Wait {
    return this.#request.planAnswer(this.#report.done ?? []);
  }

  planWait(): Wait {
    const opening = this.#opening;
    // The wait fails if the new exception has disappeared from the policy. But an exception with a short duration can
    // simply expire during the wait, so do not count an expired exception as missing.
    const isMissing: Change = (object) =>
      hasEnded(opening, clusterNowMs()) ? undefined : this.#change(object);
    const loading = awaitPolicy(this.#own, { scopes: [opening], isQuiet: true });
    const edit = awaitEdit({
      policy: this.#own,
      source: this.#source,
      change: isMissing,
      scopes: [opening],
      isQuiet: true,
    });
    const message =
      opening.until === undefined
        ? `The end of the temporary monitor mode of ${this.subject} has taken effect.`
        : `${this.#source.title} only reports until ${opening.until}, for ${describeScope(opening)}.`;
    return {
      check: async (attempt) => {
        if (this.isForbidden || this.#next?.isForbidden === false) return { done: [] };
        if (this.#isCopyMissing) {
          const cause = `the namespace has no copy of ${this.#source.title}`;
          return { done: [`The nodes apply the change, but cannot confirm that, because ${cause}.`] };
        }
        const progress = await (this.#request.isSent ? loading : edit).check(attempt);
        if (!('done' in progress)) return progress;
        const mayOverlap = this.#request.isSent || this.#hasRequestedPauses;
        const longer = mayOverlap ? await this.#request.describeLonger() : [];
        return { notes: [...(progress.notes ?? []), ...toWarnings(longer)], done: [message] };
      },
    };
  }
}
