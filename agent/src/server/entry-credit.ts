// Decides whether a watch may send entries. The controller grants a number of reports, and entries beyond that stay in
// the log, where the repeats of a violation replace each other. The first new violations of a quiet workload need no
// credit, so that they do not wait behind a storm on their node.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { CumulativeLog } from '../violations/log/cumulative-log.ts';

/** New violations of one workload that are sent without credit. */
const MAX_URGENT = 3;
/** A workload is quiet again after this long without a new violation, and so never during a storm of new ones. */
const QUIET_MS = 30_000;
/** A forgotten workload is quiet. */
const MAX_WORKLOADS = 10_000;

interface Workload {
  /** The log's keys of its urgent violations. An entry that repeats before it is read gets a later sequence. */
  readonly urgent: Set<string>;
  /** The time of its latest new violation, on the monotonic clock. */
  lastNewMs: number;
}

type ViolationLog = Pick<CumulativeLog<ReportedViolation>, 'unreadSince'>;

export class EntryCredit {
  readonly #log: ViolationLog;
  readonly #workloads = new Map<string, Workload>();
  #reports: number;
  /** How far the log has been searched for urgent entries, and the last one that was found. */
  #searchedSequence = 0;
  #urgentSequence = 0;

  /** @param reports with entries that may be sent until the next grant */
  constructor(log: ViolationLog, reports: number) {
    this.#log = log;
    this.#reports = reports;
  }

  /** Replaces what is left. */
  grant(reports: number): void {
    this.#reports = reports;
  }

  /** Call it for each report with entries. */
  spend(): void {
    this.#reports = Math.max(0, this.#reports - 1);
  }

  /**
   * Which logs the next report may read. A log is read in order, so an urgent violation takes all earlier entries along.
   * @param sentSequence of the last violation that was sent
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
