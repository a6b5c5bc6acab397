import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { hasValidRecords, isCount, isTime, nodeViolationKey, type NodeViolation } from './node-violation.ts';

/** The longest line that is read from the file. A longer line is skipped. */
const MAX_LINE_CHARACTERS = 64 * 1024;
const VIOLATION = 'policy_violation';
const OVERFLOW = 'policy_violation_overflow';

/**
 * Returns the line of JSON for a violation in the violations file. `occurrences` is a running total, so a later line
 * for the same violation replaces the earlier one.
 * @param time the line's timestamp, in RFC 3339 format
 */
export function toViolationLine(violation: NodeViolation, time: string): string {
  if (violation.overflow !== true) return JSON.stringify({ event: VIOLATION, time, ...violation });
  const { executablePath: _path, action: _action, overflow: _overflow, ...rest } = violation;
  const { firstObservedTimestamp: _first, lastObservedTimestamp: _last, ...fields } = rest;
  return JSON.stringify({ event: OVERFLOW, time, ...fields });
}

/**
 * Reads the violations file and its newest rotated copy, and returns the latest state of each violation. Invalid lines,
 * and violations whose last line has `displaced`, are left out. A missing file counts as empty, and other errors of the
 * file system are thrown.
 */
export async function readViolationFile(file: string): Promise<NodeViolation[]> {
  const latest = new Map<string, NodeViolation>();
  for (const name of [`${file}.1`, file]) {
    try {
      for await (const text of createInterface({ input: createReadStream(name), crlfDelay: Infinity })) {
        const violation = parseLine(text);
        if (violation?.displaced === true) latest.delete(nodeViolationKey(violation));
        else if (violation !== undefined) latest.set(nodeViolationKey(violation), violation);
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return [...latest.values()];
}

function parseLine(text: string): NodeViolation | undefined {
  if (text.length > MAX_LINE_CHARACTERS) return undefined;
  const value = tryParseJson(text);
  if (typeof value !== 'object' || value === null) return undefined;
  const { event, time, ...line } = value as Partial<Record<string, unknown>>;
  if (!isCount(line['occurrences']) || typeof line['containerId'] !== 'string') return undefined;
  if (event === OVERFLOW) {
    const observed = { firstObservedTimestamp: time, lastObservedTimestamp: time };
    const violation: unknown = {
      ...line,
      ...observed,
      executablePath: '',
      action: 'monitor',
      overflow: true,
    };
    return violation as NodeViolation;
  }
  // Validate only the fields that the agent needs in order to continue counting.
  const isValid =
    event === VIOLATION &&
    typeof line['executablePath'] === 'string' &&
    (line['action'] === 'monitor' || line['action'] === 'protect') &&
    isTime(line['firstObservedTimestamp']) &&
    isTime(line['lastObservedTimestamp']) &&
    hasValidRecords(line) &&
    (line['recordKey'] === undefined || typeof line['recordKey'] === 'string') &&
    [line['recordCount'], line['displacedCount']].every((count) => count === undefined || isCount(count));
  return isValid ? (line as unknown as NodeViolation) : undefined;
}
