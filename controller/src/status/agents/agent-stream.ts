// Reads the reports of one agent for as long as its pod exists: the state of its node, the states of its policies, and
// the entries of its two logs. An entry is pending until a status has stored it, and is then acknowledged to the agent.
//
// After a lost connection, the last report stays valid for a few seconds. With too many pending entries, the agent
// gets no credit for further ones. Reading pauses if it sends them anyway.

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

/** After a lost connection the last report of the node stays valid for this long. */
const HOLD_MS = 5_000;
/** Time for the cache of policies to catch up with an agent that reports an unknown version. */
const CATCH_UP_MS = 500;
const PAUSE_POLL_MS = 200;
/** After a pause of this length the last report of the node is no longer valid. */
const MAX_PAUSE_MS = 120_000;

/** Receives the entries that were read. */
export interface EntryIntake {
  readonly violation: (entry: PendingEntry<ReportedViolation>) => void;
  readonly observation: (entry: PendingEntry<NodeObservation>) => void;
  readonly rejected: ReportRejection;
  /** Number of pending entries of all agents. */
  pending(): number;
}

export interface AgentStreamOptions {
  readonly pod: AgentPod;
  readonly client: AgentClient;
  readonly intake: EntryIntake;
  /** The number of agents that share the intake. */
  readonly agents: () => number;
  /** The agent has more entries than credit, and there is room for them. `acknowledge` grants it. */
  readonly onCreditDue: () => void;
  /** `policies`: `reports` names those that changed. `all`: the state of the node changed. */
  readonly onChange: (what: 'policies' | 'all') => void;
  /** Receives the states of policies. */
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

/** How far one log of the agent has been stored and acknowledged. Each incarnation of the log starts anew. */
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
  /** Undefined again after the next report. */
  #lastError: AgentCallError | undefined;
  /** Whether the last report is no longer valid. */
  #isLost = false;
  /** Runs from a lost connection until the last report becomes invalid. */
  #lostTimer: NodeJS.Timeout | undefined;
  #isPaused = false;

  readonly #logs: Record<LogName, LogProgress> = {
    violations: createLogProgress(''),
    observations: createLogProgress(''),
  };
  /** Of all incarnations, because a faulty agent can send many incarnations. */
  #pendingEntries = 0;
  /** Reports with entries since the last grant. */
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

  /** Defined if the agent is reporting. */
  get node(): NodeState | undefined {
    return this.#node;
  }

  /** Whether the agent has reported all policies and its last report is valid. */
  isReporting(): boolean {
    return this.policies.isComplete && this.#node !== undefined && !this.#isLost && !this.#reportsOtherNode();
  }

  /** Whether the agent is reporting, is connected to its runtime, and has loaded its policies. */
  isReady(): boolean {
    return this.isReporting() && this.#node?.runtimeConnected === true && this.#node.policiesLoaded;
  }

  /** Whether the agent is ready, and its node enforces every policy without a restriction. */
  isHealthy(): boolean {
    const node = this.#node;
    return this.isReady() && node?.attached === true && node.override === 'none' && node.degraded === '';
  }

  /** Whether it is not ready for a reason that a restart does not explain. */
  isBroken(): boolean {
    const problem = this.#lastError?.problem;
    return (
      this.#reportsOtherNode() || this.#isPaused || problem === 'forbidden' || problem === 'incompatible'
    );
  }

  /** Whether the last attempt to read the agent failed. */
  hasFailed(): boolean {
    return this.#lastError !== undefined || this.#reportsOtherNode();
  }

  /** Whether reading is paused until more of the agent's entries are stored. */
  isPaused(): boolean {
    return this.#isPaused;
  }

  /** Whether further entries may wait in the agent, because it is paused or gets no credit. */
  isHeldBack(): boolean {
    return this.isPaused() || (this.#spentCredit > 0 && !hasRoomForCredit(this.#load()));
  }

  /**
   * Why the agent is not ready. The text is stable as long as the reason is.
   * @param stored the node's message in a status. The previous leader's reason holds until the first attempt has ended.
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

  /** Acknowledges the stored entries, and grants credit if there is room. Never rejects. */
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

  /** An agent must not report for another node. */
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

  /** Returns false if the agent must list its policies instead. */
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
    // The page can end after its last valid entry. There is nothing to store for that part.
    const markEndStored = stored.read(pageEnd);
    markEndStored();
  }

  /** Counts an entry as pending until the returned function is first called. */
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

  /** Whether a grant is worth a call of its own. */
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
    // An agent that has not reported all its policies has no valid report to keep.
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

/** Compares the fields on which a status depends. */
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
