import { PassThrough } from 'node:stream';
import { type ClientReadableStream, status } from '@grpc/grpc-js';
import { toAgentCallError } from '@runtime-enforcer/rpc/agent-call-error';
import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import { watchAgent } from '@runtime-enforcer/rpc/agent-watch';
import { observerMethods } from '@runtime-enforcer/rpc/observer-service';
import type { NodeReport, WatchRequest } from '@runtime-enforcer/rpc/reported';
import type { ObserverHandlers } from '@runtime-enforcer/rpc/rpc-server';

/** The gRPC port of one node. Messages pass the real codecs and the real client's watch, without HTTP/2 and TLS. */
export class AgentEndpoint {
  readonly #name: string;
  readonly #onReport: () => void;
  readonly #calls = new Set<PassThrough>();
  #handlers: ObserverHandlers | undefined;
  #isCut = false;

  /** @param onReport called for each report that is no heartbeat */
  constructor(name: string, onReport: () => void) {
    this.#name = name;
    this.#onReport = onReport;
  }

  /** Undefined: no agent listens. */
  serve(handlers: ObserverHandlers | undefined): void {
    this.#handlers = handlers;
    this.#breakCalls();
  }

  cut(): void {
    this.#isCut = true;
    this.#breakCalls();
  }

  restore(): void {
    this.#isCut = false;
  }

  /** A client with the methods that the controller calls. */
  connect(): AgentClient {
    const source = {
      agent: this.#name,
      open: (request: WatchRequest) => this.#openWatch(request),
      decode: (report: NodeReport) => report,
      renew: () => undefined,
    };
    return {
      watch: (options) => watchAgent(source, options),
      acknowledge: (acknowledgement) => {
        const handlers = this.#reachableHandlers();
        if (handlers === undefined) return Promise.reject(toAgentCallError(this.#name, unavailable()));
        const { requestSerialize, requestDeserialize } = observerMethods.acknowledge;
        return Promise.resolve(handlers.acknowledge(requestDeserialize(requestSerialize(acknowledgement))));
      },
      listPoliciesStatus: unimplemented,
      listPods: unimplemented,
      listBindings: unimplemented,
      isServing: unimplemented,
      close: () => undefined,
    };
  }

  #reachableHandlers(): ObserverHandlers | undefined {
    return this.#isCut ? undefined : this.#handlers;
  }

  #breakCalls(): void {
    for (const call of this.#calls) call.destroy(unavailable());
  }

  #openWatch(request: WatchRequest): ClientReadableStream<NodeReport> {
    const handlers = this.#reachableHandlers();
    if (handlers === undefined) throw unavailable();
    const { requestSerialize, requestDeserialize, responseSerialize, responseDeserialize } =
      observerMethods.watch;
    const call = new PassThrough({ objectMode: true });
    const ended = new AbortController();
    this.#calls.add(call);
    call.once('close', () => {
      this.#calls.delete(call);
      ended.abort();
    });
    const send = (report: NodeReport): Promise<void> => {
      if (Object.keys(report).length > 0) this.#onReport();
      const received = responseDeserialize(responseSerialize(report));
      return new Promise((resolve) => void call.write(received, () => resolve()));
    };
    // A rejection is a fault of the agent, and fails the test.
    void handlers.watch(requestDeserialize(requestSerialize(request)), send, ended.signal);
    return Object.assign(call, {
      cancel: () => call.destroy(),
    }) as unknown as ClientReadableStream<NodeReport>;
  }
}

function unavailable(): Error {
  return Object.assign(new Error('connection refused'), { code: status.UNAVAILABLE });
}

function unimplemented(): never {
  throw new Error('the agents in memory serve only Watch and Acknowledge');
}
