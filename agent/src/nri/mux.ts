// NRI's multiplexer, which carries several logical connections on one socket. Each frame names its connection.

/** The size of a frame's header, which holds the connection ID and the payload length as big-endian 32-bit numbers. */
const MUX_HEADER_BYTES = 8;

/** The largest payload of one frame, which is the largest ttrpc message together with its header. */
export const MUX_MAX_PAYLOAD_BYTES = 4_194_314;

/**
 * The largest size of the first frame of a message. The runtime reads that frame into a buffer of this size, and fails
 * if the frame is larger.
 */
const MUX_FIRST_FRAME_BYTES = 4_096;

/** The IDs of the two logical connections. The runtime calls the plugin on the first, and is called on the second. */
export const PLUGIN_CONNECTION_ID = 1;
export const RUNTIME_CONNECTION_ID = 2;

/** Thrown if the byte stream is corrupt, so that the start of the next frame cannot be found. */
export class NriProtocolError extends Error {
  override readonly name = 'NriProtocolError';
}

/**
 * Returns a function that takes the bytes of the socket, and passes each payload to `onPayload` with its connection ID.
 * A payload may be passed in several pieces, and each piece is valid only during the call. For an oversized frame the
 * function throws an {@link NriProtocolError}, and must not be used afterwards.
 */
export function createMuxDecoder(
  onPayload: (connectionId: number, payload: Uint8Array) => void,
): (bytes: Uint8Array) => void {
  const header = Buffer.alloc(MUX_HEADER_BYTES);
  let headerFilled = 0;
  let connectionId = 0;
  let remaining = 0;

  return (bytes) => {
    let offset = 0;
    while (offset < bytes.length) {
      if (remaining > 0) {
        const end = Math.min(bytes.length, offset + remaining);
        remaining -= end - offset;
        onPayload(connectionId, bytes.subarray(offset, end));
        offset = end;
        continue;
      }
      const end = Math.min(bytes.length, offset + MUX_HEADER_BYTES - headerFilled);
      header.set(bytes.subarray(offset, end), headerFilled);
      headerFilled += end - offset;
      offset = end;
      if (headerFilled < MUX_HEADER_BYTES) return;
      headerFilled = 0;
      connectionId = header.readUInt32BE(0);
      remaining = header.readUInt32BE(4);
      if (remaining > MUX_MAX_PAYLOAD_BYTES) {
        throw new NriProtocolError(
          `NRI frame for connection ${connectionId} announces ${remaining} bytes, expected at most ${MUX_MAX_PAYLOAD_BYTES}`,
        );
      }
    }
  };
}

/**
 * Splits one ttrpc message into the frames of NRI's multiplexer, and puts a header before each frame. The first frame
 * has a fixed size limit, and `laterFrameBytes` limits the size of the other frames.
 */
export function encodeMuxFrames(
  connectionId: number,
  message: Uint8Array,
  laterFrameBytes: number = MUX_FIRST_FRAME_BYTES,
): Uint8Array {
  const sizes: number[] = [];
  for (let left = message.length; left > 0;) {
    const size = Math.min(left, sizes.length === 0 ? MUX_FIRST_FRAME_BYTES : laterFrameBytes);
    sizes.push(size);
    left -= size;
  }
  const frames = Buffer.allocUnsafe(message.length + sizes.length * MUX_HEADER_BYTES);
  let from = 0;
  let to = 0;
  for (const size of sizes) {
    frames.writeUInt32BE(connectionId, to);
    frames.writeUInt32BE(size, to + 4);
    frames.set(message.subarray(from, from + size), to + MUX_HEADER_BYTES);
    from += size;
    to += MUX_HEADER_BYTES + size;
  }
  return frames;
}
