// Reads the options `--for` and `--reason`, and computes the times of the temporary monitor mode that they ask for.
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { parseEnd, toTimestamp } from '../../base/duration.ts';
import type { CommandOptions } from '../../cluster/command-context.ts';
import { clusterNow } from '../../base/cluster-clock.ts';
import { MAX_MESSAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import { UsageError } from '../../base/plugin-error.ts';

/** The values of `--for` and `--reason`. */
export interface MonitorRequest {
  readonly time: string;
  readonly reason: string | undefined;
}

/**
 * The start, the end and the reason of a temporary monitor mode. If `until` is missing, the value is a request to end
 * the current temporary monitor mode.
 */
export type Opening = Pick<PolicyException, 'since' | 'until' | 'reason'>;

/** Reads `--for` and `--reason`, and returns undefined without `--for`. Throws a UsageError if they are invalid. */
export function readMonitorRequest(options: CommandOptions): MonitorRequest | undefined {
  const [time, reason = ''] = [options.text('for'), options.text('reason')];
  if (time === undefined && reason !== '') throw new UsageError('--reason requires --for');
  if (time === undefined) return undefined;
  return toMonitorRequest(time, reason);
}

/** Validates a duration and a reason, and throws a UsageError if one is invalid. A blank reason counts as none. */
export function toMonitorRequest(time: string, reason = ''): MonitorRequest {
  parseEnd(time, clusterNow());
  if (Array.from(reason).length > MAX_MESSAGE_CHARACTERS)
    throw new UsageError(`the reason is longer than ${MAX_MESSAGE_CHARACTERS} characters`, 'shorten it');
  return { time, reason: reason.trim() === '' ? undefined : reason };
}

/**
 * Computes the times and the reason of a temporary monitor mode. An extension keeps the present reason, unless a new
 * reason is given. Throws a UsageError if there is no reason at all. For `--for 0`, the result is empty, and no reason
 * is needed.
 */
export function toOpening(
  { time, reason }: MonitorRequest,
  now: Date,
  current: readonly PolicyException[],
): Opening {
  const until = parseEnd(time, now);
  if (until === undefined) return {};
  const given = reason ?? current.find((each) => each.reason !== undefined)?.reason;
  if (given === undefined) throw new UsageError('--for requires --reason');
  return { until, reason: given, since: toTimestamp(now) };
}
