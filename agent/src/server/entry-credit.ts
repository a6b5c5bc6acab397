// Implements flow control for the violations and observations that the agent streams to the controller. The controller
// gives the agent "credit": the number of reports that it may send. Without credit, entries wait in the log, where
// repeats of a violation are merged. The first new violations of a quiet workload are "urgent" and need no credit, so
// that they do not wait behind another workload's burst of violations.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { CumulativeLog } from '../violations/log/cumulative-log.ts';

/** How many new violations of one workload are sent at once, even if the controller has asked the agent to wait. */
const MAX_URGENT = 3;
/** After this long without a new violation, a workload may again send `MAX_URGENT` violations without waiting. */
const QUIET_MS = 30_000;
/** The maximum number of workloads that are remembered. A forgotten workload counts as having no recent violations. */
const MAX_WORKLOADS = 10_000;

interface Workload {
  /**
   * The workload's violations that are sent even if the controller has asked the agent to wait. They are identified by
   * their key in the log. A sequence number would not do, because it changes if the violation repeats before it is
   * sent.
   */
  readonly urgent: Set<string>;
  /** The `performance.now()` time of the workload's latest new violation. */
  lastNewMs: number;
}

type ViolationLog = Pick<CumulativeLog<ReportedViolation>, 'unreadSince'>;

export class EntryCredit {
  readonly #log: ViolationLog;
  readonly #workloads = new Map<string, Workload>();
  #reports: number;
  /**
   * The sequence number up to which the log has been searched for violations that must be sent without waiting.
   * `#urgentSequence` is the sequence number of the last such violation.
   */
  #searchedSequence = 0;
  #urgentSequence = 0;

  /** Starts with permission to send `reports` reports that contain violations or observations. */
  constructor(log: ViolationLog, reports: number) {
    this.#log = log;
    this.#reports = reports;
  }

  /**
   * Sets the number of reports that may still be sent. The number replaces the remaining one, and is not added to it.
   */
  grant(reports: number): void {
    this.#reports = reports;
  }

  /** Uses up the permission for one report. Call this for each report that contains violations or observations. */
  spend(): void {
    this.#reports = Math.max(0, this.#reports - 1);
  }

  /**
   * Returns what the next report may include. If the controller allows no more reports, the result is `none`, unless
   * one of the first new violations of a workload is waiting. That is sent anyway, together with all earlier
   * violations, because the log is read in order.
   * @param sentSequence the sequence number of the last violation that was sent
   */
  allows(sentSequence: number): 'all' | 'violations' | 'none' {
    this.#findUrgent();
    if (this.#reports > 0) return 'all';
    return this.#urgentSequence > sentSequence ? 'violations' : 'none';
  }

  #findUrgent(): void {
    const nowMs = performance.now();
    deleteExpired(this.#workloads, ({ lastNewMs }) => nowMs - lastNewMs >= QUIET_MS);
    for (const { key, sequence, value, previous } of this.#log.unreadSince(this.#searchedSequence)) {
      this.#searchedSequence = sequence;
      if (previous !== undefined) continue;
      const { namespace, workloadKind = 'Pod', workloadName = value.podName } = value;
      const name = `${namespace}/${workloadKind}/${workloadName}`;
      const workload = this.#workloads.get(name) ?? { urgent: new Set(), lastNewMs: nowMs };
      workload.lastNewMs = nowMs;
      setNewest(this.#workloads, name, workload, MAX_WORKLOADS);
      if (workload.urgent.size < MAX_URGENT) workload.urgent.add(key);
      if (workload.urgent.has(key)) this.#urgentSequence = sequence;
    }
  }
}
