import { createConnection, type Socket } from 'node:net';

/** The longest path that a Unix socket can have: the size of `sun_path` without the terminating zero. */
const SOCKET_PATH_MAX_BYTES = 107;
/**
 * The size of the read buffer. It is larger than the kernel's default socket buffer, so that one read can take
 * everything that is waiting.
 */
const READ_BYTES = 256 * 1_024;

export class NriSocketError extends Error {
  override readonly name = 'NriSocketError';
}

/**
 * Connects to the runtime's NRI socket, or rejects with an {@link NriSocketError}. All `data` events of the socket
 * share one buffer, so a listener must copy the bytes that it wants to keep.
 */
export async function connectNriSocket(socketPath: string): Promise<Socket> {
  const length = Buffer.byteLength(socketPath);
  if (length === 0 || length > SOCKET_PATH_MAX_BYTES) {
    throw new NriSocketError(
      `NRI socket path ${JSON.stringify(socketPath)} has ${length} bytes, expected 1 to ${SOCKET_PATH_MAX_BYTES}`,
    );
  }
  const { promise, resolve, reject } = Promise.withResolvers<Socket>();
  // Read into one buffer. By default, Node allocates a new buffer for every 64 KiB, which slows a large Synchronize.
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  const socket: Socket = createConnection({
    path: socketPath,
    onread: {
      buffer,
      callback(count) {
        socket.emit('data', buffer.subarray(0, count));
        return true;
      },
    },
  });
  const failed = (error: NodeJS.ErrnoException): void => reject(unreachable(socketPath, error));
  socket.once('error', failed);
  socket.once('connect', () => {
    socket.off('error', failed);
    resolve(socket);
  });
  return promise;
}

function unreachable(socketPath: string, error: NodeJS.ErrnoException): NriSocketError {
  const code = error.code ?? error.message;
  return new NriSocketError(
    `cannot reach the container runtime at NRI socket ${socketPath} (${code}): ${remedy(code)}`,
    {
      cause: error,
    },
  );
}

function remedy(code: string): string {
  switch (code) {
    case 'EACCES':
    case 'EPERM':
      return 'run the agent as root';
    case 'ENOTSOCK':
      return 'this is not a socket; give the path of the NRI socket';
    default:
      return (
        'check that the runtime is running and has NRI enabled (containerd 2.0 and later: on unless disabled; ' +
        'containerd 1.7: disable = false in [plugins."io.containerd.nri.v1.nri"]; CRI-O: enable_nri = true in ' +
        '[crio.nri]), and that the path is correct'
      );
  }
}
