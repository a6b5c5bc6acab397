import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';

/** Below the ephemeral range, so that no outgoing connection takes a port before its server binds it. */
const [FIRST, LAST] = [12_000, 32_000];
const ATTEMPTS = 100;

/**
 * Returns free ports of 127.0.0.1. An abstract socket reserves each one until this process ends, so that no other
 * test gets it before its server listens, or while that restarts.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  for (let attempt = 0; ports.length < count; attempt++) {
    const port = randomInt(FIRST, LAST);
    try {
      await once(createServer().listen(`\0runtime-enforcer-test-port-${port}`).unref(), 'listening');
      const server = createServer().listen(port, '127.0.0.1');
      await once(server, 'listening');
      await once(server.close(), 'close');
      ports.push(port);
    } catch (error) {
      if (attempt >= ATTEMPTS) throw new Error('no free port was found', { cause: error });
    }
  }
  return ports;
}
