// Reads the reports of one agent for as long as its pod exists. A report has the state of the node, the states of the
// policies there, and entries of the agent's two logs: violations, and observations of learned programs. An entry is
// pending until a status has stored it, and is then acknowledged to the agent.
//
// The agent may send only as many reports with entries as the controller has allowed, which is called its credit. While
// too many entries are pending, the agent gets no new credit. If it keeps sending anyway, reading is paused.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { AgentCallError, AgentCallProblem } from '@runtime-enforcer/rpc/agent-call-error';
import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import {
  CREDIT_FEATURE,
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
 * waits this long and checks again, because the agent may have seen an edit before the controller's cache did.
 */
const CATCH_UP_MS = 500;
const PAUSE_POLL_MS = 200;
/**
 * The controller pauses reading from an agent while too many of its reports wait to be stored. If a pause lasts this
 * long, the node's last report is no longer treated as valid.
 */
const MAX_PAUSE_MS = 120_000;

/** Receives the violations and observations that are read from agents. */
export interface EntryIntake {
  readonly violation: (entry: PendingEntry<ReportedViolation>) => void;
  readonly observation: (entry: PendingEntry<NodeObservation>) => void;
  readonly rejected: ReportRejection;
  /** Returns how many violations and observations of all agents are waiting to be stored in a status. */
  pending(): number;
}

export interface AgentStreamOptions {
  readonly pod: AgentPod;
  readonly client: AgentClient;
  readonly intake: EntryIntake;
  /** Returns the number of agents, among which the controller divides its capacity for reports. */
  readonly agents: () => number;
  /**
   * Called when the agent has more to send, has used at least half of the reports that it was allowed, and the
   * controller has room for more. The handler must call `acknowledge`, which allows the agent to send further reports.
   */
  readonly onCreditDue: () => void;
  /**
   * Called with `all` if the state of the node changed, which can affect every policy. Called with `policies` if only
   * some policies changed, which `reports.takeChanged()` then names.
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
 * How far the controller has stored one of the agent's two logs, of violations or of observations, and how far it has
 * confirmed that to the agent. The progress is reset when the agent starts a new log.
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
   * The number of this agent's violations and observations that are not stored yet. The count is kept when the agent
   * starts a new log, so that a faulty agent cannot escape the limit on this number by starting new logs.
   */
  #pendingEntries = 0;
  /**
   * The number of reports with violations or observations that the agent has sent since the controller last allowed it
   * to send more reports.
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

  /** Returns whether the agent may have violations or observations that the controller is not accepting at present. */
  isHeldBack(): boolean {
    return this.isPaused() || (this.#spentCredit > 0 && !hasRoomForCredit(this.#load()));
  }

  /**
   * Returns a message that says why the agent is not ready. The message stays the same as long as the cause does,
   * because every change would rewrite statuses.
   * @param stored the node's message in a status. A new leader keeps it until its own first attempt to read the agent
   * has ended.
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
   * Reports to the agent which violations and observations are stored, and allows it to send more if the controller has
   * room. A failed call is only logged, and the next call repeats the acknowledgement.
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
   * Applies the hash with which the agent summarizes its policies. Returns false if the controller does not recognize
   * the hash, in which case the agent must list its policies one by one.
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
    // The agent's page of entries can end at a higher sequence number than its last valid entry, for example if
    // malformed entries were dropped. Nothing has to be stored for those numbers, so they count as stored at once.
    const markEndStored = stored.read(pageEnd);
    markEndStored();
  }

  /** Counts a violation or an observation as pending, until the returned function is called for the first time. */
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
   * Returns whether the agent has used at least half of the reports that it may send, and the controller has room for
   * more. Allowing more is then worth a call, even if there is nothing to acknowledge.
   */
  #isCreditDue(): boolean {
    return 2 * this.#spentCredit >= creditOfEach(this.#options.agents()) && hasRoomForCredit(this.#load());
  }

  #hasTooManyPending(): boolean {
    return needsPause(this.#load(), { takesCredit: this.#node?.features?.includes(CREDIT_FEATURE) === true });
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
    // After a lost connection, the agent's last report normally stays valid for `HOLD_MS`. An agent that has not yet
    // reported all its policies has no such report, so it counts as lost at once.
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
