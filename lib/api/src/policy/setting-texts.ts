// Formats settings and exceptions for messages to users.
import { formatCommand } from '../resources/allowed-command.ts';
import type { PolicyException } from '../resources/policy-exception.ts';
import { type Settings, SWITCH_NAMES, SWITCHES, withoutServerDefault } from '../resources/rule-settings.ts';
import { toOperand } from '../resources/shell-commands.ts';

/** Formats settings on one line, such as `allowedLibraries: /tmp/jna*.tmp`. */
export function formatSettings(settings: Settings): string {
  return Object.entries(settings)
    .map(
      ([name, value]) =>
        `${name}: ${[value]
          .flat()
          .map((each) => (typeof each === 'string' ? toOperand(each) : formatCommand(each)))
          .join(', ')}`,
    )
    .join(', ');
}

/** Formats an exception's `mode`, `executables` and end time on one line. */
export function describeException({ mode, executables = {}, until }: PolicyException): string {
  const settings = formatSettings(withoutServerDefault(executables));
  return [mode && `mode: ${mode}`, settings, until && `until ${until}`].filter(Boolean).join(', ');
}

/**
 * Lists the risks of adding these fields to a policy's `executables`, as clauses for a warning. For example, a pattern
 * yields "any file that matches … may run". A plain path in `allowed` yields nothing.
 */
export function describeCosts(settings: Settings): string[] {
  const libraries = settings.allowedLibraries?.filter((entry) => entry.includes('*')) ?? [];
  const weakened = SWITCH_NAMES.filter(
    (name) => settings[name] === SWITCHES[name][SWITCHES[name].effect === 'restricts' ? 'off' : 'on'],
  );
  return [
    ...(settings.allowedPatterns ?? []).map((pattern) => `any file that matches ${pattern} may run`),
    ...libraries.map((pattern) => `any file that matches ${pattern} may be loaded as code`),
    ...(settings.allowedInScripts ?? []).map(
      (entry) => `${entry} may start every program that is listed in allowedInScripts`,
    ),
    ...(settings.allowedDrift ?? []).map((entry) => `${entry} may run after the container has written it`),
    ...(settings.shellCallers ?? []).map(
      (entry) =>
        `${entry} may start any shell with any command, including a command that an attacker has injected`,
    ),
    ...weakened.map((name) => SWITCHES[name].opens),
  ];
}

/** Describes a suggested addition to a policy's `executables` and its risks, as "add …, with the risk that …". */
export function describeChange(settings: Settings, costs: readonly string[]): string {
  return `add ${formatSettings(settings)}${costs.length > 0 ? `, with the risk that ${costs.join(' and ')}` : ''}`;
}
