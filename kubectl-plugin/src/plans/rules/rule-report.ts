// Words the report of `policy allow`, `policy deny` and `policy set` on what they have changed.
import { allRules, HOST_FILES } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatSettings } from '@runtime-enforcer/api/policy/setting-texts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { isWarning, type Note } from '../../base/terminal.ts';
import { editPolicy, type RuleChange } from '../../rules/rule-edits.ts';
import type { RuleEdit, RuleRequest } from './rule-edit.ts';

const DIFFERENCE_VERBS = new Map<RuleChange['verb'], string>([
  ['allow', 'add'],
  ['deny', 'remove'],
]);

export function describeUnchanged(title: string, { unchanged }: RuleRequest, notes: readonly Note[]): string {
  if (unchanged !== undefined) return `${title} is unchanged: ${unchanged}.`;
  return notes.some(isWarning) ? `${title} is unchanged.` : `No changes required for ${title}.`;
}

/**
 * Returns the lines that report how each container's rules change. `added` lists what was added, and a real run prints
 * it if the plugin chose the paths (`listsEntries`), or if a command was added. A dry run prints `result`, which lists
 * each change. For a change of the policy's own rules, `result` also shows the resulting rules.
 */
export function describeEntries(stored: KubeObject, after: WorkloadPolicy, { plain, excepted }: RuleEdit) {
  const rules = allRules(after.spec);
  const listAdded = (changes: readonly RuleChange[]) =>
    Array.from(
      editPolicy(stored, changes).changed,
      ([container, entries]) => `${container}: added ${entries.join(', ')}`,
    );
  const ofRules = [...listDifferences(stored, plain)].flatMap(([container, byVerb]) => [
    `${container}: ${Array.from(byVerb, ([verb, entries]) => `${verb} ${entries.join(', ')}`).join('; ')}`,
    `  resulting rules: ${formatEntries(rules.get(container)?.executables)}`,
  ]);
  const ofExceptions = excepted.map(
    ({ container, settings }) => `${container}: add ${formatEntries(settings)}`,
  );
  return {
    added: listAdded([...plain, ...excepted].filter(({ verb }) => verb === 'allow')),
    result: [...ofRules, ...new Set(ofExceptions)],
  };
}

/** Returns the paths and settings that really change, grouped by container and then by "add", "remove" or "set". */
function listDifferences(stored: KubeObject, changes: readonly RuleChange[]) {
  const differences = new Map<string, Map<string, string[]>>();
  let current = stored;
  for (const change of changes) {
    const { object, changed } = editPolicy(current, [change]);
    current = object;
    const verb = DIFFERENCE_VERBS.get(change.verb) ?? 'set';
    for (const [container, entries] of changed) {
      differences
        .getOrInsertComputed(container, () => new Map())
        .getOrInsert(verb, [])
        .push(...entries);
    }
  }
  return differences;
}

/**
 * Formats the rules of a container as one line. The allowed paths and patterns come first, followed by the other
 * fields, such as `drift: Deny`.
 */
function formatEntries(settings: Settings = {}): string {
  const { allowed = [], allowedPatterns = [], foreignRoot, otherMountNamespaces, ...others } = settings;
  const more: [string, unknown][] = Object.entries(others);
  if (otherMountNamespaces === 'unchecked') more.push(['otherMountNamespaces', otherMountNamespaces]);
  const entries: string[] = [...allowed, ...allowedPatterns];
  if (foreignRoot === 'Allow') entries.push(HOST_FILES);
  const parts = [entries.join(', '), ...more.map(([name, value]) => formatSettings({ [name]: value }))];
  return parts.filter((part) => part !== '').join('; ') || '(nothing is allowed)';
}
