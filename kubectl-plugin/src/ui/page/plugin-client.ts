import { useEffect, useState } from 'preact/hooks';
import {
  type Action,
  type Frame,
  type Outcome,
  type Permission,
  type Route,
  toQuery,
} from '../server/protocol.ts';

const TOKEN = 'token';
const RETRY_MS = 1_000;
const VIEW_TIMEOUT_MS = 20_000;
const PERMISSION_LIFETIME_MS = 30_000;

/** Moves the token from the address bar to the storage of this origin, where other tabs find it. */
export function takeToken(): void {
  const token = new URLSearchParams(location.hash.slice(1)).get(TOKEN);
  if (token === null) return;
  localStorage.setItem(TOKEN, token);
  history.replaceState(null, '', '/');
}

async function request<Result>(path: string, init: RequestInit): Promise<Result> {
  const headers = { authorization: `Bearer ${localStorage.getItem(TOKEN) ?? ''}` };
  const response = await fetch(`/api/${path}`, { ...init, headers }).catch((cause: unknown) => {
    throw new Error('The plugin does not respond. Start it again with: kubectl runtime-enforcer ui', {
      cause,
    });
  });
  if (response.status === 401)
    throw new Error('This page has no valid token. Open the address from the terminal.');
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Result;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Previews an action, or applies the changes of its preview. Never rejects. */
export async function sendAction(
  step: 'preview' | 'apply',
  action: Action,
  changes?: Outcome['changes'],
): Promise<Outcome> {
  try {
    return await request(step, { method: 'POST', body: JSON.stringify({ action, changes }) });
  } catch (error) {
    return { commands: [], output: [], notes: [], diff: [], changes: [], error: [messageOf(error)] };
  }
}

export interface LiveFrame {
  readonly frame?: Frame;
  /** The route that the frame belongs to. */
  readonly shown?: Route;
  /** Why the plugin returns no frames. */
  readonly error?: string;
}

/** Follows a route. The previous frame stays until the next one arrives. */
export function useFrame(route: Route): LiveFrame {
  const [live, setLive] = useState<LiveFrame>({});
  const query = toQuery(route);
  useEffect(() => {
    const left = new AbortController();
    async function follow(): Promise<void> {
      for (let after = 0; ;) {
        try {
          const signal = AbortSignal.any([left.signal, AbortSignal.timeout(VIEW_TIMEOUT_MS)]);
          const frame = await request<Frame>(`view?${query}&after=${after}`, { signal });
          after = frame.revision;
          setLive({ frame, shown: route });
        } catch (error) {
          if (left.signal.aborted) return;
          after = 0;
          setLive((previous) => ({ ...previous, error: messageOf(error) }));
          await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
        }
      }
    }
    void follow();
    return () => left.abort();
  }, [query]);
  return live;
}

const permissions = new Map<string, Promise<Permission>>();

/** Why the user may not take an action. If the review fails, the action is offered and its preview decides. */
export function useDenial(action: Action): string | undefined {
  const [permission, setPermission] = useState<Permission>({});
  const key = JSON.stringify(action, ['kind', 'namespace', 'name', 'workload', 'policies']);
  useEffect(() => {
    if (!permissions.has(key)) {
      const review = request<Permission>('permission', { method: 'POST', body: JSON.stringify({ action }) });
      permissions.set(
        key,
        review.catch(() => ({})),
      );
      setTimeout(() => permissions.delete(key), PERMISSION_LIFETIME_MS);
    }
    void permissions.get(key)?.then(setPermission);
  }, [key]);
  return permission.denial;
}
