// Remembers deleted pods for as long as an agent may still report what they did.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';

/** An agent that the controller reads reports the last execs of a pod within this time. */
export const LATE_REPORT_MS = 600_000;
const MAX_NAMES = 20_000;
/** The pods of a StatefulSet reuse their names, and each can run on another node. */
const MAX_PER_NAME = 4;

interface DeletedPod<Pod> {
  readonly pod: Pod;
  /** Since when its last reports are due, on the monotonic clock. */
  dueSinceMs: number;
}

/** What the controller has not validated yet. */
export interface OutstandingReports {
  /** When the oldest pending entry was read, on the monotonic clock; infinity if there is none. */
  readonly oldestPendingMs: number;
  /** Whether the node has an agent that the controller cannot read at present. */
  readonly isUnread: (nodeName: string) => boolean;
}

/** Pods are named `namespace/name`. */
export class DeletedPods<Pod extends { readonly nodeName: string }> {
  /** The latest pod comes first. */
  readonly #byKey = new Map<string, readonly DeletedPod<Pod>[]>();

  add(key: string, pod: Pod): void {
    const all = [{ pod, dueSinceMs: performance.now() }, ...(this.#byKey.get(key) ?? [])];
    setNewest(this.#byKey, key, all.slice(0, MAX_PER_NAME), MAX_NAMES);
  }

  /** The latest pod comes first. */
  named(key: string): Pod[] {
    return (this.#byKey.get(key) ?? []).map(({ pod }) => pod);
  }

  *values(): Generator<Pod> {
    for (const all of this.#byKey.values()) for (const { pod } of all) yield pod;
  }

  /** Forgets the pods of which no report can come any more. */
  expire({ oldestPendingMs, isUnread }: OutstandingReports): void {
    const nowMs = performance.now();
    const limitMs = Math.min(nowMs, oldestPendingMs) - LATE_REPORT_MS;
    for (const [key, all] of this.#byKey) {
      for (const each of all) if (isUnread(each.pod.nodeName)) each.dueSinceMs = nowMs;
      const kept = all.filter(({ dueSinceMs }) => dueSinceMs > limitMs);
      if (kept.length === 0) this.#byKey.delete(key);
      else this.#byKey.set(key, kept);
    }
  }
}
