// Writes Kubernetes Events on pods. An Event reports a violation, or a container that was kept from starting, runs
// unchecked, or got its policy only after it had started. Most Events are rate limited for each pod and for the node.
// Writing an Event never blocks the caller.

import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import {
  AGENT_COMPONENT,
  CONTAINER_EVENT,
  containerFieldPath,
  describeUncheckedStart,
  STARTED_UNCHECKED_EVENT,
  VIOLATION_EVENT,
} from '@runtime-enforcer/api/resources/container-event';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsLabel, isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import { describeDeveloperStep, describeEventDetails } from '@runtime-enforcer/api/advice/event-cause';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createEventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { EventSubject } from '@runtime-enforcer/kube/event-series';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { enforcedForAllPods, type BoundContainer } from '../base/bound-container.ts';
import type { ContainerNotices } from '../node/binding-reporter.ts';
import { shownName } from '../base/shown-name.ts';
import type { NriPodSandbox } from '../nri/messages.ts';
import type { NodeViolation } from '../violations/node-violation.ts';
import { createEventBudget } from './event-budget.ts';

/**
 * The rate limits for Events. A wrong policy or an agent restart affects many pods at once, and their Events must not
 * overload the API server.
 */
const BOUNDED_EVENTS = {
  ofNode: { burst: 8, refillMs: 15_000 },
  ofPod: { burst: 3, refillMs: 60_000 },
};
/**
 * The separate rate limit for Events about containers that started unchecked. It allows one Event for each container of
 * a full node. That adds little load, because the kubelet itself writes three Events for each container start.
 */
const UNCHECKED_START_EVENTS = { burst: 250, refillMs: 15_000 };
/**
 * An Event about a lasting problem is written again after this time, because the API server deletes it after one hour.
 */
const RENEW_AFTER_MS = 1_800_000;
const MAX_RENEWALS = 4;
const UNCHECKED_STATES: readonly string[] = ['notEnforceable', 'waiting', 'refused'];
/**
 * Matches the UID of a pod in the API server. The runtime gives a static pod a hash instead, which the API server does
 * not know.
 */
const API_UID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

const STARTS_UNCHECKED =
  'was refused, but the container runtime starts it anyway, so its programs can run unchecked';

type PodReference = Pick<NriPodSandbox, 'namespace' | 'name' | 'uid'>;

type ContainerNames = Pick<BoundContainer, 'namespace' | 'podName' | 'podUid' | 'containerName'>;

export interface PodNotices extends ContainerNotices {
  /**
   * Refreshes the Events about containers whose policy cannot be enforced, because `status --pods` relies on them. One
   * call writes up to four Events that will expire soon or that the rate limit had dropped. It also writes up to four
   * Events which say that a container's problem has ended.
   */
  renew(containers: Iterable<BoundContainer>): void;
  /**
   * Writes the Event for a container that the gate has let start, and that may have ended since. The node's rate limit
   * does not apply, so the caller must wait for `flush` now and then.
   */
  startedUnchecked(container: ContainerNames, startedAt: string, cause: string): void;
  /** Writes the Event for a violation. Call it only for the violation's first occurrence. */
  violation(violation: NodeViolation): void;
  counters(): { readonly written: number; readonly suppressed: number; readonly lost: number };
  /** Resolves when all pending Events are written or lost. */
  flush(): Promise<void>;
  /** Stops writing, and drops the Events that are still pending. */
  stop(): Promise<void>;
}

