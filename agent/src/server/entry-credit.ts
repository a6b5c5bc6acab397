// Limits how fast the agent streams violations and learned execs to the controller. The controller gives the agent
// "credit": the number of reports that it may send. Without credit, the data waits on the node, where repeats of a
// violation are merged. If a workload has had no new violations for a while, its first few are "urgent" and need no
// credit. They therefore do not wait behind another workload's burst of violations.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { CumulativeLog } from '../violations/log/cumulative-log.ts';

/** How many new violations of one workload are sent at once, even if the controller has asked the agent to wait. */
const MAX_URGENT = 3;
/** After this long without a new violation, a workload may again send `MAX_URGENT` violations without waiting. */
const QUIET_MS = 30_000;
/**
 * The maximum number of workloads for which the agent remembers their recent violations. If a workload is forgotten,
 * its next violations are sent without waiting, as if they were its first.
 */
const MAX_WORKLOADS = 10_000;

interface Workload {
  /**
   * The workload's first few new violations, which are sent even if the controller has asked the agent to wait. The set
   * holds their keys in the violation log. It cannot hold their sequence numbers, because a violation gets a new number
   * each time that it repeats.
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
   * How far the agent has searched the violation log, as a sequence number. It searches for the first new violations of
   * each workload, which are sent even if the controller has asked the agent to wait. `#urgentSequence` is the sequence
   * number of the last such violation that it found.
   */
  #searchedSequence = 0;
  #urgentSequence = 0;

  /** `reports` is the number of reports with violations or learned execs that the agent may send at first. */
  constructor(log: ViolationLog, reports: number) {
    this.#log = log;
    this.#reports = reports;
  }

  /**
   * Sets how many more reports the controller allows the agent to send. The number replaces the previous allowance, and
   * is not added to it.
   */
  grant(reports: number): void {
    this.#reports = reports;
  }

  /**
   * Subtracts one from the number of reports that the controller allows. Call this for each report that contains
   * violations or learned execs.
   */
  spend(): void {
    this.#reports = Math.max(0, this.#reports - 1);
  }

  /**
   * Returns what the next report to the controller may include.
   * - `all`: violations and learned execs, because the controller allows another report.
   * - `violations`: the controller allows no more reports, but one of a workload's first new violations is waiting. It
   *   is sent anyway. Violations are sent in order, so the earlier ones are sent first, if necessary in several
   *   reports.
   * - `none`: neither violations nor learned execs.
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
