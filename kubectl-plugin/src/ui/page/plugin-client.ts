// The browser page's client for the HTTP server of the plugin's `ui` command. Each request carries the token from the
// URL that the command printed. The page long-polls for the data of the current view, which is called a frame. It
// requests a preview of each action before it applies the action.
import { describeError } from '@runtime-enforcer/api/base/errors';
import { useEffect, useState } from 'preact/hooks';
import type { Action, Outcome, Permission, Progress, RunningAction } from '../server/actions.ts';
import type { Frame, WorkloadList } from '../server/views.ts';
import { type Route, toQuery } from '../server/route.ts';
import { observeServerTime } from '../../base/cluster-clock.ts';

const TOKEN = 'token';
const RETRY_MS = 1_000;
const PROGRESS_MS = 1_000;
const VIEW_TIMEOUT_MS = 20_000;
const PERMISSION_LIFETIME_MS = 30_000;

const NOT_RECEIVED = 'The connection was lost before the plugin received the action.';
const LOST_CONNECTION =
  'The connection to the plugin is lost. The action goes on as long as the command runs in your terminal.';

/** Thrown if a request gets no answer. Either the command has ended, or only the connection to it is interrupted. */
class NoAnswerError extends Error {}

/** The IDs of the actions that were applied from this page since it was loaded. */
const ownRuns = new Set<string>();

/** Moves the access token from the URL to `localStorage`, where other tabs of this page find it too. */
export function takeToken(): void {
  const token = new URLSearchParams(location.hash.slice(1)).get(TOKEN);
  if (token === null) return;
  localStorage.setItem(TOKEN, token);
  history.replaceState(null, '', '/');
}

let lastPrefix = 'kubectl runtime-enforcer';

/** Returns the beginning of a suggested command, with the options that the user gave to `ui`, such as `--context`. */
export function pluginPrefix(): string {
  return lastPrefix;
}

async function request<Result>(path: string, init: RequestInit): Promise<Result> {
  const headers = { authorization: `Bearer ${localStorage.getItem(TOKEN) ?? ''}` };
  const sentMs = performance.now();
  const response = await fetch(`/api/${path}`, { ...init, headers }).catch((cause: unknown) => {
    throw new NoAnswerError(
      `The plugin does not respond. This page keeps trying to reach it. If the command in your terminal has ended, start it again with "${pluginPrefix()} ui"`,
      { cause },
    );
  });
  observeServerTime(Date.parse(response.headers.get('date') ?? ''), performance.now() - sentMs);
  if (response.status === 401)
    throw new Error(
      'This page has no valid token. Open the full address that the ui command printed in your terminal.',
    );
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Result;
}

async function post<Result>(path: string, body: object): Promise<Result> {
  return await request(path, { method: 'POST', body: JSON.stringify(body) });
}

/**
 * Fetches all workloads that match the filters in the page's URL (`route`), not only those on the current page of the
 * table.
 */
export async function fetchWorkloads(route: Route): Promise<WorkloadList> {
  return await request(`workloads?${toQuery(route)}`, {});
}

/** Asks the plugin for the preview of an action. A failure is returned in `error`, not thrown. */
export async function previewAction(action: Action): Promise<Outcome> {
  return await post<Outcome>('preview', { action }).catch((error: unknown) => toFailure(error, []));
}

/**
 * Asks the plugin to apply the previewed changes, and waits for the outcome, also across a lost connection. A failure is
 * returned in `error`, not thrown.
 */
export async function applyAction(action: Action, id: string, changes: Outcome['changes']): Promise<Outcome> {
  ownRuns.add(id);
  try {
    return await post('apply', { action, id, changes });
  } catch (error) {
    const unreported = ['The plugin did not report what it has changed'];
    const outcome = await fetchOutcome(id).catch((cause: unknown) => toFailure(cause, unreported));
    return outcome ?? toFailure(error instanceof NoAnswerError ? NOT_RECEIVED : error, []);
  }
}

function toFailure(error: unknown, written: Outcome['written']): Outcome {
  const lines = [describeError(error)];
  return { output: [], notes: [], warnings: [], shortfall: [], diff: [], changes: [], written, error: lines };
}

/** Returns the running actions that were started in another tab, or before this page was reloaded. */
export function listOtherRuns(frame: Frame | undefined): readonly RunningAction[] {
  return frame?.running?.filter(({ id }) => !ownRuns.has(id)) ?? [];
}

/**
 * Waits for the end of the action `id`, and asks again whenever the connection is lost. Returns undefined if the plugin
 * has never received that action.
 */
export async function fetchOutcome(id: string): Promise<Outcome | undefined> {
  for (;;) {
    try {
      return (await post<{ outcome?: Outcome }>('outcome', { id })).outcome;
    } catch (error) {
      if (!(error instanceof NoAnswerError)) throw error;
      await waitForRetry();
    }
  }
}

async function waitForRetry(): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
}

/** Polls for the latest line of output of the running action `id`. While polls fail, the line says so. */
export function useProgress(id: string | undefined): string {
  const [line, setLine] = useState('');
  useEffect(() => {
    setLine('');
    if (id === undefined) return undefined;
    const poll = async () => setLine((await post<Progress>('progress', { id })).line);
    const timer = setInterval(() => void poll().catch(() => setLine(LOST_CONNECTION)), PROGRESS_MS);
    return () => clearInterval(timer);
  }, [id]);
  return line;
}

/** Asks the plugin to stop the running action `id`. The request that applies the action then returns an error. */
export function stopRun(id: string): void {
  void post('stop', { id }).catch(() => undefined);
}

export interface LiveFrame {
  readonly frame?: Frame;
  /**
   * The route for which `frame` was fetched. After a navigation, it lags behind the URL until the next frame arrives.
   */
  readonly shown?: Route;
  /** The error of the last request to the plugin, if that request failed. */
  readonly error?: string;
}

/**
 * Keeps polling the plugin for the data that the page shows for a URL (`route`), and retries after errors. When the
 * route changes, the previous data is returned until the new data arrives.
 */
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
          lastPrefix = frame.pluginPrefix;
          setLive({ frame, shown: route });
        } catch (error) {
          if (left.signal.aborted) return;
          after = 0;
          setLive((previous) => ({ ...previous, error: describeError(error) }));
          await waitForRetry();
        }
      }
    }
    void follow();
    return () => left.abort();
  }, [query]);
  return live;
}

/**
 * The fields of a requested change (an `Action`) that decide which permissions it needs. They form the key under which
 * `permissions` caches the plugin's answer.
 */
const REVIEWED_FIELDS = [
  'kind',
  'namespace',
  'name',
  'workload',
  'workloads',
  'mode',
  'policies',
  'isManaged',
];

const permissions = new Map<string, Promise<Permission>>();

/**
 * Returns a sentence that names the permission which the user lacks for an action, or undefined if the check finds none
 * missing. Also returns undefined until the plugin's first answer arrives, and if the check itself fails.
 */
export function useDenial(action: Action): string | undefined {
  const [permission, setPermission] = useState<Permission>({});
  const key = JSON.stringify(action, REVIEWED_FIELDS);
  useEffect(() => {
    if (!permissions.has(key)) {
      const review = post<Permission>('permission', { action }).catch(() => ({}));
      permissions.set(key, review);
      setTimeout(() => permissions.delete(key), PERMISSION_LIFETIME_MS);
    }
    void permissions.get(key)?.then(setPermission);
  }, [key]);
  return permission.denial;
}
