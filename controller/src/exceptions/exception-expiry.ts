// Removes temporary exceptions from their policies when they have ended. It also records an Event and a log line
// whenever a temporary exception is added, extended or removed. The nodes stop applying an exception at its end time by
// themselves, so enforcement does not depend on this file.
import { redactCommand, redactShellEntry } from '@runtime-enforcer/api/credentials/redaction';
import { readAllAuthors } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { isSameScope, settingsIn } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import {
  describeScope,
  exceptionKey,
  hasEnded,
  nextEnd,
} from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  CLUSTER_WORKLOAD_POLICY_KIND,
  PAUSED_BY_ANNOTATION,
  TEMPORARY_EXCEPTIONS_KEY,
  TEMPORARY_EXCEPTIONS_MANAGER,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasSettings } from '@runtime-enforcer/api/resources/rule-settings';
import {
  readStoredExceptions,
  toStoredClusterExceptions,
  toStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { omitQuoted } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { showMarks } from '@runtime-enforcer/api/shell/redaction-mark';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreNotFound } from '@runtime-enforcer/kube/api-error';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { EventSubject } from '@runtime-enforcer/kube/event-series';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { StoreChange } from '@runtime-enforcer/kube/object-store';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { findTemporaryChanges } from '@runtime-enforcer/api/policy/changes/temporary-changes';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { pickRequestedPauses } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { Watches } from '../watches.ts';
import type { PauseHistory } from './pause-history.ts';

/**
 * The longest wait before a policy's exceptions are checked again. It limits the delay after a jump of the clock, and
 * keeps the wait within the range of a timer.
 */
const MAX_DELAY_MS = 60_000;
/**
 * If a policy's temporary exceptions are longer than this, Events and log lines omit their commands. Redacting that
 * much text would keep the controller from answering webhooks.
 */
const MAX_REDACTED_CHARACTERS = 16_384;
const OMITTED = '(omitted)';
const POINTER = TEMPORARY_EXCEPTIONS_KEY.replace('/', '~1');

export interface ExpiryOptions {
  /** A client that refuses to write once this process is no longer the leader. */
  readonly client: ApiClient;
  readonly watches: Watches;
  /**
   * The recorder of Events about exceptions. It must not be shared with the Events about violations: a recorder limits
   * the rate of Events for each object, and a burst of violations would use up that limit.
   */
  readonly events: Pick<EventRecorder, 'record'>;
  readonly log: Logger;
}

/** The cached fields of a policy or a cluster policy that has temporary exceptions. */
interface Holder {
  readonly subject: EventSubject;
  readonly digest: string;
  /** The exceptions that this file looks after. In the copy of a cluster policy, those are only the requested pauses. */
  readonly exceptions: readonly PolicyException[];
  /** The exceptions that a copy has from its cluster policy. They end there, and the copy is then updated. */
  readonly copied: readonly PolicyException[];
  readonly problem: string | undefined;
  readonly authors: ReadonlyMap<unknown, string>;
  /** The length of the annotation that stores the exceptions. */
  readonly characters: number;
}

