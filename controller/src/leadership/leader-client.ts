import type { ApiClient } from '@runtime-enforcer/kube/api-client';

/** The error for a write that was not sent, because this process is no longer the leader. */
export class NotLeaderError extends Error {
  constructor(what: string) {
    super(`${what}: not sent because this process is not the leader`);
    this.name = 'NotLeaderError';
  }
}

/**
 * Creates a client that refuses to write unless this process is the leader. It checks immediately before it sends each
 * write, because a process that was suspended can resume before its timers notice that the lease has expired.
 */
export function createLeaderClient(client: ApiClient, isLeader: () => boolean): ApiClient {
  return {
    async request(request) {
      const { method = 'GET', path } = request;
      if (method === 'GET') return await client.request(request);
      const beforeSend = (): void => {
        if (!isLeader()) throw new NotLeaderError(`${method} ${path}`);
      };
      return await client.request({ ...request, beforeSend });
    },
    stream: async (request) => await client.stream(request),
  };
}
