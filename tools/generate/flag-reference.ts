import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { COMMANDS } from '@runtime-enforcer/agent/commands/command';
import { CLUSTER_FLAGS } from '@runtime-enforcer/agent/options/cluster-options';
import { NODE_FLAGS, STANDALONE_FLAGS } from '@runtime-enforcer/agent/options/run-options';
import { FLAGS as CONTROLLER_FLAGS } from '@runtime-enforcer/controller/options';
import { FLAGS as DEBUGGER_FLAGS } from '@runtime-enforcer/debugger/options';
import type { FlagSpecs } from '@runtime-enforcer/flags/command-line';
import { REPOSITORY } from '../host/repository.ts';
import { toPage, toSentence } from './markdown.ts';

interface FlagGroup {
  readonly command: string;
  readonly title: string;
  readonly help?: string;
  readonly flags: FlagSpecs;
}

export const FLAG_GROUPS: readonly FlagGroup[] = [
  { command: 'agent', title: 'The agent', flags: NODE_FLAGS },
  { command: 'agent', title: 'The agent on Kubernetes', flags: CLUSTER_FLAGS },
  { command: 'agent', title: 'The standalone agent', flags: STANDALONE_FLAGS },
  ...Object.entries(COMMANDS).map(([name, { help, flags }]) => ({
    command: `agent ${name}`,
    title: `\`agent ${name}\``,
    help,
    flags,
  })),
  { command: 'controller', title: 'The controller', flags: CONTROLLER_FLAGS },
  { command: 'debugger', title: 'The debugger', flags: DEBUGGER_FLAGS },
];

const INTRODUCTION = `\`\`\`yaml
agent:
  args: [--capacity=131072]
\`\`\`

This page lists the command-line flags and the environment variables of the agent and the controller. The chart sets most
flags from its [values](../../charts/runtime-enforcer/README.md). To set another flag, add it to the value \`agent.args\` or
\`controller.args\`, as in the example above. If you set both a flag and its environment variable, the flag takes precedence.

For the options of the kubectl plugin, see [Commands](commands.md).`;

/** The descriptions of the environment variables that have no flag. */
const VARIABLES: Readonly<Record<string, string>> = {
  KUBERNETES_SERVICE_HOST:
    'The kubelet sets this variable in every pod. If it is not set, the program needs `--kubeconfig` to reach a cluster.',
  NODE_NAME: "The name of the agent's node. `--node-name` takes precedence.",
  NOTIFY_SOCKET: 'systemd sets this variable. The agent reports through this socket that it is ready.',
  NRI_FAILOPEN:
    'With `true`, a container starts even if the agent cannot apply its policy, and that policy then does not check it. Otherwise the agent prevents the container from starting, with [some exceptions](agent.md#refused-containers).',
  POD_NAME:
    'The name of the pod that the program runs in. The agent uses it to find its DaemonSet, and stops enforcing on its node when that DaemonSet is deleted.',
  POD_NAMESPACE:
    "The namespace in which Runtime Enforcer is installed. No policy applies to [Runtime Enforcer's own pods](security.md#the-products-own-pods) there.",
  POD_UID: "The UID of the agent's own pod. The agent applies no policy to that pod.",
  POLICY_FAILOPEN:
    'Whether a container starts if its pod names a policy that does not exist: `true` or `false`. If this variable is not set, `NRI_FAILOPEN` decides.',
  RUNTIME_ENFORCER_NATIVE:
    'The path from which the agent loads its native Node.js addon, instead of the default path.',
};
/**
 * Matches the variables that docs/reference/telemetry.md describes, and that the page of flags therefore leaves out.
 */
const TELEMETRY_VARIABLE = /OTEL_|OTLP_|_PROXY$|^(OTLP|PROXY)$/i;

const SOURCES = '{agent,controller,debugger,lib/*}/src/**/*.ts';
const VARIABLE_READS = [
  /\b(?:environment|env)\['([A-Z_]+)'\]/g,
  /(?<=\{[^{}]*)\b([A-Z]+_[A-Z_]+)(?=[^{}]*\} = environment\b)/g,
  /'((?:OTEL|RUNTIME_ENFORCER)_[A-Z_]+)'/g,
];
const EXPORTER_SETTING = /exporterVariable\(environment, '([A-Z_]+)'\)/g;

/**
 * Searches the source code of the agent, the controller, the debugger and lib/ for the environment variables it reads.
 */
export function findVariables(root = REPOSITORY, sources = SOURCES): string[] {
  const source = globSync(sources, { cwd: root })
    .filter((file) => !/\.test\.ts$|\/testing\//.test(file))
    .map((file) => readFileSync(join(root, file), 'utf8'))
    .join('\n');
  const found = (pattern: RegExp): string[] => Array.from(source.matchAll(pattern), ([, name = '']) => name);
  const exporter = found(EXPORTER_SETTING).map((setting) => `OTEL_EXPORTER_OTLP_${setting}`);
  return [...new Set([...VARIABLE_READS.flatMap(found), ...exporter])].toSorted();
}

/**
 * Returns the page docs/reference/flags.md.
 *
 * @throws Error if a program reads a variable that has no description in `VARIABLES`
 */
export function flagReference(): string {
  const groups = FLAG_GROUPS.filter(({ command }) => command !== 'debugger').flatMap(
    ({ title, help, flags }) => [
      `## ${title}`,
      ...(help === undefined ? [] : [toSentence(help)]),
      describeFlags(flags),
    ],
  );
  const variables = findVariables()
    .filter((name) => !TELEMETRY_VARIABLE.test(name))
    .map((name) => {
      const description = VARIABLES[name];
      if (description === undefined)
        throw new Error(`describe the variable ${name} in ${import.meta.filename}`);
      return `- \`${name}\`: ${description}`;
    });
  return toPage('Flags and variables', "the programs' flags", [
    INTRODUCTION,
    ...groups,
    '## Environment variables',
    variables.join('\n'),
    '[Telemetry](telemetry.md#environment-variables) lists the variables that configure the export to an OpenTelemetry Collector.',
  ]);
}

/** Returns the Markdown list of the debugger's flags, for docs/development/debugger.md. */
export function debuggerFlagList(): string {
  return describeFlags(DEBUGGER_FLAGS);
}

function describeFlags(flags: FlagSpecs): string {
  const items = Object.entries(flags).map(([name, { short, value, help, default: standard, env }]) => {
    const usage = `${short === undefined ? '' : `-${short}, `}--${name}${value === undefined ? '' : ` ${value}`}`;
    const byDefault = standard === undefined ? '' : ` Default: \`${standard}\`.`;
    return `- \`${usage}\`: ${toSentence(help)}${byDefault}${env === undefined ? '' : ` Variable: \`${env}\`.`}`;
  });
  return items.join('\n');
}
