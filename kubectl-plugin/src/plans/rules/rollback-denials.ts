// Warns of the containers that will have programs denied once the policies are prepared for a rollback to an earlier
// release. If the earlier release supports rules that can replace the lost ones, the warning suggests those rules.
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { type EffectiveRules, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { allowsUsualShell } from '@runtime-enforcer/api/policy/shell-access';
import { withExecutables } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  ALL_LIST_NAMES,
  findMissing,
  hasNoSettings,
  hasSettings,
  SETTINGS,
  type Settings,
  splitSettings,
  SWITCH_NAMES,
  SWITCHES,
} from '@runtime-enforcer/api/resources/rule-settings';
import { isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { PLACEHOLDER } from '@runtime-enforcer/api/shell/placeholders';
import { toReleasedEntry } from '@runtime-enforcer/api/shell/released-entries';
import { describeCosts, formatSettings } from '@runtime-enforcer/api/policy/setting-texts';
import type { Line } from '../../base/line.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import type { Note } from '../../base/terminal.ts';
import { fieldsAfter, lacksTemporaryExceptions } from '../../doctor/rollback-check.ts';
import { isRefusedEntry } from '../../doctor/rollback-entries.ts';
import { keepMonitorCommand, policyCommand, scopeOfContainer } from '../../doctor/rollback-files.ts';
import type { CheckedContainer } from '../../views/exceptions/exception-coverage.ts';

/** The arguments with which `system()`, `popen()` and Node.js start a shell, up to the shell command itself. */
const SHELL_CALLS = [
  ['sh', '-c'],
  ['sh', '-c', '--'],
  ['/bin/sh', '-c'],
];

/**
 * One container, with its present rules (`before`) and its rules after a rollback to the release `version` (`after`).
 */
interface Outlook {
  readonly checked: CheckedContainer;
  readonly version: string;
  readonly before: EffectiveRules;
  readonly after: EffectiveRules;
}

/**
 * Returns a warning for each container in which a rollback to the release `version` will deny something that may run
 * now. That includes shell commands whose syntax the earlier release rejects. They count even if they are in the
 * policy's own rules, where the user has to remove them by hand.
 * @param prunedOf returns a policy without the exceptions that the earlier release does not support
 */
export function describeDenials(
  containers: Iterable<CheckedContainer>,
  version: string,
  prunedOf: (policy: WorkloadPolicy) => WorkloadPolicy,
): Note[] {
  const notes = new Map<string, Note>();
  const nowMs = clusterNowMs();
  for (const checked of containers) {
    const { policy, pod, container, workload = { kind: 'Pod', name: pod.metadata.name } } = checked;
    const before = resolveRules(policy.spec, checked, nowMs);
    const after = withoutRefusedEntries(resolveRules(prunedOf(policy).spec, checked, nowMs), version);
    if (after.mode !== 'protect') continue;
    const outlook = { checked, version, before, after };
    const lost = findLostRights(outlook);
    const losses = hasNoSettings(lost) ? [] : [formatSettings(lost)];
    if (before.mode === 'monitor') losses.unshift('monitor mode');
    if (losses.length === 0) continue;
    const subject = `${workload.kind} ${policy.metadata.namespace}/${workload.name}, container ${container}`;
    const warning = `WILL BE DENIED: ${subject} loses ${losses.join(', and ')} in the rollback`;
    if (!notes.has(warning)) notes.set(warning, { warning, details: offerSubstitutes(outlook, lost) });
  }
  return [...notes.values()];
}

function withoutRefusedEntries(rules: EffectiveRules, version: string): EffectiveRules {
  const { executables } = rules;
  if (executables?.allowedShellCommands === undefined) return rules;
  const allowedShellCommands = executables.allowedShellCommands.filter(
    (each) => !isRefusedEntry(each, version),
  );
  return { ...rules, executables: { ...executables, allowedShellCommands } };
}

/**
 * Returns the paths, shell commands and other rules that allow something now, but that the container loses in the
 * rollback. A shell command does not count if another rule still allows it afterwards.
 */
function findLostRights({ before, after }: Outlook): Settings {
  const { allowedShellCommands: entries = [], ...missing } = findMissing(
    after.executables,
    before.executables ?? {},
  );
  const lost: Record<string, unknown> = {};
  for (const name of ALL_LIST_NAMES.filter((each) => SETTINGS[each].effect === 'permits'))
    if (name !== 'allowedShellCommands' && missing[name] !== undefined) lost[name] = missing[name];
  for (const name of SWITCH_NAMES.filter((each) => SWITCHES[each].effect !== 'reports')) {
    const { effect, on, off } = SWITCHES[name];
    const isRestored = (after.executables?.[name] ?? off) === missing[name];
    if (missing[name] === (effect === 'permits' ? on : off) && !isRestored) lost[name] = missing[name];
  }
  const hasSubstitute = (entry: string) => hasSettings(after.executables, toCommands([entry]));
  const texts = allowsUsualShell(after) ? [] : entries.filter((each) => !hasSubstitute(each));
  if (texts.length > 0) lost['allowedShellCommands'] = texts;
  return lost;
}

function toCommands(texts: readonly string[]): Settings {
  const commands = texts.flatMap((text) => SHELL_CALLS.map((call) => [...call, text]));
  return { allowedCommands: commands.map((command) => ({ command, startedBy: 'Anyone' })) };
}

function offerSubstitutes(outlook: Outlook, lost: Settings): Line[] {
  const { version, before, after } = outlook;
  const isSource = (each: PolicyException) => !hasNoSettings(splitSettings(lost, each.executables).common);
  const ending = before.exceptions.filter(
    (each) => isTemporary(each) && (isTemporaryMonitor(each) || isSource(each)),
  );
  if (ending.length > 0 && lacksTemporaryExceptions(version) && hasField(version, 'until'))
    return [
      `Version ${version} stores temporary exceptions differently, so the present ones end with the rollback. After the rollback, add each temporary exception again with the option --for, using the plugin of version ${version}.`,
    ];

  const { allowedShellCommands: entries = [], ...others } = lost;
  const { settings, cost } = findShellSubstitute(outlook, entries);
  const wanted = Object.entries({ ...others, ...settings });
  const expressible: Settings = Object.fromEntries(wanted.filter(([name]) => hasField(version, name)));
  const offered = findMissing(after.executables, expressible);
  const lines: Line[] = [];
  if (!hasNoSettings(offered)) {
    const costs = describeCosts(offered);
    if (cost !== undefined) costs.unshift(cost);
    if (!hasField(version, 'workload'))
      costs.push('the rule applies to every container of that name under the policy');
    const until = ending.find(isSource)?.until;
    if (until !== undefined && lacksTemporaryExceptions(version)) costs.push('the rule does not expire');
    const command = toCommand(outlook, offered, lacksTemporaryExceptions(version) ? undefined : until);
    lines.push({
      text: `To allow it with a rule that version ${version} supports${costs.length > 0 ? ` (${costs.join('; ')})` : ''}:`,
      command,
    });
  }
  const isIncomplete =
    wanted.length > Object.keys(expressible).length || (entries.length > 0 && hasNoSettings(settings));
  const exemption = hasField(version, 'workload') ? keepMonitorCommand(outlook.checked) : undefined;
  if (lost.initFiles !== undefined && exemption !== undefined) {
    const text = `Version ${version} does not support initFiles, so it denies the programs that init containers leave on a volume. Keep the workload in monitor mode until you have allowed its violations:`;
    lines.push({ text, command: exemption });
  } else if (isIncomplete || before.mode === 'monitor') {
    lines.push(
      `Version ${version} has no rules that can allow everything that the present rules allow. To avoid the denials, switch the whole policy to monitor mode.`,
    );
  }
  return lines;
}

/**
 * Returns the narrowest replacement for these shell commands (`entries`) in the release `version`. If the replacement
 * may allow less than the shell commands do, `cost` says what stays denied. `settings` is empty if no replacement is
 * found.
 */
function findShellSubstitute(
  { version, after }: Outlook,
  entries: readonly string[],
): { readonly settings: Settings; readonly cost?: string } {
  if (entries.length === 0) return { settings: {} };
  const plain = entries.flatMap((entry) => toReleasedEntry(entry) ?? []);
  if (hasField(version, 'allowedShellCommands') && plain.length === entries.length)
    return { settings: { allowedShellCommands: plain }, cost: 'a value that needs quotes stays denied' };
  if (entries.every((entry) => !entry.includes(PLACEHOLDER))) return { settings: toCommands(entries) };
  const { executables } = withExecutables(after.executables && { executables: after.executables }, {
    shells: 'Allow',
  });
  return { settings: allowsUsualShell({ ...after, executables }) ? { shells: 'Allow' } : {} };
}

/** Returns whether a release knows `name`, either as a setting under `executables` or as a field of an exception. */
function hasField(version: string, name: string): boolean {
  const isNamed = (path: string) =>
    path.endsWith(`.executables.${name}`) || path === `spec.exceptions[].${name}`;
  return !fieldsAfter(version).some(({ path, value }) => value === undefined && isNamed(path));
}

function toCommand({ checked, version }: Outlook, settings: Settings, until: string | undefined): string {
  const words = [checked.container];
  for (const name of ALL_LIST_NAMES) {
    for (const entry of settings[name] ?? [])
      words.push(`${name}+=${typeof entry === 'string' ? entry : JSON.stringify(entry)}`);
  }
  for (const name of SWITCH_NAMES) if (settings[name] !== undefined) words.push(`${name}=${settings[name]}`);
  const scope = hasField(version, 'workload') ? scopeOfContainer(checked) : undefined;
  const end =
    until === undefined ? [] : ['--for', `${Math.ceil((Date.parse(until) - clusterNowMs()) / 60_000)}m`];
  return policyCommand('set', checked, words, scope, end);
}
