// Reads the reports of one agent for as long as its pod exists. A report has the state of the node, the states of the
// policies there, and entries of the agent's two logs: violations, and observations of learned programs. An entry is
// pending until a status has stored it or the controller has discarded it, and is then acknowledged to the agent.
//
// The agent may send only as many reports with entries as the controller has allowed, which is called its credit. A
// workload's first few new violations need no credit, and neither do the violations before them in the log. While too
// many entries are pending, the agent gets no new credit. If it keeps sending anyway, reading is paused.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { AgentCallError, AgentCallProblem } from '@runtime-enforcer/rpc/agent-call-error';
import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import {
  type NodeReport,
  type NodeState,
  type PolicySummary,
  type ReportedPage,
  type ReportedViolation,
} from '@runtime-enforcer/rpc/reported';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { creditOfEach, hasRoomForCredit, type IntakeLoad, needsPause, spreadMsOf } from './intake-limits.ts';
import { createStoredCursor, type PendingEntry, type ReportRejection } from './pending-entries.ts';
import type { AgentPod } from '../pods/pod-index.ts';
import type { NodeReports, PolicyReports } from './policy-reports.ts';

/** The time for which a node's last report stays valid after the connection to its agent is lost. */
const HOLD_MS = 5_000;
/**
 * An agent summarizes the policies that it has loaded in one hash. If the controller does not recognize that hash, it
 * waits this long and checks again, because the agent may have seen an edit before the controller's cache did. The
 * controller does not wait if the agent has not yet reported all its policies once.
 */
const CATCH_UP_MS = 500;
const PAUSE_POLL_MS = 200;
/**
 * The controller stops reading from an agent while too many of its reports wait to be written to a status. If such a
 * pause lasts this long, the controller treats the agent as unreachable, because it no longer knows the node's state.
 */
const MAX_PAUSE_MS = 120_000;

/** Receives the violations and learned programs that are read from agents. */
export interface EntryIntake {
  readonly violation: (entry: PendingEntry<ReportedViolation>) => void;
  readonly observation: (entry: PendingEntry<NodeObservation>) => void;
  readonly rejected: ReportRejection;
  /** Returns how many reported violations and learned programs, from all agents, wait to be written to a status. */
  pending(): number;
}

export interface AgentStreamOptions {
  readonly pod: AgentPod;
  readonly client: AgentClient;
  readonly intake: EntryIntake;
  /** Returns the number of agents, among which the controller divides its capacity for reports. */
  readonly agents: () => number;
  /**
   * Called when the agent should be allowed to send more reports. That is when the agent has more to send, has used at
   * least half of its allowance, and the controller has room. The handler must call `acknowledge`, which renews the
   * allowance.
   */
  readonly onCreditDue: () => void;
  /**
   * Called when the agent has reported a change, or when contact with the agent is lost or restored. `all` means that
   * any policy can be affected, for example because the state of the node has changed. `policies` means that only some
   * policies have changed, and `reports.takeChanged()` returns them.
   */
  readonly onChange: (what: 'policies' | 'all') => void;
  /** Stores the state that the agent reports for each policy. */
  readonly reports: PolicyReports;
  readonly log: Logger;
}

const PROBLEMS: Readonly<Record<AgentCallProblem, string>> = {
  unreachable: 'cannot be reached',
  deadline: 'does not answer',
  forbidden: 'rejects the certificate of the controller',
  cancelled: 'is no longer queried by the controller',
  incompatible: 'uses an incompatible protocol version',
  failed: 'answered with an error',
};

/**
 * An agent has one log of violations and one of learned programs. For one such log, this holds how far the controller
 * has written it to statuses, and how far the controller has confirmed that to the agent. Both positions are reset when
 * the agent starts a new log.
 */
interface LogProgress {
  readonly stored: ReturnType<typeof createStoredCursor>;
  acknowledgedSequence: number;
}

const LOGS = ['violations', 'observations'] as const;
type LogName = (typeof LOGS)[number];

export class AgentStream {
  readonly pod: AgentPod;
  readonly policies: NodeReports;

  readonly #options: AgentStreamOptions;
  readonly #stopping = new AbortController();
  #running: Promise<void> = Promise.resolve();

