// Reads the environment variables of a container from an NRI message, without creating an object for each variable. The
// kubelet gives a container at least seven variables for each Service with a cluster IP in its namespace, so one
// Synchronize can hold a million variables. Creating a buffer for each of them would take most of the time that the
// runtime allows for the reply.

import { CredentialCandidates, isSearchPath } from './credential-candidates.ts';
import protobuf from 'protobufjs/minimal.js';

/** The protobuf tag that precedes each variable: field 8 of `Container`, with the wire type "length-delimited". */
const ENV_TAG = 0x42;
const PATH_PREFIX = 'PATH=';
const MAX_PATH_VARIABLE_BYTES = 4_096;

/**
 * A protobuf reader that returns all consecutive environment variables of a container as one buffer, instead of one
 * buffer for each. {@link readEnvironment} later splits that buffer. The reader treats every field of the type `bytes`
 * in this way. So use it only for messages in which `Container.env` is the only field of that type.
 */
export class EnvironmentReader extends protobuf.BufferReader {
  /** Returns the raw bytes of all consecutive variables: length, variable, tag, length, variable, and so on. */
  override bytes(): Buffer {
    const start = this.pos;
    this.skip(this.uint32());
    // The decoder sets `len` to the end of the current `Container` message, so this loop cannot run into the next one.
    while (this.pos < this.len && this.buf[this.pos] === ENV_TAG) {
      this.pos++;
      this.skip(this.uint32());
    }
    return toBuffer(this.buf.subarray(start, this.pos));
  }
}

/**
 * The parts of a container's environment variables that the agent keeps. They are copied out of the runtime's message,
 * so that the message can be garbage-collected.
 */
interface KeptEnvironment {
  readonly searchPath: string | undefined;
  readonly credentials: ReturnType<CredentialCandidates['toCredentials']>;
}

/**
 * Extracts `PATH` and the possible credentials from a container's environment.
 * @param runs the field `Container.env`, as an {@link EnvironmentReader} has decoded it
 */
export function readEnvironment(runs: readonly Uint8Array[]): KeptEnvironment {
  const candidates = new CredentialCandidates();
  let path: { readonly run: Uint8Array; readonly start: number; readonly end: number } | undefined;
  for (const run of runs) {
    const reader = protobuf.Reader.create(run);
    while (reader.pos < reader.len) {
      const length = reader.uint32();
      const start = reader.pos;
      const end = start + length;
      if (isSearchPath(run, start, end))
        path = length <= MAX_PATH_VARIABLE_BYTES ? { run, start, end } : undefined;
      candidates.add(run, start, end);
      // The extra byte is the protobuf tag of the next variable.
      reader.pos = end + 1;
    }
  }
  return {
    searchPath: path && toBuffer(path.run).toString('utf8', path.start + PATH_PREFIX.length, path.end),
    credentials: candidates.toCredentials(),
  };
}

export function toBuffer({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}
