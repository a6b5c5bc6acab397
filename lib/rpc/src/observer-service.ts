import type { Writable } from '@runtime-enforcer/api/base/writable';
import type {
  WireAcknowledgeRequest,
  WireListBindingsResponse,
  WireListPodsResponse,
  WireListPoliciesStatusResponse,
  WireWatchRequest,
} from './gen/messages.ts';
import { createMappedCodec, createMessageCodec, createMethod } from './message-codec.ts';
import { bindingFromWire, bindingToWire, podFromWire, podToWire } from './pod-codec.ts';
import { policiesFromWire, policiesToWire } from './policy-codec.ts';
import { cursorFromWire, cursorToWire } from './cursor-codec.ts';
import { reportCodec } from './report-codec.ts';
import {
  NO_CURSOR,
  type Cursor,
  type ReportedBinding,
  type ReportedPod,
  type ReportedPolicy,
  type WatchRequest,
} from './reported.ts';

/** The full name of the agent's gRPC service in proto/agent.proto. */
export const OBSERVER_SERVICE = 'runtimeenforcer.agent.v1.AgentObserver';

/** The positions up to which the controller has stored an agent's violations and learned programs. */
export interface Acknowledgement {
  readonly violations?: Cursor;
  readonly observations?: Cursor;
  /**
   * The number of further reports with violations or learned programs that the agent may send. The first new violations
   * of a quiet workload are exempt from that limit. A number above 0 replaces whatever is left of the previous limit,
   * and is not added to it. {@link WatchRequest.credit} sets the first limit.
   */
  readonly credit?: number;
}

/**
 * Says whether the agent accepted each log position in an {@link Acknowledgement}. The agent does not accept a position
 * that is missing, or that refers to a log which it has since replaced with a new one.
 */
export interface AcknowledgeResult {
  readonly violationsAccepted: boolean;
  readonly observationsAccepted: boolean;
}

export interface PolicyListRequest {
  /** The `nextPageToken` of the previous page, or an empty string for the first page. */
  readonly pageToken: string;
}

export interface PolicyListPage {
  /** The state of each policy, keyed by `namespace/name`. */
  readonly policies: ReadonlyMap<string, ReportedPolicy>;
  /** The token with which to request the next page, or an empty string if this is the last page. */
  readonly nextPageToken: string;
}

export interface PodListRequest {
  readonly pageToken: string;
  /** Lists only the pods of this namespace. An empty string selects all namespaces. */
  readonly namespace: string;
  readonly podName: string;
}

export interface PodListPage {
  readonly pods: readonly ReportedPod[];
  readonly nextPageToken: string;
}

export interface BindingListRequest {
  readonly pageToken: string;
}

export interface BindingListPage {
  /** The containers in the kernel's maps, sorted by cgroup id and then by `slot`. */
  readonly bindings: readonly ReportedBinding[];
  readonly nextPageToken: string;
}

const PACKAGE = 'runtimeenforcer.agent.v1';
const MAX_SALT_CHARACTERS = 64;
const MAX_SPREAD_MS = 30_000;

const watchRequest = createMappedCodec<WireWatchRequest, WatchRequest>(
  `${PACKAGE}.WatchRequest`,
  ({ policies, violations, observations, summaries, credit = 0, spreadMs = 0 }) => ({
    credit,
    spreadMs,
    summarySalt: summaries?.salt ?? '',
    pagesFirst: summaries?.pagesFirst ?? false,
    policies: cursorToWire(policies),
    violations: cursorToWire(violations),
    observations: cursorToWire(observations),
  }),
  ({ policies, violations, observations, summarySalt: salt, pagesFirst, credit, spreadMs }) => {
    const request: Writable<WatchRequest> = {
      policies: cursorFromWire(policies),
      violations: cursorFromWire(violations),
      observations: cursorFromWire(observations),
    };
    if (credit > 0) request.credit = credit;
    if (spreadMs > 0) request.spreadMs = Math.min(spreadMs, MAX_SPREAD_MS);
    if (salt !== '' && salt.length <= MAX_SALT_CHARACTERS) request.summaries = { salt, pagesFirst };
    return request;
  },
);

const acknowledgement = createMappedCodec<WireAcknowledgeRequest, Acknowledgement>(
  `${PACKAGE}.AcknowledgeRequest`,
  ({ violations, observations, credit = 0 }) => ({
    credit,
    violations: violations === undefined ? null : cursorToWire(violations),
    observations: observations === undefined ? null : cursorToWire(observations),
  }),
  ({ violations, observations, credit }) => {
    const cursors = {
      ...usable('violations', cursorFromWire(violations)),
      ...usable('observations', cursorFromWire(observations)),
    };
    return credit > 0 ? { ...cursors, credit } : cursors;
  },
);

function usable<K extends string>(key: K, cursor: Cursor): Partial<Record<K, Cursor>> {
  return cursor === NO_CURSOR ? {} : ({ [key]: cursor } as Record<K, Cursor>);
}

const policyListPage = createMappedCodec<WireListPoliciesStatusResponse, PolicyListPage>(
  `${PACKAGE}.ListPoliciesStatusResponse`,
  ({ policies, nextPageToken }) => ({ policies: policiesToWire(policies), nextPageToken }),
  ({ policies, nextPageToken }) => ({ policies: policiesFromWire(policies), nextPageToken }),
);

const podListPage = createMappedCodec<WireListPodsResponse, PodListPage>(
  `${PACKAGE}.ListPodsResponse`,
  ({ pods, nextPageToken }) => ({ pods: pods.map(podToWire), nextPageToken }),
  ({ pods, nextPageToken }) => ({ pods: pods.map(podFromWire), nextPageToken }),
);

const bindingListPage = createMappedCodec<WireListBindingsResponse, BindingListPage>(
  `${PACKAGE}.ListBindingsResponse`,
  ({ bindings, nextPageToken }) => ({ bindings: bindings.map(bindingToWire), nextPageToken }),
  ({ bindings, nextPageToken }) => ({ bindings: bindings.map(bindingFromWire), nextPageToken }),
);

/** The definitions of the agent's gRPC methods, which the server and the client share. */
export const observerMethods = {
  watch: createMethod(OBSERVER_SERVICE, 'Watch', watchRequest, reportCodec, { responseStream: true }),
  acknowledge: createMethod(
    OBSERVER_SERVICE,
    'Acknowledge',
    acknowledgement,
    createMessageCodec<AcknowledgeResult>(`${PACKAGE}.AcknowledgeResponse`),
  ),
  listPoliciesStatus: createMethod(
    OBSERVER_SERVICE,
    'ListPoliciesStatus',
    createMessageCodec<PolicyListRequest>(`${PACKAGE}.ListPoliciesStatusRequest`),
    policyListPage,
  ),
  listPods: createMethod(
    OBSERVER_SERVICE,
    'ListPods',
    createMessageCodec<PodListRequest>(`${PACKAGE}.ListPodsRequest`),
    podListPage,
  ),
  listBindings: createMethod(
    OBSERVER_SERVICE,
    'ListBindings',
    createMessageCodec<BindingListRequest>(`${PACKAGE}.ListBindingsRequest`),
    bindingListPage,
  ),
};