export function addExceptionExpiry(
  { client, watches, events, log }: ExpiryOptions,
  history: PauseHistory,
): void {
  const clusterPolicies = watches.view({ resource: CLUSTER_WORKLOAD_POLICIES, transform: toHolder });
  const policies = watches.view({ resource: WORKLOAD_POLICIES, transform: toHolder });

  const queue = createWorkQueue({
    maxFailures: Infinity,
    async process(key, signal) {
      // The keys of the two caches cannot collide, because only the key of a WorkloadPolicy includes a namespace.
      const holder = policies.get(key) ?? clusterPolicies.get(key);
      if (holder === undefined) return undefined;
      const nowMs = Date.now();
      const current = holder.exceptions.filter((each) => !hasEnded(each, nowMs));
      if (current.length < holder.exceptions.length)
        await replaceExceptions(client, holder, [...holder.copied, ...current], signal);
      return current.length === 0 ? undefined : Math.min(nextEnd(current, nowMs) - nowMs, MAX_DELAY_MS);
    },
    onFailure: (policy, err, retryMs) =>
      log.warn({ err, policy, retryMs }, 'removing ended exceptions failed; will retry'),
  });

  function onChange(change: StoreChange<Holder>): void {
    const { key, value } = change;
    if (change.type === 'deleted') {
      history.update(value.subject, [], value.authors, Date.now());
      recordRemoved(value, []);
      return;
    }
    const previous = change.type === 'updated' ? change.previous : undefined;
    // Most updates of a policy change only its status, and leave the temporary exceptions as they are.
    if (previous?.digest === value.digest && previous.problem === value.problem) return;
    history.update(value.subject, value.exceptions, value.authors, Date.now());
    recordGranted(value, previous?.exceptions ?? []);
    if (previous !== undefined) recordRemoved(previous, value.exceptions);
    if (value.problem !== undefined) {
      // The error quotes the invalid value, which may be a command with a credential.
      const message = escapeUnprintable(
        `The temporary exceptions of this policy are not valid: ${omitQuoted(value.problem)}`,
      );
      events.record({ subject: value.subject, type: 'Warning', reason: 'InvalidExceptions', message });
    }
    queue.add(key);
  }

  /**
   * Records an Event for each temporary exception that was added or extended. A new leader records all exceptions that
   * are in force, because some may have been added while no controller was running.
   */
  function recordGranted(holder: Holder, previous: readonly PolicyException[]): void {
    const { subject, authors } = holder;
    for (const { kind, exception } of findTemporaryChanges(previous, holder.exceptions, Date.now())) {
      if (kind !== 'adds' && kind !== 'extends') continue;
      const user = authors.get(exceptionKey(exception));
      const isNew = kind === 'adds';
      const state = `${isNew ? 'is in force' : 'was extended'} until ${exception.until}`;
      const shown = withoutCredentials(exception, holder);
      const message = describeEvent(shown, { subject, user, state });
      events.record({
        subject,
        type: 'Normal',
        reason: isNew ? 'ExceptionGranted' : 'ExceptionExtended',
        message,
      });
      log.info({ subject, exception: shown, user }, isNew ? 'exception granted' : 'exception extended');
    }
  }

  function recordRemoved(holder: Holder, remaining: readonly PolicyException[]): void {
    const { subject, authors } = holder;
    for (const exception of holder.exceptions) {
      if (remaining.some((each) => continues(each, exception))) continue;
      const user = authors.get(exceptionKey(exception));
      const isEnded = hasEnded(exception, Date.now());
      const state = `${isEnded ? 'ended' : 'was withdrawn or replaced before its end'} at ${exception.until}`;
      const shown = withoutCredentials(exception, holder);
      const message = describeEvent(shown, { subject, user, state });
      events.record({
        subject,
        type: 'Normal',
        reason: isEnded ? 'ExceptionEnded' : 'ExceptionWithdrawn',
        message,
      });
      log.info({ subject, exception: shown, user }, isEnded ? 'exception ended' : 'exception withdrawn');
    }
  }

  policies.onChange(onChange);
  clusterPolicies.onChange(onChange);
  watches.run(queue);
}

function toHolder({ metadata }: KubeObject): Holder | undefined {
  const { name, namespace, uid = '', labels, annotations } = metadata;
  const digest = labels?.[TEMPORARY_EXCEPTIONS_KEY];
  const isCopy = labels?.[CLUSTER_POLICY_LABEL] !== undefined;
  const pausedBy = annotations?.[PAUSED_BY_ANNOTATION];
  if (digest === undefined || (isCopy && pausedBy === undefined)) return undefined;
  const { exceptions: all, problem } = readStoredExceptions(metadata);
  const exceptions = isCopy ? pickRequestedPauses(all, pausedBy) : all;
  const named = { apiVersion: API_VERSION, name, uid };
  return {
    subject:
      namespace === undefined
        ? { ...named, kind: CLUSTER_WORKLOAD_POLICY_KIND }
        : { ...named, kind: WORKLOAD_POLICY_KIND, namespace },
    digest,
    exceptions,
    copied: isCopy ? all.filter((each) => !exceptions.includes(each)) : [],
    problem,
    authors: readAllAuthors((key) => annotations?.[key]),
    characters: annotations?.[TEMPORARY_EXCEPTIONS_KEY]?.length ?? 0,
  };
}