  #node: NodeState | undefined;
  /** The error of the last attempt to read the agent. The next report clears it. */
  #lastError: AgentCallError | undefined;
  /** Whether the agent has been out of contact for so long that its last report is no longer valid. */
  #isLost = false;
  /** The timer that starts when the connection is lost, and invalidates the last report unless the agent returns. */
  #lostTimer: NodeJS.Timeout | undefined;
  #isPaused = false;

  readonly #logs: Record<LogName, LogProgress> = {
    violations: createLogProgress(''),
    observations: createLogProgress(''),
  };
  /**
   * The number of violations and learned programs from this agent that are not yet written to a status. The controller
   * limits this number. It is not reset when the agent starts a new log, because a faulty agent could then evade the
   * limit.
   */
  #pendingEntries = 0;
  /**
   * An agent may send only a limited number of reports with violations or learned programs, until the controller renews
   * that allowance. This is the number that the agent has sent since the last renewal.
   */
  #spentCredit = 0;
  #isAcknowledging = false;

  constructor(options: AgentStreamOptions) {
    this.#options = options;
    this.pod = options.pod;
    this.policies = options.reports.addNode();
  }

  start(): void {
    this.#running = this.#run().catch((err: unknown) => {
      this.#options.log.error(
        { err, node: this.pod.nodeName, pod: this.pod.name },
        'reading the agent failed unexpectedly',
      );
      this.#markLost();
    });
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    clearTimeout(this.#lostTimer);
    this.#options.client.close();
    await this.#running;
    this.#options.reports.removeNode(this.policies);
  }

  /** The state of the node as the agent last reported it, or undefined before the first report. */
  get node(): NodeState | undefined {
    return this.#node;
  }

  /** Returns whether the agent has reported the state of all its policies, and its last report is still valid. */
  isReporting(): boolean {
    return this.policies.isComplete && this.#node !== undefined && !this.#isLost && !this.#reportsOtherNode();
  }

  /** Returns whether the agent is reporting, is connected to the container runtime, and has loaded its policies. */
  isReady(): boolean {
    return this.isReporting() && this.#node?.runtimeConnected === true && this.#node.policiesLoaded;
  }

  /**
   * Returns whether the agent is ready and reports no problem: its eBPF program is attached, the node has no override
   * of the mode, and no check is degraded.
   */
  isHealthy(): boolean {
    const node = this.#node;
    return this.isReady() && node?.attached === true && node.override === 'none' && node.degraded === '';
  }

  /** Returns whether the agent has a problem that a restart does not explain, such as a rejected certificate. */
  isBroken(): boolean {
    const problem = this.#lastError?.problem;
    return (
      this.#reportsOtherNode() || this.#isPaused || problem === 'forbidden' || problem === 'incompatible'
    );
  }

  /** Returns whether the last attempt to read the agent failed, or the agent reports for the wrong node. */
  hasFailed(): boolean {
    return this.#lastError !== undefined || this.#reportsOtherNode();
  }

  /** Returns whether the controller has stopped reading this agent until more of its reports are stored. */
  isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Returns whether the controller currently keeps this agent from sending more violations and learned programs,
   * because too many earlier ones wait to be written to a status.
   */
  isHeldBack(): boolean {
    return this.isPaused() || (this.#spentCredit > 0 && !hasRoomForCredit(this.#load()));
  }

  /**
   * Returns the message for a policy's status that says why the agent is not ready. The message stays the same while
   * the cause lasts, because each new wording would cause a write of the statuses.
   * @param stored the message that the status has now. After a change of leader, it is returned until the new leader
   *   has tried to read the agent itself.
   */
  notReadyReason(stored?: string): string {
    const agent = `the agent ${this.pod.name}`;
    if (this.#reportsOtherNode()) return `${agent} reports another node name`;
    if (this.#isPaused)
      return `${agent} is not queried for now, because the controller cannot store its earlier reports`;
    if (this.#lastError !== undefined) return `${agent} ${PROBLEMS[this.#lastError.problem]}`;
    if (this.isReporting() && this.#node?.policiesLoaded === false)
      return `${agent} has not loaded its policies`;
    if (this.isReporting()) return `${agent} is not connected to the container runtime`;
    if (stored?.startsWith(`${agent} `) === true) return stored;
    return `${agent} has not reported yet`;
  }

  /**
   * Tells the agent which of its violations and learned programs are now stored in a status, and allows it to send more
   * if the controller has room. A failed call is only logged, because the next call repeats the information.
   */
  async acknowledge(): Promise<void> {
    if (this.#isLost || this.#isAcknowledging) return;
    const request: Writable<Parameters<AgentClient['acknowledge']>[0]> = {};
    const advancing = new Map<LogProgress, number>();
    for (const name of LOGS) {
      const progress = this.#logs[name];
      const { cursor } = progress.stored;
      if (cursor.sequence <= progress.acknowledgedSequence) continue;
      request[name] = cursor;
      advancing.set(progress, cursor.sequence);
    }
    if (advancing.size === 0 && !this.#isCreditDue()) return;
    const restored = hasRoomForCredit(this.#load()) ? this.#spentCredit : 0;
    if (restored > 0) request.credit = creditOfEach(this.#options.agents());
    this.#isAcknowledging = true;
    try {
      await this.#options.client.acknowledge(request);
      this.#spentCredit -= restored;
      for (const [progress, sequence] of advancing) progress.acknowledgedSequence = sequence;
    } catch (err) {
      this.#options.log.debug({ err, node: this.pod.nodeName }, 'acknowledgement failed; will retry');
    } finally {
      this.#isAcknowledging = false;
    }
  }

  /** Returns whether the agent claims to run on another node than its pod does. Its reports are then ignored. */
  #reportsOtherNode(): boolean {
    return this.#node !== undefined && this.#node.nodeName !== this.pod.nodeName;
  }

  async #run(): Promise<void> {
    const { client, reports, agents } = this.#options;
    const summaries = {
      salt: reports.salt,
      accept: (summary: PolicySummary) => this.#acceptSummary(summary),
    };
    const limits = () => ({ credit: creditOfEach(agents()), spreadMs: spreadMsOf(agents()) });
    for await (const event of client.watch({ signal: this.#stopping.signal, summaries, limits })) {
      if (event.kind === 'lost') {
        this.#onConnectionLost(event.error, event.failures);
        continue;
      }
      this.#applyReport(event.report);
      this.#markReporting();
      if (this.#hasTooManyPending()) await this.#pause();
    }
  }

  /**
   * Updates the states of the node's policies from a summary, which is one hash over the agent's policies. Returns
   * false if the controller does not recognize the hash. The agent must then list its policies one by one.
   */
  async #acceptSummary(summary: PolicySummary): Promise<boolean> {
    const { reports, onChange, log } = this.#options;
    const isFirst = !this.policies.isComplete;
    let isKnown = reports.applySummary(this.policies, summary);
    if (!isKnown && !isFirst) {
      await sleep(CATCH_UP_MS);
      isKnown = reports.applySummary(this.policies, summary);
    }
    if (isKnown) onChange(isFirst ? 'all' : 'policies');
    else
      log.debug(
        { node: this.pod.nodeName },
        'the agent reports an unknown version of the policies; listing them',
      );
    return isKnown;
  }

  #applyReport({ node, policies, violations, observations }: NodeReport): void {
    const { reports, intake, onChange } = this.#options;
    if (node !== undefined) {
      const previous = this.#node;
      this.#node = node;
      if (!isSameState(previous, node)) onChange('all');
    }
    if (this.#reportsOtherNode()) return;
    if (policies !== undefined) onChange(reports.applyPage(this.policies, policies) ? 'all' : 'policies');
    if (violations !== undefined) this.#applyPage('violations', violations, intake.violation);
    if (observations !== undefined) this.#applyPage('observations', observations, intake.observation);
    const pages = [violations, observations].filter((page) => page !== undefined);
    if (pages.some(({ entries, rejected }) => entries.length + rejected > 0)) this.#spentCredit++;
    if (pages.some(({ more }) => more) && this.#isCreditDue()) this.#options.onCreditDue();
  }

  #applyPage<T>(name: LogName, page: ReportedPage<T>, add: (entry: PendingEntry<T>) => void): void {
    const { nodeName } = this.pod;
    const { incarnation, sequence: pageEnd } = page.cursor;
    if (this.#logs[name].stored.cursor.incarnation !== incarnation)
      this.#logs[name] = createLogProgress(incarnation);
    const { stored } = this.#logs[name];
    if (page.rejected > 0)
      this.#options.intake.rejected(nodeName, 'Malformed', page.rejected, { reasons: page.rejections });
    const readAtMs = performance.now();
    for (const { sequence, value, previousCount } of page.entries) {
      const release = this.#countPending(stored.read(sequence));
      add({ nodeName, incarnation, sequence, value, previousCount, readAtMs, release });
    }
    // `pageEnd` can be higher than the sequence number of the last valid entry, for example if malformed entries were
    // dropped. Those numbers are marked as stored at once, so that the controller can acknowledge the whole page to the
    // agent.
    const markEndStored = stored.read(pageEnd);
    markEndStored();
  }

  /**
   * Adds one to the number of this agent's violations and learned programs that wait to be written to a status. The
   * returned function subtracts it again, at most once, and calls `markStored`.
   */
  #countPending(markStored: () => void): () => void {
    this.#pendingEntries++;
    let isPending = true;
    return () => {
      if (isPending) this.#pendingEntries--;
      isPending = false;
      markStored();
    };
  }

  #load(): IntakeLoad {
    const { intake, agents } = this.#options;
    return { own: this.#pendingEntries, all: intake.pending(), agents: agents() };
  }

  /**
   * Returns whether the controller should call the agent to allow it more reports, even if there is nothing to
   * acknowledge. It should if the agent has sent at least half of the reports that it was allowed, and the controller
   * has room for more.
   */
  #isCreditDue(): boolean {
    return 2 * this.#spentCredit >= creditOfEach(this.#options.agents()) && hasRoomForCredit(this.#load());
  }

  #hasTooManyPending(): boolean {
    return needsPause(this.#load());
  }

  async #pause(): Promise<void> {
    this.#isPaused = true;
    const timer = setTimeout(() => this.#markLost(), MAX_PAUSE_MS);
    while (this.#hasTooManyPending() && !this.#stopping.signal.aborted) {
      await new Promise((resolve) => setTimeout(resolve, PAUSE_POLL_MS));
    }
    clearTimeout(timer);
    this.#isPaused = false;
    this.#markReporting();
  }

  #onConnectionLost(error: AgentCallError, failures: number): void {
    const { log, onChange } = this.#options;
    if (failures === 1)
      log.warn({ err: error, node: this.pod.nodeName, pod: this.pod.name }, 'the agent does not report');
    const isNewProblem = this.#lastError?.problem !== error.problem;
    this.#lastError = error;
    // After a lost connection, the controller normally trusts the agent's last report for another `HOLD_MS`. If the
    // agent has not yet reported all its policies, there is no complete report to trust, so the agent counts as lost at
    // once.
    if (!this.policies.isComplete) this.#isLost = true;
    if (!this.#isLost) this.#lostTimer ??= setTimeout(() => this.#markLost(), HOLD_MS).unref();
    else if (isNewProblem) onChange('all');
  }

  #markLost(): void {
    this.#isLost = true;
    this.#options.onChange('all');
  }

  #markReporting(): void {
    const { log, onChange } = this.#options;
    clearTimeout(this.#lostTimer);
    this.#lostTimer = undefined;
    const wasLost = this.#isLost;
    this.#isLost = false;
    if (this.#lastError !== undefined)
      log.info({ node: this.pod.nodeName, pod: this.pod.name }, 'the agent reports again');
    this.#lastError = undefined;
    if (wasLost) onChange('all');
  }
}

function createLogProgress(incarnation: string): LogProgress {
  return { stored: createStoredCursor(incarnation), acknowledgedSequence: 0 };
}

/** Returns whether two reports of a node agree in all the fields on which a policy's status depends. */
function isSameState(previous: NodeState | undefined, next: NodeState): boolean {
  return (
    previous?.nodeName === next.nodeName &&
    previous.attached === next.attached &&
    previous.startedAt === next.startedAt &&
    previous.runtimeConnected === next.runtimeConnected &&
    previous.policiesLoaded === next.policiesLoaded &&
    previous.override === next.override &&
    previous.degraded === next.degraded
  );
}
