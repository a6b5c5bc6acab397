import type { Widths } from '../../../kubectl-plugin/src/base/screen.ts';
import { type PluginResult, runPlugin } from '../../../kubectl-plugin/src/testing/run-plugin.ts';
import { ApiConnection } from './api-connection.ts';
import type { ClusterParts } from './cluster-parts.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { observeServerTime } from '../../../kubectl-plugin/src/base/cluster-clock.ts';
import type { FakeClock } from './fake-clock.ts';
import { type LaterField, withLaterField } from './later-release.ts';
import { ReviewGuard } from './review-guard.ts';
import { PLUGIN_MANAGER } from '@runtime-enforcer/api/resources/api-names';

export interface RunOptions {
  /** The exit code that `run` demands. The default is 0. */
  readonly exitCode?: number;
  /** The plugin runs on a terminal, and gets this answer to each question. Without it, there is no terminal. */
  readonly answer?: string | (() => string);
  /** The streams that are wrapped for a terminal. */
  readonly widths?: Widths;
  /** The default is `alice`. */
  readonly user?: string;
  /** Presses Ctrl-C. */
  readonly interruption?: AbortSignal;
  /** How far the clock of the user's machine is ahead of the cluster's. */
  readonly skewMs?: number;
  /** The plugin sees this field, as if the cluster had a later release. */
  readonly laterField?: LaterField | undefined;
}

/** Runs the real plugin in a context of the namespace `shop`. Time passes while the command waits. */
export function runCommand(
  { api, clock, finish }: ClusterParts,
  words: readonly string[],
  { answer, user = 'alice', interruption, skewMs = 0, laterField, widths }: RunOptions,
): Promise<PluginResult> {
  function connect(guard: ReviewGuard, warn: (text: string) => void): ApiClient {
    const client = asRealClient(
      guard.watch(new ApiConnection(api.connect({ username: user, onWarning: warn }), clock)),
      clock,
    );
    return laterField === undefined ? client : withLaterField(client, laterField);
  }
  async function run(): Promise<PluginResult> {
    // A new process knows only the time of its machine.
    observeServerTime(Date.now(), 0);
    using guard = new ReviewGuard(api);
    try {
      return await runPlugin(words, {
        connect: (warn) => connect(guard, warn),
        answer,
        interruption,
        widths,
      });
    } finally {
      observeServerTime(Date.now(), 0);
    }
  }
  return finish(clock.asGuest(run, skewMs));
}

/** Names the field manager of each write, and passes on the time of each response in whole seconds. */
function asRealClient(client: ApiClient, clock: FakeClock): ApiClient {
  return {
    stream: (request) => client.stream(request),
    async request(request) {
      const isWrite = (request.method ?? 'GET') !== 'GET';
      const fieldManager = request.query?.['fieldManager'] ?? (isWrite ? PLUGIN_MANAGER : undefined);
      try {
        return await client.request({ ...request, query: { ...request.query, fieldManager } });
      } finally {
        observeServerTime(Math.floor(clock.asHost(Date.now) / 1_000) * 1_000, 0);
      }
    },
  };
}

/** Splits a line as a POSIX shell does, for quotes and backslashes. It expands nothing. */
export function splitWords(line: string): string[] {
  const words = line.match(/(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\])+/gs) ?? [];
  return words.map((word) =>
    word.replaceAll(
      /'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)/gs,
      (_all, single?: string, double?: string, escaped?: string) =>
        single ?? double?.replaceAll(/\\([$`"\\])/g, '$1') ?? escaped ?? '',
    ),
  );
}
