import type { Writable } from '@runtime-enforcer/api/base/writable';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import { formatFlags, parseFlags, type Flags } from '@runtime-enforcer/flags/command-line';
import { CLUSTER_FLAGS } from '../options/cluster-options.ts';
import { NODE_FLAGS, readRunOptions, type RunOptions, STANDALONE_FLAGS } from '../options/run-options.ts';
import type { PromoteOptions } from './promote.ts';

const OVERRIDES = ['monitor', 'off', 'clear'] as const;
const STATE_FLAG = { 'state-dir': NODE_FLAGS['state-dir'] };

export const COMMANDS = {
  check: {
    help: 'Check whether this node can run the agent',
    flags: { 'nri-socket-path': NODE_FLAGS['nri-socket-path'] },
  },
  status: {
    help: 'Show what the agent of this node enforces',
    flags: { ...STATE_FLAG, json: { help: 'print JSON' } },
  },
  promote: {
    help: 'Convert the proposals in FILE to policies',
    flags: {
      mode: { value: POLICY_MODES.join('|'), help: 'the mode of the new policies (required)' },
      output: { value: 'FILE', help: 'write the policies to FILE; - is standard output', default: '-' },
      restrict: {
        help: 'forbid the application to start the programs that only start-up, probes and hooks need',
      },
      workload: {
        value: 'FILE',
        help: 'with --restrict: read the probes and hooks from this manifest of the pod or workload',
      },
      yes: { help: 'write a policy in protect mode even if it would deny a learned program' },
    },
  },
  override: {
    help: 'Switch all policies on this node to monitor mode, or suspend them, until you clear the override',
    flags: {
      mode: {
        value: OVERRIDES.join('|'),
        help: 'monitor lets all policies only report, off suspends them, and clear ends the override (required)',
      },
    },
  },
  release: {
    help: 'Stop enforcing on this node until you run "agent resume"; this works even if no agent is running',
    flags: STATE_FLAG,
  },
  resume: { help: 'Enforce the policies on this node again after "agent release"', flags: STATE_FLAG },
  mount: {
    help: 'Mount the BPF file system at /sys/fs/bpf if there is none; this needs CAP_SYS_ADMIN',
    flags: {},
  },
};
type CommandName = keyof typeof COMMANDS;
const COMMAND_NAMES = Object.keys(COMMANDS) as CommandName[];

/** A parsed command line. */
export type Command =
  | { readonly name: 'help'; readonly of?: CommandName }
  | { readonly name: 'version' | 'mount' }
  | { readonly name: 'run'; readonly options: RunOptions }
  | { readonly name: 'check'; readonly nriSocketPath: string }
  | { readonly name: 'status'; readonly stateDirectory: string; readonly format: 'text' | 'json' }
  | ({ readonly name: 'promote' } & PromoteOptions)
  | { readonly name: 'override'; readonly mode: (typeof OVERRIDES)[number] }
  | { readonly name: 'release' | 'resume'; readonly stateDirectory: string };

/** Parses the agent's command line. Throws a {@link UsageError} if it is invalid. */
export function readCommand(args: readonly string[], environment: NodeJS.ProcessEnv): Command {
  const [first, ...rest] = args;
  const name = COMMAND_NAMES.find((each) => each === first);
  if (name === undefined && first?.startsWith('-') === false)
    throw new UsageError(
      `unknown command ${JSON.stringify(first)}; expected one of ${COMMAND_NAMES.join(', ')}`,
    );
  if (args.includes('--help') || args.includes('-h'))
    return name === undefined ? { name: 'help' } : { name: 'help', of: name };
  if (first === '--version' || first === '-V') return { name: 'version' };
  if (name === undefined) return { name: 'run', options: readRunOptions(args, environment) };
  const maxOperands = name === 'promote' ? 1 : 0;
  const flags = parseFlags<string>(rest, COMMANDS[name].flags, { strict: true, maxOperands });
  switch (name) {
    case 'check':
      return { name, nriSocketPath: flags.text('nri-socket-path') };
    case 'status':
      return { name, stateDirectory: flags.text('state-dir'), format: flags.given('json') ? 'json' : 'text' };
    case 'promote':
      return { name, ...readPromoteOptions(flags) };
    case 'mount':
      return { name };
    case 'override':
      return { name, mode: flags.choice('mode', OVERRIDES) };
    case 'release':
    case 'resume':
      return { name, stateDirectory: flags.text('state-dir') };
  }
}

function readPromoteOptions(flags: Flags<string>): PromoteOptions {
  const [file] = flags.operands;
  if (file === undefined) throw new UsageError('promote needs a proposal file: agent promote FILE');
  const workloadFile = flags.given('workload');
  const restricts = flags.given('restrict') !== undefined;
  if (workloadFile !== undefined && !restricts) throw new UsageError('--workload needs --restrict');
  const options: Writable<PromoteOptions> = {
    file,
    mode: flags.choice('mode', POLICY_MODES),
    output: flags.text('output'),
  };
  if (restricts) options.restrict = { workloadFile };
  if (flags.given('yes') !== undefined) options.insists = true;
  return options;
}

/** Returns the help for a command, or for the agent itself if `command` is undefined. */
export function helpText(command?: CommandName): string {
  const usage = (name: CommandName): string => (name === 'promote' ? 'promote FILE' : name);
  if (command !== undefined) {
    const { help, flags } = COMMANDS[command];
    if (Object.keys(flags).length === 0) return `Usage: agent ${command}\n\n${help}.\n`;
    return `Usage: agent ${usage(command)} [options]\n\n${help}.\n\nOptions:\n${formatFlags(flags)}`;
  }
  return `Usage: agent [options]
       agent --policy-dir DIR [options]
       agent COMMAND [options]

The agent decides in the Linux kernel which programs each container of this node may start. It reads its policies from
the Kubernetes API server, or with --policy-dir from a directory.

Options on Kubernetes:
${formatFlags(CLUSTER_FLAGS)}
Options without Kubernetes:
${formatFlags(STANDALONE_FLAGS)}
Options with and without Kubernetes:
${formatFlags(NODE_FLAGS)}
Environment:
  NRI_FAILOPEN=true        let a container start unchecked if the agent cannot apply its policy
  POLICY_FAILOPEN=BOOL     whether a container starts if its policy does not exist (default: as NRI_FAILOPEN)
  POD_NAME, POD_NAMESPACE  the agent's own pod; if its DaemonSet is deleted, enforcement on this node ends

Commands:
${COMMAND_NAMES.map((name) => `  ${usage(name).padEnd(14)}${COMMANDS[name].help}`).join('\n')}

Run "agent COMMAND --help" for the options of a command.

On Kubernetes, the agent writes its log to standard output. Without Kubernetes, it writes its log to standard error, and
violations to standard output. Each line is a JSON object.

Exit codes: 0 success, 1 failure, 2 usage error.
`;
}
