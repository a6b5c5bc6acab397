// Decides which request for a policy the agent sends next.
//
// An urgent request is one for which a container waits. It starts at once. The other requests run in the background: a
// few at a time, one for each namespace, and the namespaces take turns. A request that has become slow gives up its
// place, and counts only against the limits that keep connections free.

/** Each concurrent request needs a connection, whose handshake costs the API server more than the request. */
const MAX_PROMPT = 4;
const SLOW_MS = 500;
/** Open background requests of the node, above which only a namespace without one may start another. */
const MAX_SHARED = 10;
/** Open background requests of the node. The client has 32 connections. */
const MAX_BACKGROUND = 20;
/** A container has at most five policies. */
const MAX_URGENT_OF_NAMESPACE = 6;

export type Urgency = 'urgent' | 'background';

/** Call it when the request has ended. */
type EndTurn = () => void;
type Waiting = Map<string, (endTurn: EndTurn) => void>;

interface Lane {
  readonly waiting: Readonly<Record<Urgency, Waiting>>;
  readonly open: Record<Urgency, number>;
}

export class RequestTurns {
  /** By namespace. The first one is next. */
  readonly #lanes = new Map<string, Lane>();
  /** The lanes with a background request that is not slow yet. */
  readonly #prompt = new Set<Lane>();
  #openInBackground = 0;

  /** Resolves when the request may be sent. A key must not wait twice. */
  take(namespace: string, key: string, urgency: Urgency): Promise<EndTurn> {
    const lane = this.#lanes.get(namespace) ?? createLane();
    this.#lanes.set(namespace, lane);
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
        // The namespace goes to the end of the line.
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
