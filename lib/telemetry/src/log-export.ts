// Exports events as OpenTelemetry log records, and counts what is exported and lost.

import { randomUUID } from 'node:crypto';
import { SeverityNumber } from '@opentelemetry/api';
import { resourceFromAttributes } from '@opentelemetry/resources';
import { LoggerProvider, type ReadableLogRecord } from '@opentelemetry/sdk-logs';
import { createBoundedLogProcessor, type LossReason } from './bounded-log-processor.ts';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from './logger.ts';
import { createOtlpExporter, type OtlpTarget, type ExportOutcome, usesTls } from './otlp-exporter.ts';

const EXPORT_TIMEOUT_MS = 10_000;
/**
 * The attribute that holds a record's unique id. OpenTelemetry's semantic conventions treat records with the same id as
 * duplicates, so a receiver can recognize a record that was sent twice.
 */
const RECORD_ID = 'log.record.uid';

const WARNINGS = {
  accepted: 'the collector reported a partial success',
  retryable: 'sending records to the collector failed; will retry',
  unconfirmed: 'the collector did not confirm a batch of records',
  'too large': 'a batch of records is too large for the collector; lower OTEL_BLRP_MAX_EXPORT_BATCH_SIZE',
  refused: 'the collector rejected a batch of records; they are lost',
} satisfies Record<ExportOutcome['kind'], string>;

/** An event to export as an OpenTelemetry log record. `name` becomes both the record's event name and its body. */
export interface ExportedEvent {
  readonly name: string;
  readonly severity: 'INFO' | 'WARN';
  /** The record's attributes. An attribute named `count` gives the number of occurrences that the record stands for. */
  readonly attributes: Readonly<Record<string, string | number | boolean | string[]>>;
}

/** The totals of exported records, of lost records by reason, and of failed attempts to send a batch. */
export interface ExportCounts {
  readonly exported: { readonly records: number; readonly occurrences: number };
  readonly lost: Readonly<Record<LossReason, { readonly records: number; readonly occurrences: number }>>;
  readonly failures: number;
}

export interface LogExport {
  /** Queues an event for export. Never blocks and never throws. */
  emit(event: ExportedEvent): void;
  counts(): ExportCounts;
  /** The number of records that are queued or being sent. */
  readonly waiting: number;
  /** Tries for at most `timeoutMs` to send the queued records, and then ends the export. */
  stop(timeoutMs: number): Promise<void>;
}

/**
 * Creates an exporter that sends events to an OpenTelemetry Collector over gRPC or HTTP. While the collector is
 * unavailable or slow, events wait in a queue of limited size, and lost events are counted. Renewed certificates take
 * effect without a restart.
 *
 * @param options.scope the name of the OpenTelemetry instrumentation scope
 * @param options.resource the OpenTelemetry resource attributes, which describe the sending program
 * @throws Error if the endpoint is invalid for its protocol
 */
export function createLogExport(options: {
  target: OtlpTarget;
  scope: string;
  resource: Readonly<Record<string, string>>;
  log: Logger;
  timeoutMs?: number;
  gatherMs?: number;
}): LogExport {
  const { target, scope, resource, log, timeoutMs = target.timeoutMs, gatherMs = target.gatherMs } = options;
  const { endpoint, delivery = 'at-least-once', maxWaiting, maxBatch, ignored = [] } = target;
  for (const problem of ignored) log.warn({ problem }, 'ignoring an invalid OpenTelemetry setting');
  const exporter = createOtlpExporter(target, timeoutMs ?? EXPORT_TIMEOUT_MS);
  if (target.headers !== undefined && !usesTls(target))
    log.warn({ endpoint }, 'the headers for the collector travel without TLS; use an https URL');
  const remedy =
    target.isTlsByPort && 'port 443 selects TLS; for a collector without it, write http://HOST:443';
  let lastError = '';
  const none = (): { records: number; occurrences: number } => ({ records: 0, occurrences: 0 });
  const exported = none();
  const lost = {
    queue_full: none(),
    refused: none(),
    partial_success: none(),
    unconfirmed: none(),
    stopped: none(),
  };
  let failures = 0;

  const add = (to: { records: number; occurrences: number }, records: readonly ReadableLogRecord[]): void => {
    to.records += records.length;
    for (const { attributes } of records) to.occurrences += Number(attributes['count'] ?? 1);
  };
  const processor = createBoundedLogProcessor({
    exporter,
    delivery,
    maxWaiting,
    maxBatch,
    gatherMs,
    onExported: (records) => add(exported, records),
    onLost: (records, reason) => add(lost[reason], records),
    onOutcome(outcome) {
      if (outcome.kind !== 'accepted') failures++;
      const problem = describeProblem(outcome);
      if (problem === lastError) return;
      if (problem === '') log.info({ endpoint }, 'sending records to the collector works again');
      else if (outcome.kind === 'retryable') log.warn({ endpoint, problem, remedy }, WARNINGS.retryable);
      else log.warn({ endpoint, problem }, WARNINGS[outcome.kind]);
      lastError = problem;
    },
  });
  const provider = new LoggerProvider({
    resource: resourceFromAttributes({ ...resource, ...target.resource }),
    processors: [processor],
  });
  const logger = provider.getLogger(scope);

  return {
    emit({ name, severity, attributes }) {
      logger.emit({
        eventName: name,
        body: name,
        severityNumber: severity === 'WARN' ? SeverityNumber.WARN : SeverityNumber.INFO,
        severityText: severity,
        timestamp: Date.now(),
        attributes: { ...attributes, [RECORD_ID]: randomUUID() },
      });
    },
    counts: () => structuredClone({ exported, lost, failures }),
    get waiting() {
      return processor.waiting;
    },
    async stop(stopMs) {
      await processor.stop(stopMs);
      await provider.shutdown();
      exporter.stop();
    },
  };
}

/** Describes what went wrong with a batch. Returns an empty string if the collector accepted it without complaint. */
function describeProblem(outcome: ExportOutcome): string {
  if (outcome.kind === 'accepted')
    return outcome.message || (outcome.rejected > 0 ? 'records were rejected' : '');
  // If a host has several addresses, Node reports an AggregateError without a message, with one error for each address.
  const errors: readonly unknown[] =
    outcome.error instanceof AggregateError ? outcome.error.errors : [outcome.error];
  return errors.map(describeError).join('; ');
}