/**
 * Returns whether `next` is a later version of the exception `previous`. It must have the same end time and mode, apply
 * to the same containers, and allow at least the same programs.
 */
function continues(next: PolicyException, previous: PolicyException): boolean {
  if (next.until !== previous.until || next.mode !== previous.mode || !isSameScope(next, previous))
    return false;
  return hasSettings(next.executables, settingsIn(previous));
}

/**
 * Returns a copy of an exception for Events and log lines, in which the credentials in its commands are redacted. Events
 * and logs outlive the exception, and can have other readers than the policy.
 */
function withoutCredentials(exception: PolicyException, { characters }: Holder): PolicyException {
  if (exception.executables === undefined) return exception;
  const isTooLong = characters > MAX_REDACTED_CHARACTERS;
  const executables = { ...exception.executables };
  const { allowedCommands, allowedShellCommands } = executables;
  if (allowedShellCommands !== undefined)
    executables.allowedShellCommands = allowedShellCommands.map((entry) =>
      isTooLong ? OMITTED : showMarks(redactShellEntry(entry)),
    );
  if (allowedCommands !== undefined) {
    executables.allowedCommands = allowedCommands.map((entry) => {
      if (isTooLong) return { ...entry, command: [OMITTED] };
      const redacted = redactCommand(entry.command, { executablePath: entry.command[0] ?? '', isCut: false });
      return { ...entry, command: redacted.map(showMarks) };
    });
  }
  return { ...exception, executables };
}

/**
 * Returns the message of an Event about an exception. A long message is truncated, so the exception's `reason` and the
 * programs that it allows come last.
 */
function describeEvent(
  { until: _stated, since, reason, ...exception }: PolicyException,
  {
    subject,
    user,
    state,
  }: { readonly subject: EventSubject; readonly user: string | undefined; readonly state: string },
): string {
  const { namespace = subject.namespace } = exception;
  const scope = describeScope(namespace === undefined ? exception : { ...exception, namespace });
  const time = since === undefined ? '' : ` at ${since}`;
  const sentences = [
    `The exception for ${scope} ${state}.`,
    `The exception was added by ${user ?? 'a user who was not recorded'}${time}.`,
    reason === undefined ? 'No reason was given.' : `The reason given is: ${reason}.`,
    `Its settings are: ${describeException(exception)}`,
  ];
  return escapeUnprintable(sentences.join(' '));
}

/**
 * Replaces the temporary exceptions of a policy, and fails if someone else has changed them meanwhile. It sends a
 * patch, because an update would conflict with the frequent writes of the status.
 */
async function replaceExceptions(
  client: ApiClient,
  { subject, digest }: Holder,
  exceptions: readonly PolicyException[],
  signal: AbortSignal,
): Promise<void> {
  const { namespace, name } = subject;
  const resource = namespace === undefined ? CLUSTER_WORKLOAD_POLICIES : WORKLOAD_POLICIES;
  const stored =
    namespace === undefined ? toStoredClusterExceptions(exceptions) : toStoredExceptions(exceptions);
  const op = stored === undefined ? 'remove' : 'replace';
  await client
    .request({
      method: 'PATCH',
      path: objectPath({ resource, namespace, name }),
      query: { fieldManager: TEMPORARY_EXCEPTIONS_MANAGER },
      patchType: 'application/json-patch+json',
      body: [
        { op: 'test', path: `/metadata/labels/${POINTER}`, value: digest },
        { op, path: `/metadata/labels/${POINTER}`, value: stored?.digest },
        { op, path: `/metadata/annotations/${POINTER}`, value: stored?.text },
      ],
      signal,
    })
    .catch(ignoreNotFound);
}
