// Reads the environment of a container from an NRI message. The kubelet adds seven variables for each Service to every
// container, so one Synchronize can have a million variables. A buffer for each would take most of the runtime's deadline.

import { CredentialCandidates, isSearchPath } from '@runtime-enforcer/api/credentials/credential-candidates';
import protobuf from 'protobufjs/light.js';

/** Field 8 of Container, with a length. */
const ENV_TAG = 0x42;
const PATH_PREFIX = 'PATH=';
const MAX_PATH_VARIABLE_BYTES = 4_096;

/**
 * Decodes consecutive variables as one element of `Container.env`, for {@link readEnvironment}. It suits only messages
 * that have no other field of the type `bytes`.
 */
export class EnvironmentReader extends protobuf.BufferReader {
  /** Returns each variable after its length, with a tag between two variables. */
  override bytes(): Buffer {
    const start = this.pos;
    this.skip(this.uint32());
    // The decoder sets `len` to the end of the container.
    while (this.pos < this.len && this.buf[this.pos] === ENV_TAG) {
      this.pos++;
      this.skip(this.uint32());
    }
    return toBuffer(this.buf.subarray(start, this.pos));
  }
}

/** What the agent keeps of an environment. It shares no memory with the message. */
interface KeptEnvironment {
  readonly searchPath: string | undefined;
  readonly credentials: ReturnType<CredentialCandidates['toCredentials']>;
}

/** @param runs `Container.env`, as an {@link EnvironmentReader} has decoded it */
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
      // This also skips the tag of the next variable.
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
