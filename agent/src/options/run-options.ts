import { hostname } from 'node:os';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import {
  type Address,
  expected,
  type FlagSpecs,
  parseAddress,
  parseFlags,
  parseInteger,
} from '@runtime-enforcer/flags/command-line';
import { LOG_LEVELS, type LogLevel } from '@runtime-enforcer/telemetry/logger';
import { CLUSTER_FLAGS, readClusterOptions, type ClusterOptions } from './cluster-options.ts';

const ATTACHMENTS = ['auto', 'lsm', 'fmod_ret'] as const;
const DENIAL_ERRORS = ['auto', 'EPERM', 'EACCES'] as const;
const EXIT_ACTIONS = ['keep', 'release'] as const;

/** The lowest value that `--capacity` accepts, in paths. */
const MIN_CAPACITY = 1_024;
const MAX_CAPACITY = 16_777_216;

/**
 * The default of `--data-dir` if `--state-dir` is not given either. Unlike the default state directory in /run, it
 * survives a reboot.
 */
const DATA_DIRECTORY = '/var/lib/runtime-enforcer';

export const STANDALONE_FLAGS = {
  'policy-dir': { value: 'DIR', help: 'watch DIR and enforce the WorkloadPolicies in its YAML files' },
  'learn-dir': {
    value: 'DIR',
    help: 'learn which programs the containers without a policy start, and write proposals below DIR',
  },
  'data-dir': {
    value: 'DIR',
    help: `keep the last valid version of each policy in DIR (default: --state-dir if you give it, or else ${DATA_DIRECTORY})`,
  },
} satisfies FlagSpecs;

export const NODE_FLAGS = {
  'nri-socket-path': {
    value: 'PATH',
    help: 'the NRI socket of the container runtime',
    default: '/var/run/nri/nri.sock',
  },
  'nri-plugin-index': {
    value: 'NN',
    help: 'two digits that set when the runtime calls the agent among its NRI plugins; lower numbers come first, and 99 turns the gate off',
    default: '00',
  },
  'learn-commands': {
    help: 'also learn the shell commands that applications run; they can contain secrets',
  },
  'on-exit': {
    value: EXIT_ACTIONS.join('|'),
    help: 'when the agent is stopped gracefully, keep leaves the policies enforced in the kernel unless the DaemonSet of the agent is deleted, and release ends enforcement',
    default: 'keep',
  },
  'denial-error': {
    value: DENIAL_ERRORS.join('|'),
    help: 'the error that a process gets when its exec is denied; with auto, Node.js gets EACCES, and every other program gets EPERM',
    default: 'auto',
  },
  capacity: {
    value: 'PATHS',
    help: 'how many allowed paths of ordinary length the kernel can hold, for all policies of the node together (default: 65536)',
  },
  attachment: {
    value: ATTACHMENTS.join('|'),
    help: 'how the eBPF program attaches to the kernel; auto prefers the BPF LSM, and falls back to fmod_ret',
    default: 'auto',
  },
  'metrics-bind-address': { value: 'HOST:PORT', help: 'serve Prometheus metrics at HOST:PORT/metrics' },
  'violations-file': {
    value: 'FILE',
    help: 'also write violations to FILE; it is rotated at 10 MiB, and five files are kept',
  },
  'state-dir': {
    value: 'DIR',
    help: 'the directory in which the agent keeps its state',
    default: '/run/runtime-enforcer',
  },
  'node-name': {
    value: 'NAME',
    help: 'the name of this node (default: the variable NODE_NAME, or else the host name)',
    mayBeEmpty: true,
  },
  'log-level': { value: LOG_LEVELS.join('|'), help: 'minimum log level', default: 'info' },
} satisfies FlagSpecs;

const RUN_FLAGS = { ...STANDALONE_FLAGS, ...CLUSTER_FLAGS, ...NODE_FLAGS };

