// The annotation with which a user who may not change a policy asks the controller for temporary monitor mode:
//
//   user=alice@example.com
//   time=2026-01-31T12:00:00Z
//   until=2026-01-31T13:00:00Z
//   workload=Deployment/web
//   reason=incident 4711
//
// An empty `until` asks to end that mode, and an empty `workload` stands for the whole namespace. The format is not JSON,
// because the chart's admission policy `pause` must read the first three lines, and CEL cannot parse JSON.
import { formatFieldError } from '../schema/field-error.ts';
import { isTimestamp } from '../schema/timestamp.ts';
import { parseWith } from '../schema/validators.ts';
import { PAUSE_REQUEST_ANNOTATION } from './api-names.ts';
import { policyException, type PolicyException } from './policy-exception.ts';

/**
 * How far the `time` of a request may be from the controller's clock. The admission policy has no clock, and limits only
 * the span from `time` to `until`, so a `time` in the future would pass with a later end. A request from the past is
 * refused because its author has been told that it failed.
 */
export const MAX_REQUEST_AGE_MS = 30_000;

const FORMAT =
  /^user=([^\n]+)\ntime=([^\n]+)\nuntil=([^\n]+)?\nworkload=(?:([^\n/]+)\/([^\n]+))?\nreason=(.+)?$/s;

export interface PauseRequest extends Pick<PolicyException, 'workload' | 'until' | 'reason'> {
  readonly user: string;
  /** The time at which the request was made, in RFC 3339 format. */
  readonly time: string;
}

export function formatPauseRequest({ user, time, until = '', workload, reason = '' }: PauseRequest): string {
  const scope = workload === undefined ? '' : `${workload.kind}/${workload.name}`;
  return `user=${user}\ntime=${time}\nuntil=${until}\nworkload=${scope}\nreason=${reason}`;
}

/** Parses the annotation, and checks that the request was made just now. */
export function parsePauseRequest(text: string, nowMs: number): PauseRequest | { readonly problem: string } {
  const invalid = (cause: string) => ({ problem: `the annotation ${PAUSE_REQUEST_ANNOTATION} ${cause}` });
  const [, user, time = '', until, kind, name, reason] = FORMAT.exec(text) ?? [];
  if (user === undefined || !isTimestamp(time))
    return invalid('is not a request. To write one, run "kubectl runtime-enforcer unprotect" with --for');
  if (Math.abs(Date.parse(time) - nowMs) > MAX_REQUEST_AGE_MS)
    return invalid(`has the time ${time}, but the controller's clock shows ${new Date(nowMs).toISOString()}`);
  if (until && !reason?.trim()) return invalid('gives no reason');
  const parsed = parseWith(policyException, { workload: kind && { kind, name }, until, reason });
  if (parsed.ok) return { ...parsed.value, user, time };
  return invalid(`is invalid: ${parsed.errors.map(formatFieldError).join('; ')}`);
}
