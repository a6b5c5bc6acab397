// Implements the standard gRPC health checking protocol for the agent's server.

import {
  status,
  type handleServerStreamingCall,
  type handleUnaryCall,
  type ServerWritableStream,
} from '@grpc/grpc-js';
import { createMessageCodec, createMethod } from './message-codec.ts';

const SERVICE = 'grpc.health.v1.Health';

export interface HealthRequest {
  /** The name of the service to check, or an empty string for the whole server. */
  readonly service: string;
}

export interface HealthResponse {
  /** A value of the enum `ServingStatus` in proto/health.proto. */
  readonly status: number;
}

export const HEALTH_SERVING = 1;
const HEALTH_NOT_SERVING = 2;
const HEALTH_SERVICE_UNKNOWN = 3;

/** The server ends a health watch if its client has left this many responses unread. */
const MAX_UNREAD = 8;

const request = createMessageCodec<HealthRequest>('grpc.health.v1.HealthCheckRequest');
const response = createMessageCodec<HealthResponse>('grpc.health.v1.HealthCheckResponse');

/** The methods of gRPC's health checking protocol. */
export const healthMethods = {
  check: createMethod(SERVICE, 'Check', request, response),
  watch: createMethod(SERVICE, 'Watch', request, response, { responseStream: true }),
};

export interface HealthService {
  readonly handlers: {
    readonly check: handleUnaryCall<HealthRequest, HealthResponse>;
    readonly watch: handleServerStreamingCall<HealthRequest, HealthResponse>;
  };
  setServing(serving: boolean): void;
}

/**
 * Creates a health service that reports one shared state for the named service and for the whole server. The package
 * grpc-health-check is not used, because it reads its .proto file at run time, and our bundles lack that file.
 */
export function createHealthService(serviceName: string): HealthService {
  let serving = false;
  const watchers = new Map<ServerWritableStream<HealthRequest, HealthResponse>, string>();
  const statusOf = (service: string): number => {
    if (service !== '' && service !== serviceName) return HEALTH_SERVICE_UNKNOWN;
    return serving ? HEALTH_SERVING : HEALTH_NOT_SERVING;
  };
  return {
    handlers: {
      check(call, reply) {
        const state = statusOf(call.request.service);
        if (state === HEALTH_SERVICE_UNKNOWN) reply({ code: status.NOT_FOUND, details: 'unknown service' });
        else reply(null, { status: state });
      },
      watch(call) {
        watchers.set(call, call.request.service);
        call.on('close', () => watchers.delete(call));
        call.on('cancelled', () => watchers.delete(call));
        call.write({ status: statusOf(call.request.service) });
      },
    },
    setServing(now) {
      if (now === serving) return;
      serving = now;
      for (const [call, service] of watchers) {
        if (call.writableLength < MAX_UNREAD) call.write({ status: statusOf(service) });
        else call.end();
      }
    },
  };
}
