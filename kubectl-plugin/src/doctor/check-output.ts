import { type CheckedProperty, nodeCheckReport } from '@runtime-enforcer/api/platform/node-check';
import { parseWith } from '@runtime-enforcer/api/schema/validators';

/** Agents up to 0.3.0 print only text, in a form that no longer changes. */
const RELEASED_LINE = /^(limited|MISSING|unknown) +(\S+) +(.*)$/gm;
const RELEASED_VERDICT = /^This node can(not)? run the agent/m;
const RELEASED_STATES = new Map<string, CheckedProperty['state']>([
  ['limited', 'limited'],
  ['MISSING', 'missing'],
]);

/** Reads the log of `agent check`, which also has its standard error. Undefined if the check did not finish. */
export function readCheckOutput(log: string): readonly CheckedProperty[] | undefined {
  for (const line of log.split('\n')) {
    const report = parseWith(nodeCheckReport, parseJson(line));
    if (report.ok) return report.value.checks;
  }
  if (!RELEASED_VERDICT.test(log)) return undefined;
  return Array.from(log.matchAll(RELEASED_LINE), ([, mark = '', name = '', sentence = '']) => ({
    name,
    state: RELEASED_STATES.get(mark) ?? 'unknown',
    sentence,
  }));
}

function parseJson(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
