// Carries out the requests for temporary monitor mode that users with the verb `pause` write into an annotation of a
// WorkloadPolicy. One write changes the policy's temporary exceptions and removes the request, so a restart of the
// controller can neither lose a request nor repeat it.
//
// The API server checks the duration of a request, but only while the chart's admission policies exist. So this file also
// shortens every requested pause that exceeds the limit, however that pause got into the policy.
import { isSameScope } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import {
  formatExceptionAuthors,
  readExceptionAuthors,
} from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { describeScope, exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  fitsIntoAnnotation,
  pickRequestedPauses,
} from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import {
  API_VERSION,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
  TEMPORARY_EXCEPTIONS_KEY,
  TEMPORARY_EXCEPTIONS_MANAGER,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { toUserName } from '@runtime-enforcer/api/resources/authors';
import {
  MAX_REQUEST_AGE_MS,
  parsePauseRequest,
  type PauseRequest,
} from '@runtime-enforcer/api/resources/pause-request';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  MAX_TEMPORARY_BYTES,
  readStoredExceptions,
  toStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { omitQuoted } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { ApiError, ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { ExpiryOptions } from './exception-expiry.ts';

/** The room for requested pauses in one policy. It leaves three quarters of the annotation to the administrators. */
const MAX_PAUSE_BYTES = 32 * 1024;
/** The room that a request must leave free in the annotation, so that an administrator's pause still fits. */
const RESERVED_BYTES = 8 * 1024;

/** Temporary monitor mode that was started by a request, with the user who made the request. */
interface RequestedPause {
  readonly exception: PolicyException;
  readonly user: string;
}

/** The temporary exceptions of a policy. */
interface Exceptions {
  readonly pauses: readonly RequestedPause[];
  /** The exceptions that administrators have added. This file never changes them. */
  readonly others: readonly PolicyException[];
}

interface Refusal {
  readonly problem: string;
}

export function addPauseRequests({ client, watches, events, log }: ExpiryOptions, maxPauseMs: number): void {
  const policies = watches.view({
    resource: WORKLOAD_POLICIES,
    transform: (object) => (requestOf(object) !== undefined || mayHavePauses(object) ? object : undefined),
  });

  /** Makes the edits, and removes the request. Returns false if the policy has changed meanwhile, which the watch then reports. */
  async function write({ metadata }: KubeObject, edits: Edits, signal: AbortSignal): Promise<boolean> {
    const { namespace, name, resourceVersion } = metadata;
    const annotations = { ...edits.annotations, [PAUSE_REQUEST_ANNOTATION]: null };
    const stored = await client
      .request({
        method: 'PATCH',
        path: objectPath({ resource: WORKLOAD_POLICIES, namespace, name }),
        query: { fieldManager: TEMPORARY_EXCEPTIONS_MANAGER },
        patchType: 'application/merge-patch+json',
        body: { metadata: { ...edits, resourceVersion, annotations } },
        signal,
      })
      .catch(ignoreOutdated);
    return stored !== undefined;
  }

  function warn({ metadata }: KubeObject, reason: string, message: string): void {
    const { namespace = '', name, uid = '' } = metadata;
    const subject = { apiVersion: API_VERSION, kind: WORKLOAD_POLICY_KIND, namespace, name, uid };
    events.record({ subject, type: 'Warning', reason, message: escapeUnprintable(message) });
  }

  function isTooLong({ exception }: RequestedPause): boolean {
    // The plugin computes the end with another clock. Without this margin, a pause of exactly the longest permitted time
    // would be shortened by a second, and raise a warning.
    return !hasEnded(exception, Date.now() + maxPauseMs + MAX_REQUEST_AGE_MS);
  }

  /** Stores the exceptions with each requested pause shortened to the limit, and removes the request. */
  async function store(policy: KubeObject, wanted: Exceptions, signal: AbortSignal): Promise<boolean> {
    // Without milliseconds, the new end is no longer than any other, so the exceptions still fit into their annotation.
    const until = new Date(Date.now() + maxPauseMs).toISOString().replace(/\.\d+/, '');
    const tooLong = wanted.pauses.filter(isTooLong);
    const pauses = wanted.pauses.map((each) =>
      tooLong.includes(each) ? { ...each, exception: { ...each.exception, until } } : each,
    );
    if (!(await write(policy, toEdits({ ...wanted, pauses }), signal))) return false;
    const { namespace = '', name } = policy.metadata;
    for (const { exception, user } of tooLong) {
      log.warn({ namespace, name, exception, user, until }, 'pause shortened');
      const scope = describeScope({ ...exception, namespace });
      warn(
        policy,
        'PauseShortened',
        `The pause for ${scope} now ends at ${until} instead of ${exception.until}, because it was longer than the chart value rbac.maxPause allows. The policy names ${user} as its author.`,
      );
    }
    return true;
  }

  /** Carries out the request of a policy. If the request must be refused, returns the reason. */
  async function carryOut(
    policy: KubeObject,
    text: string,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { namespace, name } = policy.metadata;
    const request = parsePauseRequest(text, Date.now());
    if ('problem' in request) return request.problem;
    const wanted = applyRequest(policy, request, new Date());
    if ('problem' in wanted) return wanted.problem;
    try {
      if (await store(policy, wanted, signal))
        log.info({ namespace, name, request }, 'pause request applied');
    } catch (error) {
      // An admission policy may forbid temporary monitor mode. A retry would not help, and would hold up other requests.
      if (error instanceof ApiError && (error.code === 403 || error.code === 422)) return error.serverMessage;
      throw error;
    }
    return undefined;
  }

  async function answer(policy: KubeObject, text: string, signal: AbortSignal): Promise<void> {
    const problem = await carryOut(policy, text, signal);
    if (problem === undefined || !(await write(policy, {}, signal))) return;
    const { namespace, name } = policy.metadata;
    log.warn({ namespace, name, problem }, 'pause request refused');
    warn(policy, 'PauseRefused', `A request for temporary monitor mode was refused: ${problem}`);
  }

  async function shorten(policy: KubeObject, signal: AbortSignal): Promise<void> {
    const stored = readExceptions(policy);
    // Invalid temporary exceptions have no effect, so there is nothing to shorten.
    if ('problem' in stored) return;
    if (stored.pauses.some(isTooLong)) await store(policy, stored, signal);
  }

  const queue = createWorkQueue({
    maxFailures: Infinity,
    async process(key, signal) {
      const policy = policies.get(key);
      if (policy === undefined) return undefined;
      const text = requestOf(policy);
      await (text === undefined ? shorten(policy, signal) : answer(policy, text, signal));
      return undefined;
    },
    onFailure: (policy, err, retryMs) =>
      log.warn({ err, policy, retryMs }, 'updating the requested pauses failed; will retry'),
  });
  policies.onChange(({ key }) => queue.add(key));
  watches.run(queue);
}

function requestOf({ metadata }: KubeObject): string | undefined {
  return metadata.annotations?.[PAUSE_REQUEST_ANNOTATION];
}

function mayHavePauses({ metadata: { annotations = {} } }: KubeObject): boolean {
  return PAUSED_BY_ANNOTATION in annotations && TEMPORARY_EXCEPTIONS_KEY in annotations;
}

function readExceptions({ metadata }: KubeObject): Exceptions | Refusal {
  const { exceptions, problem } = readStoredExceptions(metadata);
  if (problem !== undefined) return { problem: omitQuoted(problem) };
  const pausedBy = metadata.annotations?.[PAUSED_BY_ANNOTATION];
  const users = readExceptionAuthors(pausedBy);
  const requested = pickRequestedPauses(exceptions, pausedBy);
  return {
    pauses: requested.map((exception) => ({ exception, user: users.get(exceptionKey(exception)) ?? '' })),
    others: exceptions.filter((each) => !requested.includes(each)),
  };
}

/** Replaces or ends the requested pause of the request's workload or namespace, whoever made that pause. */
function applyRequest(
  policy: KubeObject,
  { user, time: _time, ...wanted }: PauseRequest,
  now: Date,
): Exceptions | Refusal {
  const { spec } = policy;
  const binding = isJsonObject(spec) ? spec['binding'] : undefined;
  if (isJsonObject(binding) && binding['trial'] === true) return { problem: 'a trial denies nothing' };
  const stored = readExceptions(policy);
  if ('problem' in stored) return stored;
  const { others } = stored;
  const pauses = stored.pauses.filter(({ exception }) => !isSameScope(exception, wanted));
  if (wanted.until === undefined) return { pauses, others };
  // The start has milliseconds, which the plugin never writes. So a user cannot ask for a pause that is equal to an
  // administrator's exception, and then end both.
  const added: PolicyException = { ...wanted, mode: 'monitor', since: now.toISOString(), temporary: true };
  pauses.push({ exception: added, user: toUserName(user) });
  const requested = pauses.map(({ exception }) => exception);
  const hasRoom =
    fitsIntoAnnotation(requested, MAX_PAUSE_BYTES) &&
    fitsIntoAnnotation([...others, ...requested], MAX_TEMPORARY_BYTES - RESERVED_BYTES);
  if (hasRoom) return { pauses, others };
  return { problem: 'the policy has no room for it. End some pauses, or pause the whole namespace instead' };
}

/** Labels and annotations as a merge patch, in which null removes a key. */
type Edits = Readonly<Partial<Record<'labels' | 'annotations', Readonly<Record<string, string | null>>>>>;

function toEdits({ pauses, others }: Exceptions): Edits {
  const stored = toStoredExceptions([...others, ...pauses.map(({ exception }) => exception)]);
  const authors = new Map(pauses.map(({ exception, user }) => [exceptionKey(exception), user]));
  return {
    labels: { [TEMPORARY_EXCEPTIONS_KEY]: stored?.digest ?? null },
    annotations: {
      [TEMPORARY_EXCEPTIONS_KEY]: stored?.text ?? null,
      [PAUSED_BY_ANNOTATION]: formatExceptionAuthors(authors) ?? null,
    },
  };
}
