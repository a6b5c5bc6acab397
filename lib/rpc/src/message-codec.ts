// Encodes and decodes protocol buffers with the generated code, and finds fields without decoding them.

import protobuf from 'protobufjs/minimal.js';
import type { MethodDefinition } from '@grpc/grpc-js';
import { MESSAGE_TYPES } from './gen/codecs.ts';
import type { WireTimestamp } from './gen/messages.ts';

/** Encodes and decodes the messages of one type. */
export interface MessageCodec<T> {
  encode(value: T): Buffer;
  /** Decodes one message. Throws an error that names the message type if `bytes` are not such a message. */
  decode(bytes: Uint8Array): T;
}

const TO_OBJECT = { defaults: true, arrays: true, objects: true, longs: BigInt } as const;

/** After a larger message than this, the protobuf writer is not reused, so that its large buffer is freed. */
const MAX_SPARE_BYTES = 64 * 1024;

let spareWriter: protobuf.Writer | undefined;

export interface CodecOptions {
  /**
   * Set this if the values to encode already have protobuf's types and contain no bigint. The codec then skips their
   * conversion.
   */
  readonly isExact?: boolean;
}

/**
 * Creates the codec for a protobuf message type. It encodes a 64-bit integer from a number or a bigint, and decodes it
 * as a bigint. Enums are numbers. After decoding, an absent field has its default value, and an absent submessage is
 * null. A field that is declared `optional` stays absent.
 *
 * @param name the full name of the message type, such as `grpc.health.v1.HealthCheckRequest`
 */
export function createMessageCodec<T extends object>(
  name: keyof typeof MESSAGE_TYPES,
  { isExact = false }: CodecOptions = {},
): MessageCodec<T> {
  const type = MESSAGE_TYPES[name];
  return {
    encode(value) {
      const exact = isExact ? value : type.fromObject(value);
      const bytes = written((writer) => type.encode(exact, writer));
      return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    },
    decode(bytes) {
      try {
        return type.toObject(type.decode(bytes), TO_OBJECT) as T;
      } catch (cause) {
        throw new Error(`${bytes.length} bytes are not a valid ${name} message`, { cause });
      }
    },
  };
}

/**
 * Calls `write` with a protobuf writer, and returns the bytes written. The writer is usually reused for the next
 * message, because a new writer would have to copy its buffer each time the buffer grows.
 */
function written(write: (writer: protobuf.Writer) => void): Uint8Array {
  const writer = spareWriter ?? protobuf.Writer.create();
  // Clear `spareWriter` while the writer is in use. If `write` throws, the writer holds half a message, and must not be
  // reused for the next message.
  spareWriter = undefined;
  write(writer);
  const bytes = writer.finish();
  if (bytes.length <= MAX_SPARE_BYTES) spareWriter = writer.reset();
  return bytes;
}

/** Creates a codec that converts values with `toPlain` before encoding, and with `fromPlain` after decoding. */
export function createMappedCodec<Plain extends object, T>(
  name: keyof typeof MESSAGE_TYPES,
  toPlain: (value: T) => Plain,
  fromPlain: (plain: Plain) => T,
  options: CodecOptions = {},
): MessageCodec<T> {
  const plain = createMessageCodec<Plain>(name, options);
  return {
    encode: (value) => plain.encode(toPlain(value)),
    decode: (bytes) => fromPlain(plain.decode(bytes)),
  };
}

/** Returns the grpc-js definition of a method that takes one request, and returns one response or a stream. */
export function createMethod<Request, Response>(
  service: string,
  name: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
  { responseStream = false } = {},
): MethodDefinition<Request, Response> {
  return {
    path: `/${service}/${name}`,
    requestStream: false,
    responseStream,
    requestSerialize: (value) => request.encode(value),
    requestDeserialize: (bytes) => request.decode(bytes),
    responseSerialize: (value) => response.encode(value),
    responseDeserialize: (bytes) => response.decode(bytes),
  };
}

const LENGTH_DELIMITED = 2;

/**
 * Receives the number of a protobuf field and three byte offsets: where its tag starts (`start`), where its value
 * starts (`content`), and where the field ends (`end`).
 */
type TakeField = (number: number, start: number, content: number, end: number) => void;

/**
 * Calls `take` for each field of an encoded protobuf message, in order, without decoding the field's value.
 *
 * @throws Error if the bytes are not a message
 */
export function eachField(bytes: Uint8Array, take: TakeField): void {
  const reader = protobuf.Reader.create(bytes);
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const tag = reader.uint32();
    let content = reader.pos;
    if ((tag & 7) === LENGTH_DELIMITED) {
      const length = reader.uint32();
      content = reader.pos;
      reader.skip(length);
    } else reader.skipType(tag & 7);
    take(tag >>> 3, start, content, reader.pos);
  }
}

/**
 * Returns the byte offset of the first field with the given number, or the message's length if there is no such field.
 *
 * @throws Error if the bytes are not a message
 */
export function startOfField(bytes: Uint8Array, wanted: number): number {
  const reader = protobuf.Reader.create(bytes);
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const tag = reader.uint32();
    if (tag >>> 3 === wanted) return start;
    reader.skipType(tag & 7);
  }
  return bytes.length;
}

/** A 64-bit protobuf integer. It can be encoded from a number or a bigint, and is always decoded as a bigint. */
export type WireLong = number | bigint;

/** Converts an RFC 3339 time to a protobuf Timestamp with millisecond precision. Returns null for an invalid time. */
export function timestampToWire(text: string): WireTimestamp | null {
  const ms = Date.parse(text);
  if (Number.isNaN(ms)) return null;
  const seconds = Math.floor(ms / 1000);
  return { seconds, nanos: (ms - seconds * 1000) * 1_000_000 };
}

/**
 * Converts a protobuf Timestamp to an RFC 3339 time with millisecond precision. Returns an empty string if the
 * timestamp is missing or out of range.
 */
export function timestampFromWire(time: WireTimestamp | null): string {
  if (time === null) return '';
  const date = new Date(Number(time.seconds) * 1000 + Math.floor(time.nanos / 1_000_000));
  return Number.isNaN(date.getTime()) ? '' : date.toISOString();
}

/** Returns the name of an enum value, or `unknown` for a value that only a newer version of the sender knows. */
export function nameOfNumber<const N extends readonly string[]>(
  names: N,
  number: number,
): N[number] | 'unknown' {
  return names[number] ?? 'unknown';
}

/** Makes a string valid UTF-8, as protobuf requires, by replacing each unpaired surrogate with U+FFFD. */
export function wireText(text: string): string {
  return text.isWellFormed() ? text : text.toWellFormed();
}