export function createPodNotices(parts: {
  client: ApiClient;
  nodeName: string;
  container: (containerId: string) => Pick<BoundContainer, 'podUid' | 'policies'> | undefined;
  log: Logger;
}): PodNotices {
  const { client, nodeName, log } = parts;
  const recorder = createEventRecorder({
    client,
    component: AGENT_COMPONENT,
    host: nodeName,
    onLost: (note, error) => log.debug({ err: error, reason: note.reason }, 'failed to write a pod Event'),
  });

  const note = (pod: PodReference, reason: string, message: string, containerName?: string): void => {
    const { namespace, name, uid } = pod;
    // The pod's namespace and name come from the container runtime. If they are not valid Kubernetes names, the API
    // server cannot have such a pod, so skip the Event.
    if (!isDnsLabel(namespace) || !isDnsSubdomain(name)) return;
    const subject: Writable<EventSubject> = {
      apiVersion: 'v1',
      kind: 'Pod',
      namespace,
      name,
    };
    if (API_UID.test(uid)) subject.uid = uid;
    if (containerName !== undefined && isDnsLabel(containerName))
      subject.fieldPath = containerFieldPath(containerName);
    const type = reason === CONTAINER_EVENT.bound ? 'Normal' : 'Warning';
    recorder.record({ subject, type, reason, message });
  };

  const hasBudget = createEventBudget(BOUNDED_EVENTS);
  // Violations in monitor mode have a separate rate limit, so that they cannot use up the limit for denied execs. They
  // can be numerous: if a policy records arguments, each new argument value is a new violation.
  const hasMonitorBudget = createEventBudget(BOUNDED_EVENTS);
  const uncheckedStarts = createTokenBucket(UNCHECKED_START_EVENTS);
  let rateLimited = 0;
  const takeToken = (
    { namespace, podName }: Pick<BoundContainer, 'namespace' | 'podName'>,
    budget = hasBudget,
  ): boolean => {
    const isAllowed = budget(`${namespace}/${podName}`, performance.now());
    if (!isAllowed) rateLimited++;
    return isAllowed;
  };
  const noteContainer = (pod: PodReference, name: string, reason: string, text: string): void =>
    note(pod, reason, `Container ${shownName(name)} ${text}.`, name);
  const noteRunning = (container: ContainerNames, reason: string, text: string): void => {
    const { namespace, podName: name, podUid: uid, containerName } = container;
    noteContainer({ namespace, name, uid }, containerName, reason, text);
  };

  /**
   * The containers that were reported as refused or as not enforceable, by container ID. The value is the time at which
   * the container's Event must be written again, if the container is then in the state `notEnforceable`.
   */
  const renewAt = new Map<string, number>();
  const noteNotEnforceable = (container: BoundContainer): void => {
    renewAt.set(container.containerId, performance.now() + RENEW_AFTER_MS);
    noteRunning(
      container,
      CONTAINER_EVENT.notEnforceable,
      `has a policy that is not enforced: ${container.problem ?? ''}`,
    );
  };

  return {
    refused(pod, { id, name }, reason, startsUnchecked = false) {
      // Remember this container, whose start the agent has rejected, until the runtime removes it. If the container is
      // bound to its policy later, `renew` writes a second Event to say that the problem is over.
      renewAt.set(id, performance.now() + RENEW_AFTER_MS);
      const outcome = startsUnchecked ? STARTS_UNCHECKED : 'was prevented from starting';
      noteContainer(pod, name, CONTAINER_EVENT.refused, `${outcome}: ${reason}`);
    },
    boundAfterRefusal: (pod, { name }) =>
      noteContainer(
        pod,
        name,
        CONTAINER_EVENT.bound,
        'was refused earlier, but is now bound to its policy and may start',
      ),
    unenforced(pod, { name }, reason, chartValue = 'nriFailopen') {
      const text = `starts unchecked, because the chart value agent.${chartValue} lets a container start although its policy cannot be applied: ${reason}`;
      noteContainer(pod, name, CONTAINER_EVENT.unenforced, text);
    },
    boundLate(container, unchecked) {
      if (container.state !== 'enforced') return;
      // If the container started unchecked, first try a separate, larger rate limit. This Event may be the only one
      // that reports such a start, so it should not be dropped, and a reboot of the node causes many of them at once.
      const isOwed = unchecked !== undefined && uncheckedStarts.take(performance.now());
      if (!isOwed && !takeToken(container)) return;
      renewAt.delete(container.containerId);
      const what =
        unchecked === undefined
          ? 'was already running when its policy was applied, so the programs that it had started until then were not checked'
          : describeUncheckedStart(unchecked);
      noteRunning(container, CONTAINER_EVENT.boundLate, `${what}. The container is checked from now on`);
    },
    startedUnchecked(container, startedAt, cause) {
      const text = `started at ${startedAt} without waiting for the agent, because ${cause}. Its programs may have run without a check against its policies`;
      noteRunning(container, STARTED_UNCHECKED_EVENT, text);
    },
    notEnforceable(container) {
      if (takeToken(container)) noteNotEnforceable(container);
    },
    renew(containers) {
      const all = new Map(Array.from(containers, (each) => [each.containerId, each]));
      const present = Array.from(all.values()).filter(({ state }) => state === 'notEnforceable');
      let revoked = 0;
      for (const id of renewAt.keys()) {
        const container = all.get(id);
        if (container === undefined) renewAt.delete(id);
        else if (!UNCHECKED_STATES.includes(container.state) && revoked++ < MAX_RENEWALS) {
          renewAt.delete(id);
          noteRunning(
            container,
            CONTAINER_EVENT.bound,
            'no longer has the problem that an earlier Event reported, and is now bound as its policies require',
          );
        }
      }
      const dueAt = ({ containerId }: BoundContainer): number => renewAt.get(containerId) ?? 0;
      const due = present.filter((each) => dueAt(each) <= performance.now());
      // Write the Events that are due again, without applying the node's rate limit. Violations of other pods could use
      // up that limit, and these Events would then expire.
      for (const each of due.sort((a, b) => dueAt(a) - dueAt(b)).slice(0, MAX_RENEWALS))
        noteNotEnforceable(each);
    },
    waiting(container, problem) {
      if (takeToken(container))
        noteRunning(container, CONTAINER_EVENT.unchecked, `has a policy that is not enforced: ${problem}`);
    },
    violation(violation) {
      const budget = violation.action === 'protect' ? hasBudget : hasMonitorBudget;
      if (violation.overflow === true || !takeToken(violation, budget)) return;
      const { namespace, podName: name, containerName, containerId } = violation;
      const { executablePath, action, policyName } = violation;
      const { podUid: uid = '', policies = [] } = parts.container(containerId) ?? {};
      const pod = { namespace, name, uid };
      const policy = `Policy ${shownName(policyName)}`;
      const what = `${quote(executablePath)} in container ${shownName(containerName)}`;
      const reason = VIOLATION_EVENT[action];
      // A violation without a policy comes from a refused container that the runtime has started anyway.
      if (policyName === '') {
        note(pod, reason, describeRefusedExec(what, action));
        return;
      }
      const details = describeEventDetails(violation);
      if (action === 'protect') {
        const sentences = [`${policy} denied ${what}.`, ...details, describeDeveloperStep(violation)];
        note(pod, reason, sentences.join(' '));
        return;
      }
      // This policy is in monitor mode. But if a policy for all pods of the namespace applies too, that one may have
      // denied the exec, so the Event must not say that nothing was denied.
      const outcome =
        enforcedForAllPods({ policies }).length === 0
          ? 'The violation was only reported, and nothing was denied.'
          : 'This policy only reported the violation, and did not deny it.';
      note(pod, reason, [`${policy} does not allow ${what}.`, outcome, ...details].join(' '));
    },
    counters() {
      const { written, suppressed, lost } = recorder.counters();
      return { written, suppressed: suppressed + rateLimited, lost };
    },
    flush: async () => await recorder.flush(),
    stop: async () => await recorder.stop(),
  };
}

/**
 * Describes an exec in a container that the runtime started although the agent had refused it, as CRI-O does. The
 * action is `monitor` only while the command `agent override` suspends the denials on the node.
 */
function describeRefusedExec(what: string, action: NodeViolation['action']): string {
  const started = 'The container runtime started the container although the agent had refused it';
  const remedy = `Allowing the file does not help. Fix the cause that the Event ${CONTAINER_EVENT.refused} names.`;
  return action === 'protect'
    ? `The agent denied ${what}. ${started}, so the agent denies all of its programs. ${remedy}`
    : `The agent did not deny ${what}, because denials are switched off on this node. ${started}. ${remedy}`;
}
