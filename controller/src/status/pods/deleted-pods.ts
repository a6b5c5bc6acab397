// Remembers deleted pods for as long as an agent may still report what they did, so that such reports can be validated.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';

/** The time after a pod's deletion within which a connected agent is expected to have reported the pod's last execs. */
export const LATE_REPORT_MS = 600_000;
const MAX_NAMES = 20_000;
/**
 * The number of deleted pods that are kept for one name. A StatefulSet reuses names, each time maybe on another node.
 */
const MAX_PER_NAME = 4;

interface DeletedPod<Pod> {
  readonly pod: Pod;
  /**
   * The `performance.now()` time from which the deleted pod is remembered for `LATE_REPORT_MS`. At first it is the time
   * of the deletion. While the controller cannot read from the node's agent, the time keeps moving forward, because the
   * agent may still have reports about the pod.
   */
  dueSinceMs: number;
}

/**
 * Says which reports of agents are still unread or unvalidated. A deleted pod must be remembered while such a report
 * could be about it.
 */
export interface OutstandingReports {
  /** The `performance.now()` time at which the oldest pending report was read, or `Infinity` if there is none. */
  readonly oldestPendingMs: number;
  /** Returns whether the node has an agent whose reports the controller cannot read at present. */
  readonly isUnread: (nodeName: string) => boolean;
}

/** The recently deleted pods. Each `key` is the `namespace/name` of a pod. */
export class DeletedPods<Pod extends { readonly nodeName: string }> {
  /** The deleted pods with each `namespace/name`, the most recently deleted first. */
  readonly #byKey = new Map<string, readonly DeletedPod<Pod>[]>();

  add(key: string, pod: Pod): void {
    const all = [{ pod, dueSinceMs: performance.now() }, ...(this.#byKey.get(key) ?? [])];
    setNewest(this.#byKey, key, all.slice(0, MAX_PER_NAME), MAX_NAMES);
  }

  /** Returns the deleted pods with this `namespace/name`, the most recently deleted first. */
  named(key: string): Pod[] {
    return (this.#byKey.get(key) ?? []).map(({ pod }) => pod);
  }

  *values(): Generator<Pod> {
    for (const all of this.#byKey.values()) for (const { pod } of all) yield pod;
  }

  /**
   * Forgets the deleted pods about which no more reports are expected. This method keeps a pod until its node's agent
   * has had `LATE_REPORT_MS` to report the pod's last execs, and the controller has validated all reports from that
   * time.
   */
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
