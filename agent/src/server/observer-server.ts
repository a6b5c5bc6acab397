import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import type { ClientNames } from '@runtime-enforcer/rpc/client-identity';
import type { RpcLog } from '@runtime-enforcer/rpc/refusal-log';
import type { NodeState, ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { createRpcServer, type RpcLimits, type RpcServer } from '@runtime-enforcer/rpc/rpc-server';
import type { BoundContainer } from '../base/bound-container.ts';
import type { KernelReadings } from '../containers/kernel-bindings.ts';
import type { PolicyState } from '../policies/policy-state.ts';
import { bindingPage, policyPage, podPage } from './list-pages.ts';
import { createPolicyRevisions } from './policy-revisions.ts';
import { acknowledge, type ReadableLog, streamReports, type WatchTimings } from './watch-stream.ts';

/** Interval at which node and policies are compared while a client is watching. */
const POLL_MS = 1_000;

/** The data of the server. It is read only on request. */
export interface ObserverSources {
  readonly node: () => NodeState;
  /** As read back from the kernel, by `namespace/name`. */
  readonly policies: () => ReadonlyMap<string, PolicyState>;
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
  readonly limits?: Partial<RpcLimits & WatchTimings & { readonly pollMs: number }>;
}

/** See {@link RpcServer}. */
export interface ObserverServer extends RpcServer {
  /** Compares now, so that watching clients get changes immediately. */
  changed(): void;
}

/**
 * Serves the state, violations and observations of this node to controllers and debuggers. Only `Acknowledge` changes
 * anything.
 */
export function createObserverServer(options: ObserverServerOptions): ObserverServer {
  const { sources, limits = {}, clients } = options;
  const { pollMs = POLL_MS } = limits;
  const revisions = createPolicyRevisions(sources.policies);
  const listeners = new Set<() => void>();
  let pollTimer: NodeJS.Timeout | undefined;

  const changed = (): void => {
    if (listeners.size === 0) return;
    try {
      revisions.refresh();
    } catch (error) {
      options.log.error(
        { error: String(error) },
        'reading the states of the policies from the kernel failed',
      );
    }
    for (const listener of listeners) listener();
  };
  const onChange = (listener: () => void): (() => void) => {
    listeners.add(listener);
    revisions.refresh();
    pollTimer ??= setInterval(changed, pollMs);
    return () => {
      listeners.delete(listener);
      if (listeners.size > 0) return;
      clearInterval(pollTimer);
      pollTimer = undefined;
    };
  };

  const server = createRpcServer({
    host: options.host,
    port: options.port,
    certificates: options.certificates,
    ...(clients && { clients }),
    log: options.log,
    limits,
    handlers: {
      watch: (cursors, send, signal) =>
        streamReports({ ...sources, revisions, onChange }, cursors, send, signal, limits),
      acknowledge: ({ violations, observations }) => ({
        violationsAccepted: acknowledge(sources.violations, violations),
        observationsAccepted: acknowledge(sources.observations, observations),
      }),
      listPoliciesStatus: (request) => policyPage(sources.policies(), request),
      listPods: (request) =>
        podPage(sources.containers(), (each) => sources.kernel?.presentCgroupId(each) ?? 0n, request),
      listBindings: async (request) => bindingPage((await sources.kernel?.bindings()) ?? [], request),
    },
  });
  return { ...server, changed };
}
