// What the plugin, its page and the agent print about proposed conditions. All texts are safe to print.
import { formatCommand } from '../resources/allowed-command.ts';
import { entriesOf } from '../resources/rule-settings.ts';
import { escapeUnprintable } from '../schema/printable-text.ts';
import { PLACEHOLDER } from '../shell/placeholders.ts';
import { dangerOf } from '../policy/dangerous-executables.ts';
import type { ProgramTree } from './program-tree.ts';
import type { ConditionFinding, ContainerConditions, Obstacle } from './proposed-conditions.ts';

const SHOWN_PATHS = 3;
const RECORDED = 'Violations record their arguments, which can hold secrets.';

export const TREE_TITLES = {
  startUp: 'start-up',
  probes: 'probes and hooks',
  application: 'application',
} as const satisfies Record<keyof ProgramTree, string>;

/** What the conditions take from the application and from `kubectl exec`, as a clause. */
export function describeClosed({ containerName, executables }: ContainerConditions): string | undefined {
  if (executables === undefined) return undefined;
  const rank = (path: string): number => Number(dangerOf(path) === undefined);
  const paths = entriesOf(executables, 'allowedInScripts').toSorted((one, other) => rank(one) - rank(other));
  const more =
    paths.length > SHOWN_PATHS ? ` and ${paths.length - SHOWN_PATHS} more in allowedInScripts` : '';
  const shown = paths.slice(0, SHOWN_PATHS).join(', ') + more;
  const programs = paths.length === 0 ? '' : `the application may not start ${shown}, and `;
  return escapeUnprintable(`${programs}kubectl exec into container ${containerName} is denied`);
}

/** What writing the conditions does, with each command that they list. */
export function describeConditions(container: ContainerConditions): string[] {
  const closed = describeClosed(container);
  if (closed === undefined) return [];
  const { allowedCommands = [], allowedShellCommands = [], violationArguments } = container.executables ?? {};
  const lines = [`In protect mode, ${closed}.`];
  for (const command of allowedCommands)
    lines.push(`  This command stays allowed: ${formatCommand(command)}`);
  for (const entry of allowedShellCommands) {
    const values = entry.includes(PLACEHOLDER) ? ', with a value for each placeholder' : '';
    lines.push(escapeUnprintable(`  This shell command stays allowed${values}: ${entry}`));
  }
  lines.push(...describeInterpreters(container));
  if (violationArguments === 'Record') lines.push(`  ${RECORDED}`);
  return lines;
}

/** An indented line for each interpreter that conditions leave to the application. */
export function describeInterpreters({ executables }: ContainerConditions): string[] {
  return (executables?.allowed ?? [])
    .filter((path) => dangerOf(path)?.class === 'interpreter')
    .map((path) => escapeUnprintable(`  ${path} stays allowed: the application can run any code with it.`));
}

/** Why a container gets no conditions, or what they leave open or may break. */
export function conditionWarnings({ containerName, obstacle, findings }: ContainerConditions): string[] {
  const texts = obstacle === undefined ? findings.map(describeFinding) : [describeObstacle(obstacle)];
  return texts.map((text) => escapeUnprintable(`container ${containerName}: ${text}`));
}

function describeObstacle(obstacle: Obstacle): string {
  switch (obstacle.kind) {
    case 'noCallers':
      return `an earlier version learned ${obstacle.paths.join(', ')} without callers; complete the upgrade, delete the proposal and restart the workload`;
    case 'noStart':
      return 'no start was seen, so the programs of start-up are not known; restart the workload';
    case 'noPodSpec':
      return "the commands of its probes and hooks are not known without the workload's pod spec; kubectl must be able to read the workload, and agent promote needs --workload";
    case 'injected':
      return "it is not restricted: the workload's pod spec does not have it, so its probes and hooks are not known";
    case 'hostFiles':
      return 'it is not restricted: it runs programs of the host, which look like the container runtime';
    case 'tooManyCommands':
      return 'it is not restricted: it needs more commands than a policy can list';
  }
}

const SHELL_CAUSES = {
  varies: 'with commands that vary; if they should not, state its commands with proposal allow --command',
  notRecorded:
    'and no command was recorded; for a constant "-c COMMAND", enable learning.commands (--learn-commands), delete the proposal and restart the workload',
  outside: 'below a probe, a hook or kubectl exec, where shell commands are never recorded',
  launcher: 'and the application may start that',
} as const;

export function describeFinding(finding: ConditionFinding): string {
  switch (finding.kind) {
    case 'noApplication':
      return 'the application was not identified among the running processes, so only shells, launchers and probes are restricted';
    case 'scheduler':
      return 'it runs cron, whose jobs are denied unless they ran during learning';
    case 'openShell':
      return `${finding.path} stays allowed, with all that it starts: ${finding.neededBy} runs it ${SHELL_CAUSES[finding.cause]}`;
    case 'inputShell':
      return `${formatCommand(finding)} starts a shell that reads its input, so the application and kubectl exec can still run script programs through it`;
    case 'longCommand':
      return `its ${finding.handler} is too long to compare, so kubectl exec may run every command that begins with ${formatCommand({ command: finding.command })}; to close that, move it into a script`;
    case 'writableScript':
      return `${formatCommand(finding)} reads a file that the container can write, so the application can run any script program through it`;
    case 'leftOutText':
      return `the shell command \`${finding.text}\` is left out as a possible attack, because ${finding.why}. To state the commands yourself, use proposal allow --command`;
    case 'unlistableText':
      return `shell commands such as \`${finding.text}\` will be denied, because ${finding.why}. To list them, use proposal allow --command. Promoting without --restrict leaves the shell to an injection too`;
    case 'credentialText': {
      const { text, why, wider } = finding;
      const denial = `the shell command \`${text}\` will be denied, because ${why}`;
      if (wider?.settings.allowedShellCommands === undefined) return denial;
      const entries = wider.settings.allowedShellCommands.map((entry) => `\`${entry}\``);
      return `${denial}. Or add ${entries.join(', ')} to allowedShellCommands with policy set, at the cost that ${wider.costs.join('; ')}`;
    }
    case 'textCaveat':
      return `in the shell command \`${finding.text}\`, ${finding.caveat}`;
    case 'textsNotKept':
      return `at least ${finding.count} of the shell commands of ${finding.caller} could not be kept, being too long or too many; each will be denied unless it fits a listed one`;
    case 'receiverHasShell':
      return `a listed shell command starts ${finding.paths.join(', ')}, which may start a shell with any command; check that no value reaches that shell`;
    case 'undeclared':
      return `its pods ran probes or hooks with ${finding.programs.join(', ')}, which the pod spec does not have; if admission changes their commands, those are denied`;
    case 'keepsRunning':
      return `a process keeps running ${finding.paths.join(', ')}, and may start every script program; if that is the application, conditions do not confine it`;
    case 'leftOut':
      return `left out, because only kubectl exec ran them: ${finding.paths.join(', ')}`;
    case 'unattributed':
      return `kept, because a probe or hook may need them; remove from the proposal those that a person ran with kubectl exec: ${finding.paths.join(', ')}`;
    case 'unknownCaller':
      return `their callers are not known, so they stay allowed, and cannot start script programs: ${finding.paths.join(', ')}`;
    case 'writable':
      return `drift: Deny stops them if the container wrote them outside a volume: ${finding.paths.join(', ')}`;
  }
}
