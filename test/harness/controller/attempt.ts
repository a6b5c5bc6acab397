import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';

/** `done`, or the code and message of the API server's error. */
export type Outcome = 'done' | { readonly code: number; readonly serverMessage: string };

/** Sends a request and returns its outcome. Errors other than API responses are thrown. */
export async function attempt(
  client: ApiClient,
  request: Parameters<ApiClient['request']>[0],
): Promise<Outcome> {
  try {
    await client.request(request);
    return 'done';
  } catch (error) {
    if (error instanceof ApiError) return { code: error.code, serverMessage: error.serverMessage };
    throw error;
  }
}

/** A denial by RBAC, as opposed to one by a webhook or a missing object. */
export function isForbiddenByRbac(outcome: Outcome): boolean {
  return (
    outcome !== 'done' && outcome.code === 403 && /is forbidden: User \S+ cannot /.test(outcome.serverMessage)
  );
}
