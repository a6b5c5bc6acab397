// Builds the plan of `unprotect --for`, which switches a workload or a namespace to monitor mode for a limited time.
import { isEnforcedCopy, isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { mayDeny } from '@runtime-enforcer/api/policy/effective-rules';
import {
  containsScope,
  isTemporaryMonitor,
  isSameScope,
  type MonitorScope,
  setTemporaryMonitor,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { isClusterPause } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { describeEnd, parseEnd, toTimestamp } from '../../base/duration.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { inNamespace } from '../../output/named.ts';
import type { CommandOptions } from '../../cluster/command-context.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  ignoreForbidden,
  objectAt,
  CLUSTER_POLICIES,
  PODS,
  POLICIES,
  policyOrOutlineOf,
  type ObjectHandle,
} from '../../cluster/objects.ts';
import { toTemporaryChange } from '../../rules/policy-exceptions.ts';
import { describeUserRole } from '../../base/error-text.ts';
import { toCopyChange } from '../policy-copies.ts';
import { isControllerDown } from '../../cluster/components.ts';
import { findMissingCopies, isMissingCopy } from './missing-copies.ts';
import { requestPause, type SentRequest } from './pause-request.ts';
import { awaitEdit } from '../exception-waits.ts';
import { awaitPolicy, createControllerTimeout } from '../waits.ts';
import {
  saying,
  toWarnings,
  type Plan,
  type Wait,
  type Write,
  REQUESTED,
  SKIPPED,
  reporting,
  tryingAll,
} from '../plan.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { clusterNow, clusterNowMs } from '../../base/cluster-clock.ts';
import { type PolicyChange, warnOfChanges } from '../denial-preview.ts';
import { findMonitorEnd } from '../rules/remaining-monitor.ts';

/**
 * The start, the end and the reason of a temporary monitor mode. If `until` is missing, the value is a request to end
 * the current temporary monitor mode.
 */
type Opening = Pick<PolicyException, 'since' | 'until' | 'reason'>;

/**
 * A namespace or a workload whose temporary monitor mode is to be started or ended, and the policies that apply to it.
 */
export interface MonitorTarget {
  readonly namespace: string;
  readonly workload?: PolicyException['workload'];
  readonly policies: readonly WorkloadPolicy[];
  /** The resource that the user may not list, if that makes it unknown whether a cluster policy applies too. */
  readonly forbidden?: Resource | undefined;
}

/** Adds the cluster policy to each target whose namespace lacks its copy. */
export async function withMissingCopies(
  { reader }: Connection,
  places: readonly MonitorTarget[],
): Promise<MonitorTarget[]> {
  const stored = places.flatMap(({ policies }) => policies);
  const { copies, forbidden } = await findMissingCopies(
    reader,
    stored,
    places.map(({ namespace }) => namespace),
  );
  return places.map((place) => ({
    ...place,
    policies: [...place.policies, ...copies.filter(({ metadata }) => metadata.namespace === place.namespace)],
    forbidden: place.policies.some(isEnforcedCopy) ? undefined : forbidden,
  }));
}

/** The values of `--for` and `--reason`. */
export interface MonitorRequest {
  readonly time: string;
  readonly reason: string | undefined;
}

/** Reads `--for` and `--reason`, and returns undefined without `--for`. Throws a UsageError if they are invalid. */
export function readMonitorRequest(options: CommandOptions): MonitorRequest | undefined {
  const [time, reason = ''] = [options.text('for'), options.text('reason')];
  if (time === undefined && reason !== '') throw new UsageError('--reason requires --for');
  if (time === undefined) return undefined;
  parseEnd(time, clusterNow());
  return { time, reason: reason.trim() === '' ? undefined : reason };
}

/**
 * Computes the times and the reason of a temporary monitor mode. An extension keeps the present reason, unless a new
 * reason is given. Throws a UsageError if there is no reason at all. For `--for 0`, the result is empty, and no reason
 * is needed.
 */
export function toOpening(
  { time, reason }: MonitorRequest,
  now: Date,
  current: readonly PolicyException[],
): Opening {
  const until = parseEnd(time, now);
  if (until === undefined) return {};
  const given = reason ?? current.find((each) => each.reason !== undefined)?.reason;
  if (given === undefined) throw new UsageError('--for requires --reason');
  return { until, reason: given, since: toTimestamp(now) };
}

/**
 * Returns a plan to add a temporary exception for monitor mode to each policy that denies, replacing any earlier one.
 * With `--for 0`, the plan removes those exceptions instead. If the user may not change one of the policies, the others
 * are still changed, and the command fails at the end.
 * @param scope the arguments of `unprotect` that select the workloads or namespaces, for use in a printed command
 */
export async function planTemporaryMonitor(
  connection: Connection,
  places: readonly MonitorTarget[],
  request: MonitorRequest,
  scope: readonly string[],
): Promise<Plan> {
  const now = clusterNow();
  const isClosing = parseEnd(request.time, now) === undefined;
  const clusterPauses = await findClusterPauses(connection, places);
  const exceptionsOf = (policy: WorkloadPolicy) => listWithOrigins(policy, clusterPauses);
  const openingsOf = (policy: WorkloadPolicy) =>
    exceptionsOf(policy).filter((each) => isTemporaryMonitor(each) && !hasEnded(each, now.getTime()));
  const parts: PolicyOpening[] = [];
  const notes: Prose[] = [];
  const closed: PolicyChange[] = [];
  for (const { namespace, workload, policies } of places) {
    const place = workload === undefined ? { namespace } : { namespace, workload };
    const enforced = policies.filter((each) => !isTrial(each));
    const current = enforced.flatMap(openingsOf).filter((each) => isSameScope(each, place));
    const opening = toOpening(request, now, current);
    for (const policy of enforced) {
      const openings = openingsOf(policy);
      const isEnforced = !isReadable(policy) || hasProtectMode(policy.spec);
      const isAffected = isClosing ? openings.some((each) => isSameScope(each, place)) : isEnforced;
      if (!isReadable(policy) && isClosing) notes.push(describeUnseen(policy));
      if (isAffected) {
        const wanted = { ...place, ...opening };
        for (const task of listTasks(policy, wanted, openings))
          parts.push(new PolicyOpening(connection, policy, wanted, task));
      }
      if (isAffected && isClosing) {
        const isEnded = exceptionsOf(policy).map(
          (each) => isTemporaryMonitor(each) && isSameScope(each, place),
        );
        const exceptions = (policy.spec.exceptions ?? []).filter((_, index) => !isEnded[index]);
        closed.push([policy, { ...policy.spec, exceptions }]);
      }
      const others = openings.filter((each) => !isSameScope(each, place));
      notes.push(...others.flatMap((each) => describeOther(policy, each, { ...place, ...opening }) ?? []));
    }
  }
  // A tenant may never list the controller's pods. So mention that only if the command has found nothing to change, or
  // every tenant would be warned on every run.
  const unknown = places.filter(({ forbidden }) => forbidden && (forbidden !== PODS || parts.length === 0));
  notes.push(...describeUnknownCopies(unknown));
  if (parts.length === 0) {
    let finding = isClosing ? 'no temporary monitor mode is active' : 'no policy is in protect mode';
    if (unknown.length > 0)
      finding = isClosing ? 'no temporary monitor mode was found' : 'no policy in protect mode was found';
    return { notes: toWarnings(notes), steps: [saying(`Nothing was changed, because ${finding} there.`)] };
  }
  const findFailure = (): PluginError | undefined => {
    const forbidden = parts.filter((part) => part.isForbidden && (isClosing || part.isDenying));
    if (forbidden.length === 0) return undefined;
    const subjects = new Set(forbidden.map((part) => part.subject));
    const permissions = Array.from(
      new Set(forbidden.flatMap((part) => part.resources)),
      (resource) => `to update ${resource}, which is in ${describeUserRole('update', resource)}`,
    );
    const onCall = forbidden.every((part) => part.task !== 'end')
      ? `. The verb pause is enough too, which is in ${describeUserRole('pause', POLICIES.plural)}`
      : '';
    return new PluginError(
      `you may not change ${[...subjects].join(', nor ')}, which still ${isClosing ? 'only reports' : 'denies'}`,
      `the same command must be run by a user who has the permission ${permissions.join(', and ')}${onCall}`,
    );
  };
  return {
    notes: [...toWarnings(notes), ...(await warnOfChanges(connection.reader, closed))],
    // Send all writes before the first wait, so that a slow node does not delay stopping the denials elsewhere.
    steps: [
      ...tryingAll([
        ...parts.map((part) => part.planWrite()),
        ...parts.flatMap((part) => part.planCopy() ?? []),
      ]),
      ...parts.map((part) => part.planAnswer()),
      ...parts.map((part) => part.planWait()),
      { findFailure },
    ],
    next: isClosing
      ? []
      : [
          prose`The temporary monitor mode ends by itself. To end it now: ${plugin`unprotect ${scope} --for 0`}`,
        ],
  };
}

/**
 * What a command does in one policy. A pause that a user with the verb `pause` has requested is ended by a task of its
 * own, because it is stored in the namespace even for a cluster policy, and because such a user may end nothing else.
 */
type Task = 'start' | 'end' | 'endRequested';

/** @param openings the policy's current temporary monitor modes, of all workloads */
function listTasks(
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

/** Returns the change that removes the requested pause of a workload or a namespace from a WorkloadPolicy. */
function toRequestedEnd(scope: MonitorScope): Change {
  return (object) => {
    const keys = requestedPausesOf(policyOrOutlineOf(object)).map(exceptionKey);
    const isRequested = ({ namespace: _own, ...stored }: PolicyException) =>
      keys.includes(exceptionKey(stored));
    const isEnded = (each: PolicyException) => isSameScope(each, scope) && isRequested(each);
    return toTemporaryChange((exceptions) => exceptions.filter((each) => !isEnded(each)))(object);
  };
}

/**
 * Returns the keys of the exceptions that `unprotect cluster --for` has added. In the copy of a cluster policy, such an
 * exception looks like the temporary monitor mode of the namespace.
 */
async function findClusterPauses(
  connection: Connection,
  places: readonly MonitorTarget[],
): Promise<Set<string>> {
  const paused = places
    .flatMap(({ policies }) => policies)
    .filter(({ spec }) => spec.exceptions?.some(isClusterPause));
  const keys = new Set<string>();
  for (const name of new Set(paused.flatMap((policy) => managerOf(policy) ?? []))) {
    const source = await objectAt(connection, CLUSTER_POLICIES, name).find().catch(ignoreForbidden);
    const exceptions = source === undefined ? [] : clusterPolicyOrOutlineOf(source).spec.exceptions;
    for (const pause of exceptions.filter(isClusterPause)) keys.add(exceptionKey(pause));
  }
  return keys;
}

/** Returns the exceptions of a policy, and adds its namespace to each that was not made for the whole cluster. */
export function listWithOrigins(
  { metadata, spec }: WorkloadPolicy,
  clusterPauses: ReadonlySet<string>,
): PolicyException[] {
  // If the namespace and the cluster were paused with the same times and reason, the copy has two equal exceptions.
  // Only one of them belongs to the cluster, so use each key once.
  const unmatched = new Set(clusterPauses);
  return (spec.exceptions ?? []).map((each) =>
    unmatched.delete(exceptionKey(each)) ? each : { namespace: metadata.namespace, ...each },
  );
}

/** Says which permission a user lacks to write the copies of a cluster policy while the controller is down. */
export function describeCopyPermission(): string {
  return `without a controller, this command also needs the permission to update workloadpolicies, which is in ${describeUserRole('update', POLICIES.plural)}`;
}

function describeUnknownCopies(places: readonly MonitorTarget[]): string[] {
  const forbidden = places[0]?.forbidden;
  if (forbidden === undefined) return [];
  const names = [...new Set(places.map(({ namespace }) => quote(namespace)))];
  const where = `${names.length === 1 ? 'namespace' : 'the namespaces'} ${names.join(', ')}`;
  return [
    `it is not known whether a cluster policy applies in ${where}, because you may not list ${forbidden.plural} in the whole cluster. While no controller is ready, a cluster policy can deny programs in a namespace that has no copy of the policy. To include that cluster policy, ask an administrator to run this command`,
  ];
}

function describeUnseen({ unreadable }: WorkloadPolicy): string {
  return `a temporary monitor mode may remain active, because a policy cannot be read: ${unreadable?.cause ?? ''}`;
}

/**
 * Returns a warning if the exception `other` keeps some containers in monitor mode for longer than the user has just
 * asked for (`wanted`).
 */
function describeOther(
  policy: WorkloadPolicy,
  other: PolicyException,
  wanted: MonitorScope & Opening,
): Prose | undefined {
  const { until = '' } = other;
  const overlaps = containsScope(other, wanted) || containsScope(wanted, other);
  if (!overlaps || (wanted.until !== undefined && Date.parse(until) <= Date.parse(wanted.until)))
    return undefined;
  const text = `${describeScope(other)} stays in monitor mode until ${until}`;
  const command = findMonitorEnd(policy, other);
  return command === undefined ? text : prose`${text}. To end that now: ${command}`;
}

/**
 * Builds the steps that start or end a temporary monitor mode in one policy, for one workload or namespace. It
 * remembers the result of its write, because the later steps are skipped if the write was forbidden.
 */
class PolicyOpening {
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
  /**
   * The policy that the API server returned for the update. It is `unsent` until the update has been sent, and
   * `forbidden` if the user may not update the policy.
   */
  #outcome: KubeObject | 'unsent' | 'forbidden' = 'unsent';
  /** Set if the user may not update the policy, and has asked the controller to make the change instead. */
  #request: SentRequest | undefined;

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
    this.subject = `${holder.title} for ${describeScope(opening)}`;
  }

  get isForbidden(): boolean {
    return this.#outcome === 'forbidden' && this.#request === undefined;
  }

  planWrite(): Write {
    const write = async () => {
      this.#outcome = (await this.#source.update(this.#change).catch(ignoreForbidden)) ?? 'forbidden';
      if (this.#outcome !== 'forbidden') return this.#outcome;
      if (this.task !== 'end' && !this.#isCopyMissing) {
        const { namespace: _own, since: _now, ...wanted } = this.#opening;
        this.#request = await requestPause(this.#own, wanted);
      }
      return this.isForbidden ? SKIPPED : REQUESTED;
    };
    return { write, ...this.#report };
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
      if (isCopied || this.#opening.until === undefined || !this.isDenying) return;
      if (await isControllerDown(this.#own.client))
        throw new PluginError(
          `${this.#own.title} still denies programs, because no controller is ready, and you may not change its copy`,
          describeCopyPermission(),
        );
    };
    return { write, isDependent: true };
  }

  /** Returns the step that waits for the controller to carry out a request. Until then, nothing has been changed. */
  planAnswer(): Wait {
    const pending = `the controller has not carried out your request for ${this.#own.title} yet`;
    return {
      isRequired: true,
      check: async (attempt) => {
        if (this.#request === undefined) return { done: [] };
        if (await this.#request.isCarriedOut(attempt)) return { done: this.#report.done ?? [] };
        return { pending, timeout: createControllerTimeout(pending) };
      },
    };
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
        if (this.isForbidden) return { done: [] };
        if (this.#isCopyMissing) {
          const cause = `the namespace has no copy of ${this.#source.title}`;
          return { done: [`The nodes apply the change, but cannot confirm that, because ${cause}.`] };
        }
        const progress = await (this.#request === undefined ? edit : loading).check(attempt);
        if (!('done' in progress)) return progress;
        const longer = await this.#describeLonger();
        return { notes: [...(progress.notes ?? []), ...toWarnings(longer)], done: [message] };
      },
    };
  }

  /**
   * Warns if the same workload or namespace stays in monitor mode beyond the new end. That happens because a requested
   * pause and an administrator's exception do not always replace each other.
   */
  async #describeLonger(): Promise<Prose[]> {
    const { until } = this.#opening;
    if (until === undefined || (this.#request === undefined && !this.#hasRequestedPauses)) return [];
    const policy = policyOrOutlineOf(await this.#own.get());
    const { namespace } = policy.metadata;
    return (policy.spec.exceptions ?? [])
      .filter((each) => isTemporaryMonitor(each) && isSameScope({ namespace, ...each }, this.#opening))
      .filter((each) => !hasEnded(each, Date.parse(until)))
      .map(
        (each) =>
          `another exception keeps ${describeScope(this.#opening)} in monitor mode until ${each.until}`,
      );
  }
}
