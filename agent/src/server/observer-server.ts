// Serves the state, violations and observations of this node to controllers and debuggers. Only `Acknowledge` changes
// anything.

import { digestWithRoles } from '@runtime-enforcer/api/policy/policy-digest';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { ClientNames } from '@runtime-enforcer/rpc/client-identity';
import type { RpcLog } from '@runtime-enforcer/rpc/refusal-log';
import type { NodeState, ReportedViolation } from '@runtime-enforcer/rpc/reported';
import {
  createRpcServer,
  type ObserverHandlers,
  type RpcLimits,
  type RpcServer,
} from '@runtime-enforcer/rpc/rpc-server';
import type { BoundContainer } from '../base/bound-container.ts';
import type { KernelReadings } from '../containers/kernel-bindings.ts';
import type { PolicyState, PolicyStates } from '../policies/policy-state.ts';
import { bindingPage, policyPage, podPage } from './list-pages.ts';
import { createPolicyRevisions, type PolicyRevisions } from './policy-revisions.ts';
import { acknowledge, type ReadableLog, streamReports, type WatchTimings } from './watch-stream.ts';

/** The data of the server. It is read only on request. */
export interface ObserverSources {
  readonly node: () => NodeState;
  /** As read back from the kernel, by `namespace/name`. */
  readonly policies: () => PolicyStates;
  readonly containers: () => Iterable<BoundContainer>;
  /** Undefined if the agent has no kernel side. */
  readonly kernel?: KernelReadings;
  readonly violations: ReadableLog<ReportedViolation>;
  readonly observations: ReadableLog<NodeObservation>;
}

export interface ObserverServerOptions {
  readonly sources: ObserverSources;
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly certificates: Pick<CertificateStore, 'current' | 'onChange'>;
  /** The default DNS names are `controller` and `debugger`. */
  readonly clients?: ClientNames;
  readonly log: RpcLog;
  /** For tests. */
  readonly limits?: Partial<RpcLimits & WatchTimings>;
}

/** See {@link RpcServer}. */
export interface ObserverServer extends RpcServer {
  /** Call when the state of the node may have changed. Otherwise clients get it with the next report or heartbeat. */
  nodeChanged(): void;
}

/** The answers of the server, without the transport. */
export interface ObserverService extends Pick<ObserverServer, 'nodeChanged'> {
  readonly handlers: ObserverHandlers;
  stop(): void;
}

export function createObserverServer(options: ObserverServerOptions): ObserverServer {
  const { sources, host, port, certificates, clients, log, limits = {} } = options;
  const service = createObserverService(sources, limits);
  const { handlers } = service;
  const server = createRpcServer({ host, port, certificates, clients, log, limits, handlers });
  return {
    ...server,
    nodeChanged: () => service.nodeChanged(),
    async stop() {
      service.stop();
      await server.stop();
    },
  };
}

export function createObserverService(
  sources: ObserverSources,
  timings: Partial<WatchTimings> = {},
): ObserverService {
  const listeners = new Set<() => void>();
  const notify = (): void => {
    for (const listener of listeners) listener();
  };
  const onChange = (listener: () => void): (() => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  const creditListeners = new Set<(reports: number) => void>();
  const onCredit = (listener: (reports: number) => void): (() => void) => {
    creditListeners.add(listener);
    return () => void creditListeners.delete(listener);
  };

  const states = sources.policies();
  const stopsOfRecording: (() => void)[] = [];
  const record = (convert: (state: PolicyState) => PolicyState): PolicyRevisions => {
    const revisions = createPolicyRevisions();
    for (const [key, state] of states) revisions.record(key, convert(state));
    const stop = states.onChange((key) => {
      const state = states.get(key);
      if (revisions.record(key, state && convert(state))) notify();
    });
    stopsOfRecording.push(stop);
    return revisions;
  };
  const withRoles = record(coverRoles);
  /** For older controllers, which compare the digest of the rules alone. */
  let withoutRoles: PolicyRevisions | undefined;

  return {
    handlers: {
      watch(request, send, signal) {
        const revisions = request.withRoles ? withRoles : (withoutRoles ??= record((state) => state));
        return streamReports({ ...sources, revisions, onChange, onCredit }, request, send, signal, timings);
      },
      acknowledge({ violations, observations, credit }) {
        if (credit !== undefined) for (const listener of creditListeners) listener(credit);
        return {
          violationsAccepted: acknowledge(sources.violations, violations),
          observationsAccepted: acknowledge(sources.observations, observations),
        };
      },
      listPoliciesStatus: (request) => policyPage(sources.policies(), request),
      listPods: (request) =>
        podPage(sources.containers(), (each) => sources.kernel?.presentCgroupId(each) ?? 0n, request),
      listBindings: async (request) => bindingPage((await sources.kernel?.bindings()) ?? [], request),
    },
    nodeChanged: notify,
    stop() {
      for (const stop of stopsOfRecording) stop();
    },
  };
}

function coverRoles(state: PolicyState): PolicyState {
  return state.roles === undefined ? state : { ...state, digest: digestWithRoles(state.digest, state.roles) };
}
