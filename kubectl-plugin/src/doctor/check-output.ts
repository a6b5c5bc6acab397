import { type CheckedProperty, nodeCheckReport } from '@runtime-enforcer/api/platform/node-check';
import { parseWith, tryParseJson } from '@runtime-enforcer/api/schema/validators';

/** Matches a result line of `agent check` in releases up to 0.3.0, which print text instead of JSON. */
const RELEASED_LINE = /^(limited|MISSING|unknown) +(\S+) +(.*)$/gm;
const RELEASED_VERDICT = /^This node can(not)? run the agent/m;
const RELEASED_STATES = new Map<string, CheckedProperty['state']>([
  ['limited', 'limited'],
  ['MISSING', 'missing'],
]);

/**
 * Parses the pod log of `agent check`, in which stderr is mixed with the report. Returns undefined if the log has no
 * complete report.
 */
export function readCheckOutput(log: string): readonly CheckedProperty[] | undefined {
  for (const line of log.split('\n')) {
    const report = parseWith(nodeCheckReport, tryParseJson(line));
    if (report.ok) return report.value.checks;
  }
  if (!RELEASED_VERDICT.test(log)) return undefined;
  return Array.from(log.matchAll(RELEASED_LINE), ([, mark = '', name = '', sentence = '']) => ({
    name,
    state: RELEASED_STATES.get(mark) ?? 'unknown',
    sentence,
  }));
}
