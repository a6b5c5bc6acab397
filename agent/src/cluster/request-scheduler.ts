// Decides the order in which the agent fetches policies from the API server. Direct calls of `PolicyFetcher.get` bypass
// this order and its limits.
//
// A request is urgent if a container waits for the policy, and is then sent at once, up to a limit for each namespace.
// All other requests run in the background, a few at a time. Namespaces take turns, with one background request each.
// If a request is slow, the next one starts without waiting for it, up to higher limits that keep some connections
// free.

/**
 * The largest number of background requests for policies that run at once. A request that has taken longer than
 * `SLOW_MS` no longer counts. Each open request occupies one connection to the API server.
 */
const MAX_PROMPT = 4;
const SLOW_MS = 500;
/**
 * When this many background requests for policies are open, a namespace that already has an open one must wait. That
 * leaves the remaining connections to the other namespaces.
 */
const MAX_SHARED = 10;
/** The largest number of open background requests. It leaves some of the client's 32 connections for other requests. */
const MAX_BACKGROUND = 20;
/**
 * The largest number of urgent requests that one namespace may have open. A request is urgent if a starting container
 * waits for the policy. For one container, the agent normally requests at most five policies: the one in the pod's
 * label, the namespace's default, its policy for all pods, the cluster policy and the trial.
 */
const MAX_URGENT_OF_NAMESPACE = 6;

export type Urgency = 'urgent' | 'background';

/** The function that the caller must call when its request has ended, so that the next request can start. */
type EndTurn = () => void;
type Waiting = Map<string, (endTurn: EndTurn) => void>;

interface Lane {
  readonly waiting: Readonly<Record<Urgency, Waiting>>;
  readonly open: Record<Urgency, number>;
}

export class RequestScheduler {
  /** The waiting and the open requests of each namespace. The first namespace in the map is served next. */
  readonly #lanes = new Map<string, Lane>();
  /** The namespaces with a background request that has been open for less than `SLOW_MS`. */
  readonly #prompt = new Set<Lane>();
  #openInBackground = 0;

  /** Resolves when the request for the policy `key` may be sent. Only one request for each key may be waiting. */
  take(namespace: string, key: string, urgency: Urgency): Promise<EndTurn> {
    const lane = this.#lanes.getOrInsertComputed(namespace, createLane);
    const turn = Promise.withResolvers<EndTurn>();
    lane.waiting[urgency].set(key, turn.resolve);
    this.#dispatch();
    return turn.promise;
  }

  /** Makes a request urgent if it waits in the background. */
  hurry(namespace: string, key: string): void {
    const waiting = this.#lanes.get(namespace)?.waiting;
    const grant = waiting?.background.get(key);
    if (waiting === undefined || grant === undefined) return;
    waiting.background.delete(key);
    waiting.urgent.set(key, grant);
    this.#dispatch();
  }

  #dispatch(): void {
    for (const [namespace, lane] of this.#lanes) {
      const { waiting, open } = lane;
      for (const [key, grant] of waiting.urgent) {
        if (open.urgent >= MAX_URGENT_OF_NAMESPACE) break;
        waiting.urgent.delete(key);
        grant(this.#startUrgent(lane));
      }
      const [next] = waiting.background;
      if (next !== undefined && this.#hasPlaceFor(lane)) {
        const [key, grant] = next;
        waiting.background.delete(key);
        grant(this.#startInBackground(namespace, lane));
      } else if (next === undefined && open.urgent + open.background === 0) {
        this.#lanes.delete(namespace);
      }
    }
  }

  #hasPlaceFor(lane: Lane): boolean {
    if (this.#prompt.size >= MAX_PROMPT || this.#prompt.has(lane)) return false;
    return this.#openInBackground < (lane.open.background === 0 ? MAX_BACKGROUND : MAX_SHARED);
  }

  #startUrgent(lane: Lane): EndTurn {
    lane.open.urgent++;
    return () => {
      lane.open.urgent--;
      this.#dispatch();
    };
  }

  #startInBackground(namespace: string, lane: Lane): EndTurn {
    lane.open.background++;
    this.#openInBackground++;
    this.#prompt.add(lane);
    let hasPlace = true;
    const leavePlace = (): void => {
      if (hasPlace) {
        hasPlace = false;
        this.#prompt.delete(lane);
        // Move the namespace to the end of the map, so that the other namespaces are served before its next request.
        this.#lanes.delete(namespace);
        this.#lanes.set(namespace, lane);
      }
      this.#dispatch();
    };
    const timer = setTimeout(leavePlace, SLOW_MS);
    return () => {
      clearTimeout(timer);
      lane.open.background--;
      this.#openInBackground--;
      leavePlace();
    };
  }
}

function createLane(): Lane {
  return { waiting: { urgent: new Map(), background: new Map() }, open: { urgent: 0, background: 0 } };
}
