// Collects the runtime's Synchronize call, which lists all pods and containers and can arrive in several parts.

import protobuf from 'protobufjs/minimal.js';
import { containerFromMessage, NRI_CODECS, podFromMessage } from './messages.ts';
import type { NriContainer, NriPodSandbox } from './messages.ts';

/** Limits for all parts of one Synchronize together. */
export const SYNCHRONIZE_MAX_BYTES = 64 * 1_048_576;

export const SYNCHRONIZE_MAX_OBJECTS = 65_536;

export interface RuntimeState {
  pods: NriPodSandbox[];
  containers: NriContainer[];
}

/**
 * Returns a function that collects the parts of one Synchronize call. The runtime splits that call into parts if it
 * exceeds 4 MiB. For the last part, the function returns all pods and containers, and for earlier parts it returns
 * undefined. If a part is invalid or a limit is exceeded, it throws and discards all parts.
 */
export function createSynchronizeCollector(): (payload: Uint8Array) => RuntimeState | undefined {
  let state: RuntimeState = { pods: [], containers: [] };
  let bytes = 0;
  let objects = 0;

  const reset = (): void => {
    state = { pods: [], containers: [] };
    bytes = objects = 0;
  };

  return (payload) => {
    try {
      // Check the number of pods and containers before decoding them. An empty one takes only two bytes in the message
      // but hundreds of bytes in memory, so decoding first could use a huge amount of memory.
      objects += countFields(payload);
      if (objects > SYNCHRONIZE_MAX_OBJECTS) {
        throw new Error(`Synchronize names more than ${SYNCHRONIZE_MAX_OBJECTS} pods and containers`);
      }
      const part = NRI_CODECS.synchronize.decode(payload);
      // Environment variables do not count towards the size limit, because the agent keeps only a bounded part of them.
      // If they counted, one tenant with large variables could keep the agent from connecting.
      const containers = part.containers.map((container) => ({ ...container, env: [] }));
      bytes += NRI_CODECS.synchronize.encode({ ...part, containers }).length;
      if (bytes > SYNCHRONIZE_MAX_BYTES) {
        throw new Error(`Synchronize contains more than ${SYNCHRONIZE_MAX_BYTES} bytes`);
      }
      for (const pod of part.pods) state.pods.push(podFromMessage(pod));
      for (const container of part.containers) state.containers.push(containerFromMessage(container));
      if (part.more) return undefined;
    } catch (error) {
      reset();
      throw error;
    }
    const complete = state;
    reset();
    return complete;
  };
}

function countFields(message: Uint8Array): number {
  const reader = protobuf.Reader.create(message);
  let fields = 0;
  while (reader.pos < reader.len) {
    reader.skipType(reader.uint32() & 7);
    fields += 1;
  }
  return fields;
}