export interface RunOptions {
  /**
   * The options for running in a cluster. If this field is set, `policyDirectory`, `dataDirectory` and `learnDirectory`
   * are undefined.
   */
  readonly cluster?: ClusterOptions;
  readonly policyDirectory?: string;
  readonly dataDirectory?: string;
  readonly learnDirectory?: string;
  readonly learnCommands?: true;
  readonly violationsFile?: string;
  readonly nriSocketPath: string;
  readonly nriPluginIndex: string;
  readonly onExit: (typeof EXIT_ACTIONS)[number];
  /** The value of `--capacity`, which sizes the BPF maps. Without it, `DEFAULT_CAPACITY` in load-plan.ts applies. */
  readonly capacity?: number;
  /** The error that a denied exec returns. The default is `EPERM`. */
  readonly denialError?: (typeof DENIAL_ERRORS)[number];
  readonly attachment: (typeof ATTACHMENTS)[number];
  readonly metricsAddress?: Address;
  readonly stateDirectory: string;
  readonly logLevel: LogLevel;
  /** Whether a container may start unchecked if the agent cannot apply its policy (`NRI_FAILOPEN`). */
  readonly failOpen: boolean;
  /** Whether a container may start if its policy does not exist (`POLICY_FAILOPEN`). It defaults to `failOpen`. */
  readonly policyFailOpen?: boolean;
  readonly nodeName: string;
}

const GATE_PLUGIN_INDEX = '99';

/** Reads the options with which the agent runs when no command is given. Throws a {@link UsageError}. */
export function readRunOptions(args: readonly string[], environment: NodeJS.ProcessEnv): RunOptions {
  const flags = parseFlags(args, RUN_FLAGS, { strict: true });
  const policyDirectory = flags.given('policy-dir');
  const learnDirectory = flags.given('learn-dir');
  const violationsFile = flags.given('violations-file');
  const isStandalone = policyDirectory !== undefined || learnDirectory !== undefined;
  for (const name of Object.keys(CLUSTER_FLAGS) as (keyof typeof CLUSTER_FLAGS)[]) {
    if (isStandalone && flags.given(name) !== undefined)
      throw new UsageError(`--${name} is for Kubernetes and conflicts with --policy-dir and --learn-dir`);
  }
  const options: Writable<RunOptions> = {
    nriSocketPath: flags.text('nri-socket-path'),
    nriPluginIndex: flags.parse('nri-plugin-index', (text) =>
      /^[0-9]{2}$/.test(text) ? text : expected('two digits, such as 00'),
    ),
    onExit: flags.choice('on-exit', EXIT_ACTIONS),
    attachment: flags.choice('attachment', ATTACHMENTS),
    stateDirectory: flags.text('state-dir'),
    logLevel: flags.choice('log-level', LOG_LEVELS),
    // Only the exact value `true` lets containers start unchecked, so that a typo fails closed.
    failOpen: environment['NRI_FAILOPEN'] === 'true',
    nodeName: [flags.given('node-name'), environment['NODE_NAME']].find(Boolean) ?? hostname(),
  };
  if (!isStandalone) {
    const cluster: Writable<ClusterOptions> = readClusterOptions(flags, environment);
    // With the same index, the runtime may call the gate before the agent. The gate would then refuse every container.
    if (options.nriPluginIndex === GATE_PLUGIN_INDEX) delete cluster.gate;
    options.cluster = cluster;
  }
  if (policyDirectory) {
    options.policyDirectory = policyDirectory;
    options.dataDirectory = flags.given('data-dir') ?? flags.given('state-dir') ?? DATA_DIRECTORY;
  }
  if (learnDirectory) options.learnDirectory = learnDirectory;
  if (flags.given('learn-commands')) options.learnCommands = true;
  if (violationsFile) options.violationsFile = violationsFile;
  if (flags.given('capacity'))
    options.capacity = flags.parse('capacity', (text) => parseInteger(text, MIN_CAPACITY, MAX_CAPACITY));
  if (flags.given('denial-error')) options.denialError = flags.choice('denial-error', DENIAL_ERRORS);
  if (flags.given('metrics-bind-address'))
    options.metricsAddress = flags.parse('metrics-bind-address', parseAddress);
  if (environment['POLICY_FAILOPEN']) options.policyFailOpen = environment['POLICY_FAILOPEN'] === 'true';
  return options;
}
