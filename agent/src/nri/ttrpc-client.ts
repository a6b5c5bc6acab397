// The calling end of a ttrpc connection. It matches each reply to its call by the stream id.

import { NRI_CODECS } from './messages.ts';
import {
  createTtrpcDecoder,
  encodeTtrpcFrame,
  TTRPC_MAX_DATA_BYTES,
  TTRPC_REQUEST,
  TTRPC_RESPONSE,
} from './ttrpc-frame.ts';
import type { TtrpcFrame } from './ttrpc-frame.ts';
import { TtrpcCode, TtrpcStatusError } from './ttrpc-status.ts';

const MAX_STREAM_ID = 0xffff_ffff;

export interface TtrpcClient {
  /**
   * Makes a unary call and returns the encoded reply. Rejects with a {@link TtrpcStatusError} for an error reply or an
   * oversized message, or with the reason passed to `fail`. `timeoutMs` only tells the peer how much time it has.
   */
  call(service: string, method: string, payload: Uint8Array, timeoutMs?: number): Promise<Uint8Array>;
  /** Processes bytes that arrived on the connection. A reply for which no call is waiting is ignored. */
  receive(bytes: Uint8Array): void;
  /** Rejects all pending and later calls. */
  fail(reason: Error): void;
}

/** Creates the client of one logical connection. It passes each request to `send` as one whole ttrpc message. */
export function createTtrpcClient(send: (message: Uint8Array) => void): TtrpcClient {
  const pending = new Map<number, PromiseWithResolvers<TtrpcFrame>>();
  let nextStreamId = 1;
  let failure: Error | undefined;

  const exchange = async (request: Uint8Array): Promise<TtrpcFrame> => {
    if (failure !== undefined) throw failure;
    const streamId = nextStreamId;
    if (streamId > MAX_STREAM_ID) throw new Error('all ttrpc stream ids of this connection are used up');
    nextStreamId += 2;
    const reply = Promise.withResolvers<TtrpcFrame>();
    pending.set(streamId, reply);
    try {
      send(encodeTtrpcFrame(streamId, TTRPC_REQUEST, request));
      return await reply.promise;
    } finally {
      pending.delete(streamId);
    }
  };

  return {
    async call(service, method, payload, timeoutMs = 0) {
      const request = NRI_CODECS.request.encode({
        service,
        method,
        payload,
        timeoutNano: Math.round(timeoutMs * 1e6),
      });
      if (request.length > TTRPC_MAX_DATA_BYTES) throw tooLong(method, 'request', request.length);
      const frame = await exchange(request);
      if (frame.data === undefined) throw tooLong(method, 'reply', frame.length);
      const response = NRI_CODECS.response.decode(frame.data);
      if (response.status !== null && response.status.code !== TtrpcCode.ok) {
        throw new TtrpcStatusError(response.status.code, response.status.message);
      }
      return response.payload;
    },
    receive: createTtrpcDecoder((frame) => {
      if (frame.type === TTRPC_RESPONSE) pending.get(frame.streamId)?.resolve(frame);
    }),
    fail(reason) {
      failure ??= reason;
      for (const call of pending.values()) call.reject(failure);
      pending.clear();
    },
  };
}

function tooLong(method: string, what: 'request' | 'reply', length: number): TtrpcStatusError {
  return new TtrpcStatusError(
    TtrpcCode.resourceExhausted,
    `the ${what} of ${method} holds ${length} bytes, expected at most ${TTRPC_MAX_DATA_BYTES}`,
  );
}
