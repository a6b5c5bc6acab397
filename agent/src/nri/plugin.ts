// Keeps the agent registered with the container runtime as an NRI plugin. The plugin reconnects with a backoff, and can
// replace its connection by a new one without being disconnected in between.

import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { backOffMs, type BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import { toError } from '@runtime-enforcer/api/base/errors';
import type { NriCounters } from '../base/nri-counters.ts';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { NriHandlers } from './handlers.ts';
import { NriSession } from './session.ts';
import { connectNriSocket } from './socket.ts';

/** The delay after a connection to the runtime has ended. It is 50 to 100 ms at first, and at most 5 seconds. */
const BACK_OFF: BackOffSettings = { baseMs: 50, maxMs: 2_500, jitter: 1 };

/**
 * The delay between two attempts while nothing listens on the socket, which is at most 500 ms. The limit is short
 * because such attempts are cheap, and containers can start unchecked until an attempt succeeds.
 */
const UNREACHABLE_BACK_OFF: BackOffSettings = { ...BACK_OFF, maxMs: 250 };

/**
 * The delay between attempts to reconnect to the runtime is reset to its minimum when a connection has lasted this long
 * after a successful Synchronize call. A connection on which Synchronize never succeeded does not reset the delay. The
 * runtime starts no container during Synchronize, so frequent attempts would hold up pods.
 */
const BACKOFF_RESET_MS = 10_000;

/**
 * When the agent replaces its connection to the runtime, the old connection stays open for this long. The runtime still
 * sends events on the old connection until it has activated the new one.
 */
const OVERLAP_MS = 1_000;

/** How long `stop` waits for pending replies. */
const DRAIN_TIMEOUT_MS = 500;

const FIRST_CONNECT_TIMEOUT_MS = 10_000;

export interface NriPlugin {
  /**
   * Connects to the runtime, and resolves after the first Synchronize. Rejects with an {@link NriSocketError} if the
   * socket cannot be reached within `firstConnectTimeoutMs`. Once the socket has been reached, the plugin logs failures
   * and reconnects indefinitely. Call it once.
   */
  start(): Promise<void>;
  /**
   * Gets the runtime's list of containers again. To do so, it opens a second connection, which then replaces the first.
   * It does nothing while the plugin is disconnected. If the second connection fails, the promise rejects, and the
   * first connection stays in use.
   */
  resynchronize(): Promise<void>;
  /** Sends the pending replies and disconnects. If a call of `start` is still waiting, that call rejects. */
  stop(): Promise<void>;
  /** Whether the plugin is connected, and has processed the list of containers from Synchronize. */
  readonly connected: boolean;
}

export interface NriPluginOptions {
  socketPath: string;
  pluginName: string;
  pluginIndex: string;
  handlers: NriHandlers;
  /**
   * Whether the runtime should start a container if the agent's reply is late or lost. Only a runtime that supports
   * failure policies for plugins honours this.
   */
  failOpen: boolean;
  log: Logger;
  counters: NriCounters;
  firstConnectTimeoutMs?: number;
}

/** Creates a plugin that is not connected yet. Throws if the plugin's name or index is invalid. */
export function createNriPlugin(options: NriPluginOptions): NriPlugin {
  const { socketPath, handlers, log, counters, firstConnectTimeoutMs = FIRST_CONNECT_TIMEOUT_MS } = options;
  checkIdentity(options.pluginName, options.pluginIndex);
  const stopping = new AbortController();
  const first = Promise.withResolvers<undefined>();
  /**
   * The open connections other than `session`. They exist during `resynchronize`: first the new connection until it is
   * synchronized, and then the old connection until it is closed.
   */
  const others = new Set<NriSession>();
  let session: NriSession | undefined;
  let running: Promise<void> | undefined;
  let connected = false;
  /** The number of consecutive attempts that found no listener, or whose connection ended early. */
  let failures = 0;
  let synchronizedAt = 0;
  const isStopped = (): boolean => stopping.signal.aborted;

  const startSession = (socket: Socket, onSynchronized: () => void): NriSession => {
    counters.increment('connects');
    const started = new NriSession({ ...options, socket, onSynchronized });
    void started.ended.then(() => counters.increment('disconnects'));
    return started;
  };

  const notify = (callback: () => void): void => {
    try {
      callback();
    } catch (error) {
      log.error({ err: error }, 'an NRI connection callback failed');
    }
  };

  const onSynchronized = (): void => {
    connected = true;
    synchronizedAt = performance.now();
    log.info({ socketPath }, 'connected to the container runtime');
    notify(() => handlers.connected?.());
    first.resolve(undefined);
  };

  /** Runs one connection to its end and returns why it ended. */
  const serve = async (socket: Socket): Promise<Error> => {
    session = startSession(socket, onSynchronized);
    if (isStopped()) session.close(stoppedError());
    let served: NriSession;
    let reason: Error;
    do {
      served = session;
      reason = await served.ended;
    } while (session !== served);
    if (connected) {
      connected = false;
      if (performance.now() - synchronizedAt >= BACKOFF_RESET_MS) failures = 0;
      notify(() => handlers.disconnected?.(reason));
    } else if (!isStopped()) {
      const explanation = served.explainMissingList();
      if (explanation !== undefined) log.warn({}, explanation);
      notify(() => handlers.unsynchronized?.());
    }
    return reason;
  };

  const run = async (): Promise<void> => {
    const startedAt = performance.now();
    let reachedOnce = false;
    let lastReason = '';
    let reachedLast = true;
    while (!isStopped()) {
      const socket = await connectNriSocket(socketPath).catch(toError);
      const reached = !(socket instanceof Error);
      reachedOnce ||= reached;
      const reason = reached ? await serve(socket) : socket;
      if (isStopped()) break;
      if (!reachedOnce && performance.now() - startedAt >= firstConnectTimeoutMs) {
        first.reject(reason);
        return;
      }
      const level = reached || reason.message !== lastReason ? 'warn' : 'debug';
      lastReason = reason.message;
      const backOff = reached ? BACK_OFF : UNREACHABLE_BACK_OFF;
      // A long outage must not lead to a long delay if the first connection after it ends early.
      failures = reached && !reachedLast ? 1 : failures + 1;
      reachedLast = reached;
      log[level](
        { err: reason, socketPath, backoffMs: backOffMs(backOff, failures, 1) },
        'not connected to the container runtime; will retry. While no agent is connected, new containers wait at the gate or start unchecked',
      );
      const waitMs = backOffMs(backOff, failures, Math.random());
      await delay(waitMs, undefined, { signal: stopping.signal }).catch(() => undefined);
    }
    first.reject(stoppedError());
  };

  return {
    async start() {
      if (running !== undefined) throw new Error('the NRI plugin is already started');
      running = run();
      await first.promise;
    },
    async resynchronize() {
      const previous = session;
      if (!connected || previous === undefined || isStopped()) return;
      const socket = await connectNriSocket(socketPath);
      const replaced = Promise.withResolvers<undefined>();
      const onSynchronized = (): void => {
        others.delete(next);
        if (session !== previous || !connected || isStopped()) {
          next.close(new Error('the previous NRI connection ended during resynchronization'));
          return;
        }
        session = next;
        others.add(previous);
        setTimeout(
          () => previous.close(new Error('another connection replaced this one')),
          OVERLAP_MS,
        ).unref();
        replaced.resolve(undefined);
      };
      const next = startSession(socket, onSynchronized);
      others.add(next);
      void previous.ended.then(() => others.delete(previous));
      void next.ended.then((reason) => {
        others.delete(next);
        replaced.reject(reason);
      });
      if (isStopped()) next.close(stoppedError());
      await replaced.promise;
    },
    async stop() {
      stopping.abort();
      if (connected && session !== undefined) {
        const late = new AbortController();
        const timeout = delay(DRAIN_TIMEOUT_MS, undefined, { signal: late.signal }).catch(() => undefined);
        await Promise.race([session.answered(), session.ended, timeout]);
        late.abort();
      }
      for (const each of others) each.close(stoppedError());
      session?.close(stoppedError());
      await running;
    },
    get connected() {
      return connected;
    },
  };
}

function stoppedError(): Error {
  return new Error('the NRI plugin has been stopped');
}

function checkIdentity(name: string, index: string): void {
  if (!/^[A-Za-z0-9_.+-]+$/.test(name)) {
    throw new Error(
      `NRI plugin name ${JSON.stringify(name)}: expected letters, digits, "_", ".", "+" and "-" only`,
    );
  }
  if (!/^[0-9]{2}$/.test(index)) {
    throw new Error(`NRI plugin index ${JSON.stringify(index)}: expected two digits, such as "00"`);
  }
}
