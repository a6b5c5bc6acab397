// Reads the service account's token from its file, and again when the kubelet may have renewed it.

import { readFile } from 'node:fs/promises';
import type { RequestOptions } from 'node:https';
import type { KubeConfig, User } from '@kubernetes/client-node';

type Authenticator = Parameters<KubeConfig['addAuthenticator']>[0];

/** The time for which a token is cached, as in client-go. The kubelet renews a token long before it expires. */
const TRUSTED_MS = 60_000;
const PROVIDER = 'token-file';

/** An authenticator that reads a bearer token from a file, which the kubelet renews. */
export interface TokenFile extends Authenticator {
  /** Drops the cached token, so that the next request reads the file again. Call it when the server rejects a token. */
  expire(): void;
}

/** Returns a KubeConfig user that authenticates with the token in the given file. */
export function createTokenFileUser(name: string, path: string): User {
  return { name, authProvider: { name: PROVIDER, config: { path } } };
}

/** Returns the path of the token file in a KubeConfig user's `authProvider`, or undefined if that names no file. */
export function tokenPathOf(user: User): string | undefined {
  const provider = user.authProvider as
    | { readonly config?: { readonly path?: unknown; readonly tokenFile?: unknown } }
    | undefined;
  const path = provider?.config?.path ?? provider?.config?.tokenFile;
  return typeof path === 'string' ? path : undefined;
}

/**
 * Creates an authenticator that reads the user's token file, and caches the token for a minute.
 *
 * @param nowMs a monotonic clock
 */
export function createTokenFile(nowMs: () => number = () => performance.now()): TokenFile {
  let known: { readonly path: string; readonly token: string; readonly readAtMs: number } | undefined;

  async function token(path: string): Promise<string> {
    if (known?.path === path && nowMs() - known.readAtMs < TRUSTED_MS) return known.token;
    const readAtMs = nowMs();
    const text = await readFile(path, 'utf8');
    known = { path, token: text.trim(), readAtMs };
    return known.token;
  }

  return {
    isAuthProvider: (user) => (user.authProvider as { name?: string } | undefined)?.name === PROVIDER,
    async applyAuthentication(user: User, options: RequestOptions) {
      const path = tokenPathOf(user);
      if (path === undefined) return;
      const authorization = `Bearer ${await token(path)}`;
      options.headers = { ...(options.headers as Record<string, string> | undefined), authorization };
    },
    expire: () => (known = undefined),
  };
}
