// Reports what the gate has written into its files: the containers that it let start although no agent had answered for
// them, whether it is open, and whether it covers a reboot. The gate has no network, so it cannot report that itself.

import { existsSync } from 'node:fs';
import { access, constants, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { DAEMON_SET_CAUSE } from '@runtime-enforcer/api/resources/container-event';
import {
  object,
  oneOf,
  parseWith,
  text,
  tolerant,
  tryParseJson,
  type ValueOf,
  wholeNumber,
} from '@runtime-enforcer/api/schema/validators';
import type { RebootCoverage } from '@runtime-enforcer/api/status/nodes/reboot-coverage';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { readBoundedFile, readStateFile } from '../base/bounded-file.ts';
import type { GateSource } from '../base/metrics.ts';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import type { GateFiles } from '../gate/gate-files.ts';
import type { PodNotices } from './pod-notices.ts';

const INTERVAL_MS = 10_000;
/** The gate may have opened a file just before it was renamed, and finishes its line within this time. */
const LAST_WRITE_MS = 100;
/** The gate stops appending at 1 MiB. */
const MAX_RECORD_BYTES = 2 * 1024 * 1024;
/** The queue of Events holds 1,000, and must keep room for the Events of violations. */
const EVENTS_AT_ONCE = 20;
/** A connected gate renews its file `state` at least every five seconds. */
const STATE_STALE_MS = 10_000;

/** Why the gate lets a container start, by the word in its record. */
const REASONS: ReadonlyMap<string, string> = new Map([
  ['limit', 'no agent had answered within the time in the chart value agent.gate.maxWait'],
  ['no-agent-pod', 'the node had no running pod of the agent'],
  ['no-list', "the gate's list of protected containers was missing or unreadable"],
  ['cannot-mark', 'the directory /run of the node was full'],
  ['released', 'an administrator had run "agent release"'],
  ['overridden', 'an administrator had run "agent override"'],
  ['fail-open', 'the chart value agent.nriFailopen is set'],
  [
    'exempt',
    'the agent may depend on this pod, which is in an exempt namespace, is static, or uses the host network',
  ],
  ['daemon-set', DAEMON_SET_CAUSE],
  ['undecided', 'only the agent can tell whether the container is in protect mode'],
  ['not-stopped', "the container runtime ignored the gate's refusal"],
]);
/** Stands for a record that was dropped or is unreadable, and for a reason that only a later release knows. */
const UNKNOWN = 'unknown';

const name = text({ max: 1_024 });
const checkRecord = tolerant(
  object(
    {
      time: wholeNumber({ min: 0, max: 2 ** 36 }),
      reason: name,
      namespace: name,
      pod: name,
      podUid: name,
      container: name,
      containerId: name,
    },
    { policy: name },
  ),
);
const checkState = tolerant(object({ open: name }, {}));
const checkHostFile = tolerant(object({ state: oneOf(['installed', 'failed', 'off']) }, {}));

interface GateReportParts {
  readonly files: Pick<GateFiles, 'runDirectory' | 'lastingDirectory' | 'hostProgram'>;
  /** The chart value `agent.gate.installOnHost`. */
  readonly isOnHost: boolean;
  readonly notices: Pick<PodNotices, 'startedUnchecked' | 'flush'>;
  /** Whether a policy may protect the pods of a namespace that have this policy label. Never rejects. */
  readonly mayProtect: (namespace: string, label: string) => Promise<boolean>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}

export class GateReports implements GateSource {
  readonly #parts: GateReportParts;
  readonly #passed = new Map([...REASONS.keys(), UNKNOWN].map((reason) => [reason, 0]));
  readonly #task: PeriodicTask;
  #isStopped = false;

  constructor(parts: GateReportParts) {
    this.#parts = parts;
    this.#task = createPeriodicTask({
      intervalMs: INTERVAL_MS,
      run: () => this.report(),
      onFailure(err) {
        parts.failures('gate_records');
        parts.log.warn({ err }, 'failed to read the records of the gate; will retry');
      },
    });
  }

  /** Call it when the API server has answered. Each record is deleted after one attempt to write its Event. */
  start(): void {
    this.#task.schedule(0);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#task.stop();
  }

  /** Counts the gate's new records, writes their Events, and deletes the records. */
  async report(): Promise<void> {
    await this.#consume('passed', (file) => this.#reportRecords(file));
    await this.#consume('passed-lost', async (file) => {
      // The gate counts the records that it drops in the size of this file.
      const { size: containers } = await stat(file);
      this.#count(UNKNOWN, containers);
      this.#parts.log.warn(
        { containers },
        'more containers started without an agent than the gate could record',
      );
    });
  }

  passed(): ReadonlyMap<string, number> {
    return this.#passed;
  }

  async state(): Promise<string> {
    const file = join(this.#parts.files.runDirectory, 'state');
    const stats = await stat(file).catch(() => undefined);
    if (stats === undefined || Date.now() - stats.mtimeMs > STATE_STALE_MS) return 'disconnected';
    const open = (await readStateFile(file, checkState))?.open ?? '';
    if (open === '') return 'closed';
    return REASONS.has(open) ? open : UNKNOWN;
  }

  async rebootCoverage(): Promise<RebootCoverage> {
    const { runDirectory, hostProgram } = this.#parts.files;
    if (!this.#parts.isOnHost) return 'switched-off';
    const hostFile = await readStateFile(join(runDirectory, 'host-file'), checkHostFile);
    if (hostFile?.state === 'off') return 'old-runtime';
    if (hostFile?.state !== 'installed') return 'not-installed';
    if (existsSync(join(runDirectory, 'launched'))) return 'covered';
    // The gate may not see that /opt has the option noexec, because runc drops that option from a container's mounts.
    return await access(hostProgram, constants.X_OK).then(
      () => 'unproven',
      () => (existsSync(hostProgram) ? 'not-installed' : 'unproven'),
    );
  }

  /**
   * Renames a file, so that the gate begins a new one, and deletes it after `read`. If the agent stops meanwhile, the
   * renamed file stays for the next agent.
   */
  async #consume(fileName: string, read: (file: string) => Promise<void>): Promise<void> {
    const file = join(this.#parts.files.lastingDirectory, fileName);
    const taken = `${file}.taken`;
    if (!existsSync(taken)) {
      if (!existsSync(file)) return;
      await rename(file, taken);
      await delay(LAST_WRITE_MS);
    }
    await read(taken);
    if (!this.#isStopped) await rm(taken);
  }

  async #reportRecords(file: string): Promise<void> {
    const { notices, log } = this.#parts;
    const read = await readBoundedFile(file, MAX_RECORD_BYTES);
    if (!read.ok) {
      this.#count(UNKNOWN);
      log.warn({ file, problem: read.problem }, 'discarded unreadable records of the gate');
      return;
    }
    const seen = new Set<string>();
    const protectedLabels = new Map<string, boolean>();
    let reported = 0;
    for (const line of new TextDecoder().decode(read.content).split('\n')) {
      if (this.#isStopped) return;
      if (line === '') continue;
      // A loss of power can leave a part of a line.
      const parsed = parseWith(checkRecord, tryParseJson(line));
      if (!parsed.ok) {
        this.#count(UNKNOWN);
        continue;
      }
      if (seen.has(parsed.value.containerId)) continue;
      seen.add(parsed.value.containerId);
      if (await this.#wasOnlyMonitored(parsed.value, protectedLabels)) continue;
      this.#reportRecord(parsed.value);
      if (++reported % EVENTS_AT_ONCE === 0) await notices.flush();
    }
    await notices.flush();
  }

  /**
   * Whether the gate has recorded a container only because its list did not show that the container is not protected.
   * @param answers caches the results of `mayProtect`
   */
  async #wasOnlyMonitored(
    { reason, namespace, policy = '' }: ValueOf<typeof checkRecord>,
    answers: Map<string, boolean>,
  ): Promise<boolean> {
    if (reason !== 'undecided') return false;
    const key = `${namespace}/${policy}`;
    const mayProtect = answers.get(key) ?? (await this.#parts.mayProtect(namespace, policy));
    answers.set(key, mayProtect);
    return !mayProtect;
  }

  #reportRecord(record: ValueOf<typeof checkRecord>): void {
    const { namespace, pod: podName, podUid, container: containerName, reason } = record;
    const startedAt = new Date(record.time * 1_000).toISOString().replace('.000', '');
    this.#count(REASONS.has(reason) ? reason : UNKNOWN);
    this.#parts.log.warn(
      { namespace, podName, containerName, startedAt, reason },
      'the gate let a container start without an answer of the agent',
    );
    const cause = REASONS.get(reason) ?? 'the gate was open';
    this.#parts.notices.startedUnchecked({ namespace, podName, podUid, containerName }, startedAt, cause);
  }

  #count(reason: string, by = 1): void {
    this.#passed.set(reason, (this.#passed.get(reason) ?? 0) + by);
  }
}
