import type { Writable } from '@runtime-enforcer/api/base/writable';
import { type AgentPlacement, parseAgentPlacement } from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import { parseLabelSelector } from '@runtime-enforcer/kube/label-selector-text';
import {
  expected,
  type FlagSpecs,
  KUBECONFIG_FLAG,
  parseDurationMs,
  parseFlags,
  parsePort,
} from '@runtime-enforcer/flags/command-line';

const OUTPUTS = ['text', 'json'] as const;

/** The flags of the debugger. Most have an environment variable; the flag takes precedence. */
export const FLAGS = {
  once: { help: 'compare once and exit; the exit code is 3 if there are differences', default: 'false' },
  output: { value: OUTPUTS.join('|'), short: 'o', help: 'output format', default: 'text' },
  interval: { value: 'TIME', help: 'how often to compare', env: 'DEBUGGER_INTERVAL', default: '10s' },
  'grpc-port': {
    value: 'PORT',
    help: "the port of the agents' gRPC API",
    env: 'DEBUGGER_GRPC_PORT',
    default: '50051',
  },
  'agent-label-selector': {
    value: 'SELECTOR',
    help: "the label selector that finds the agents' pods",
    env: 'DEBUGGER_AGENT_LABEL_SELECTOR',
    default: 'app.kubernetes.io/component=agent',
  },
  'agent-placement': {
    value: 'JSON',
    help: "the agents' nodeSelector and nodeSelectorTerms; if set, only the nodes that match them need an agent",
    env: 'DEBUGGER_AGENT_PLACEMENT',
  },
  'cert-dir': {
    value: 'DIR',
    help: 'the directory with tls.crt, tls.key and ca.crt for calls to the agents',
    env: 'DEBUGGER_CERT_DIR',
    default: '/etc/runtime-enforcer/certs',
  },
  'agent-server-name': {
    value: 'NAME',
    help: "the DNS name that every agent's certificate must have; by default, that of its own pod",
    env: 'DEBUGGER_AGENT_SERVER_NAME',
  },
  kubeconfig: KUBECONFIG_FLAG,
} satisfies FlagSpecs;

export interface DebuggerOptions {
  /** If true, the debugger compares once and exits. */
  readonly once: boolean;
  readonly output: (typeof OUTPUTS)[number];
  readonly intervalMs: number;
  readonly grpcPort: number;
  readonly agentSelector: LabelSelector;
  /** The nodes on which the agent's DaemonSet may run. Without it, every node needs an agent. */
  readonly agentPlacement?: AgentPlacement;
  readonly certificateDirectory: string;
  /** The DNS name that every agent's certificate must have. By default, each certificate must name the agent's pod. */
  readonly agentServerName?: string;
  /** The path of a kubeconfig file. Without it, the debugger uses the service account of its pod. */
  readonly kubeconfig?: string;
  /** The namespace in which the debugger and the agents run. */
  readonly podNamespace?: string;
}

/**
 * Reads the debugger's options from the command line and the environment.
 *
 * @throws UsageError for an invalid value. The message names the flag, and the variable if the value came from there.
 */
export function readDebuggerOptions(
  args: readonly string[],
  environment: Readonly<NodeJS.ProcessEnv>,
): DebuggerOptions {
  const flags = parseFlags(args, FLAGS, { environment });
  const kubeconfig = flags.text('kubeconfig');
  const agentServerName = flags.text('agent-server-name');
  const agentPlacement = flags.parse('agent-placement', (text) =>
    text === '' ? undefined : parseAgentPlacement(text),
  );
  const { POD_NAMESPACE: podNamespace } = environment;
  const options: Writable<DebuggerOptions> = {
    once: flags.isTrue('once'),
    output: flags.choice('output', OUTPUTS),
    intervalMs: flags.parse('interval', parseDurationMs),
    grpcPort: flags.parse('grpc-port', parsePort),
    agentSelector: flags.parse('agent-label-selector', (text) => {
      const selector = parseLabelSelector(text);
      return selector.length > 0 ? selector : expected('labels that only the agent pods have');
    }),
    certificateDirectory: flags.text('cert-dir'),
  };
  if (agentPlacement) options.agentPlacement = agentPlacement;
  if (agentServerName) options.agentServerName = agentServerName;
  if (kubeconfig) options.kubeconfig = kubeconfig;
  if (podNamespace) options.podNamespace = podNamespace;
  return options;
}
