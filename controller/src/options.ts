import type { Writable } from '@runtime-enforcer/api/base/writable';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import { type AgentPlacement, parseAgentPlacement } from '@runtime-enforcer/api/status/nodes/agent-placement';
import {
  parseWorkloadTypes,
  WORKLOAD_KINDS_FLAG,
  type WorkloadType,
} from '@runtime-enforcer/api/resources/workload-type';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import {
  CERTIFICATE_FILE_NAMES,
  type CertificateFileNames,
} from '@runtime-enforcer/certs/certificate-directory';
import { LEASE_TIMINGS, type LeaseTimings } from '@runtime-enforcer/kube/lease-elector';
import { parseLabelSelector } from '@runtime-enforcer/kube/label-selector-text';
import { LOG_LEVELS, type LogLevel } from '@runtime-enforcer/telemetry/logger';
import {
  type InvalidOtlpOptions,
  type OtlpOptions,
  readOtlpOptions,
} from '@runtime-enforcer/telemetry/otlp-options';
import {
  type Address,
  expected,
  type Flags,
  type FlagSpecs,
  KUBECONFIG_FLAG,
  OTLP_FLAGS,
  parseAddress,
  parseDurationMs,
  parseFlags,
  parseNamespaces,
  parseOptionalAddress,
  parsePort,
} from '@runtime-enforcer/flags/command-line';
import { UNKNOWN_POLICY_ACTIONS, type UnknownPolicyAction } from './admission/policy-label.ts';

/**
 * The lifetime of the built-in CA must be at least this many times the lifetime of a certificate. The next CA is
 * created when a quarter of the current CA's lifetime is left, so each certificate that is issued before then gets its
 * full lifetime.
 */
const MIN_CERTIFICATES_PER_AUTHORITY = 4;
const MAX_LIFETIME_MS = 100 * 365 * 24 * 3_600_000;
const TAINT_KEY = /^([a-z\d]([a-z\d.-]*[a-z\d])?\/)?[A-Za-z\d]([\w.-]{0,61}[A-Za-z\d])?$/;

export const FLAGS = {
  'metrics-bind-address': {
    value: 'HOST:PORT',
    help: 'the address on which to serve /metrics; 0 turns the metrics off',
    default: '0',
  },
  'metrics-secure': { help: 'serve metrics over TLS, to authorized clients only', default: 'true' },
  'metrics-cert-path': {
    value: 'DIR',
    help: 'the directory with the certificate for /metrics (default: --webhook-cert-path)',
  },
  'metrics-cert-name': {
    value: 'NAME',
    help: 'the name of the certificate file in --metrics-cert-path',
    default: 'tls.crt',
  },
  'metrics-cert-key': {
    value: 'NAME',
    help: 'the name of the key file in --metrics-cert-path',
    default: 'tls.key',
  },
  'health-probe-bind-address': {
    value: 'HOST:PORT',
    help: 'the address on which to serve /healthz and /readyz; 0 turns them off',
    default: ':8081',
  },
  'leader-elect': {
    help: 'elect a leader among the replicas, so that only one of them writes statuses and promotes proposals',
    default: 'false',
  },
  'leader-elect-lease-duration': {
    value: 'TIME',
    help: 'how long the other replicas wait before they take over a lease that the leader has not renewed',
    default: `${LEASE_TIMINGS.leaseMs}ms`,
  },
  'leader-elect-renew-deadline': {
    value: 'TIME',
    help: 'how long the leader keeps working while it cannot renew its lease',
    default: `${LEASE_TIMINGS.renewDeadlineMs}ms`,
  },
  'leader-elect-retry-period': {
    value: 'TIME',
    help: 'how often a replica tries to acquire or renew the lease',
    default: `${LEASE_TIMINGS.retryMs}ms`,
  },
  'webhook-cert-path': {
    value: 'DIR',
    help: "the directory with the webhooks' certificate, key and ca.crt",
    default: '/tmp/k8s-webhook-server/serving-certs',
  },
  'webhook-cert-name': {
    value: 'NAME',
    help: 'the name of the certificate file in --webhook-cert-path',
    default: 'tls.crt',
  },
  'webhook-cert-key': {
    value: 'NAME',
    help: 'the name of the key file in --webhook-cert-path',
    default: 'tls.key',
  },
  'webhook-bind-address': {
    value: 'HOST:PORT',
    help: 'the address on which to serve the admission webhooks',
    default: ':9443',
  },
  'webhook-shutdown-delay': {
    value: 'TIME',
    help: 'how long the controller keeps answering the webhooks after SIGTERM',
    default: '0s',
  },
  'workload-kinds': WORKLOAD_KINDS_FLAG,
  'report-missing-csi-driver': {
    help: "record an Event on agent pods whose node lacks cert-manager's CSI driver",
    default: 'false',
  },
  'agent-placement': {
    value: 'JSON',
    help: "the agents' nodeSelector and nodeSelectorTerms; if set, only the nodes that match them need an agent",
  },
  'startup-taint': {
    value: 'KEY',
    help: 'remove the taint with this key from each node once its agent enforces the policies',
  },
  'enable-http2': {
    help: 'this flag must be false, because the controller serves only HTTP/1.1',
    default: 'false',
  },
  'admission-wait-for-agent': {
    help: 'refuse to bind a pod with a policy in protect mode to a new node until the agent of that node is ready',
    default: 'false',
  },
  'admission-unknown-policy': {
    value: UNKNOWN_POLICY_ACTIONS.join('|'),
    help: 'whether a new pod that names a missing policy is admitted with a warning, or refused while a controller is running',
    default: 'warn',
  },
  'exempt-namespaces': {
    value: 'NAME,...',
    help: 'namespaces that, like kube-system, get a cluster policy only if its selector lists them by name',
  },
  'max-pause': {
    value: 'TIME',
    help: 'the longest pause that a user with the verb pause can request; the controller shortens longer ones',
    default: '4h',
  },
  'session-config-map': {
    value: 'NAME',
    help: 'record who runs kubectl exec and kubectl debug in this ConfigMap; without this flag, no user is recorded',
  },
  'open-reports-managed-by': {
    value: 'NAME',
    help: 'turn on OpenReports reports, with NAME in their label app.kubernetes.io/managed-by',
  },
  'wp-status-reconciler-agent-grpc-port': {
    value: 'PORT',
    help: "the port of the agents' gRPC API",
    default: '50051',
  },
  'wp-status-reconciler-update-interval': {
    value: 'TIME',
    help: "the interval of the regular updates of each policy's status (required)",
  },
  'wp-status-reconciler-agent-label-selector': {
    value: 'SELECTOR',
    help: "the label selector that finds the agents' pods",
    default: 'app.kubernetes.io/component=agent',
  },
  'wp-status-reconciler-agent-grpc-mtls-enabled': {
    help: 'call the agents, with mutual TLS; with false, the controller gets no reports from them',
    default: 'true',
  },
  'wp-status-reconciler-agent-grpc-mtls-cert-dir': {
    value: 'DIR',
    help: 'the directory with tls.crt, tls.key and ca.crt for calls to the agents',
    default: '/etc/runtime-enforcer/certs',
  },
  'wp-status-reconciler-agent-grpc-server-name': {
    value: 'NAME',
    help: 'the DNS name that the certificate of every agent must have (default: POD.NAMESPACE of that agent)',
  },
  'generated-certificates-release': {
    value: 'NAME',
    help: "issue and renew the certificates of this Helm release, as Secrets in the controller's namespace",
  },
  'generated-certificates-cluster-domain': {
    value: 'DOMAIN',
    help: 'the DNS domain of the cluster, for the names in the generated certificates',
    default: 'cluster.local',
  },
  'generated-certificates-authority-lifetime': {
    value: 'TIME',
    help: 'how long a generated CA is valid; its successor is published in the last quarter of that time',
    default: '8736h',
  },
  'generated-certificates-lifetime': {
    value: 'TIME',
    help: "how long a component's generated certificate is valid; it is renewed in the last third of that time",
    default: '720h',
  },
  'log-level': { value: LOG_LEVELS.join('|'), help: 'minimum log level', default: 'info' },
  ...OTLP_FLAGS,
  kubeconfig: KUBECONFIG_FLAG,
} satisfies FlagSpecs;

type ControllerFlags = Flags<keyof typeof FLAGS>;

export interface ControllerOptions {
  /** The path of a kubeconfig file. Without it, the controller uses its pod's service account. */
  readonly kubeconfig?: string;
  readonly logLevel: LogLevel;
  readonly health: Address | undefined;
  readonly metrics: {
    readonly address: Address | undefined;
    readonly secure: boolean;
    readonly certificates: CertificateLocation;
  };
  /** The timings of the leader election, or undefined if the election is turned off. */
  readonly election: LeaseTimings | undefined;
  readonly webhook: {
    readonly address: Address;
    readonly certificates: CertificateLocation;
    readonly waitsForAgent: boolean;
    readonly unknownPolicy: UnknownPolicyAction;
    readonly customWorkloads: readonly WorkloadType[];
    readonly shutdownDelayMs: number;
  };
  /**
   * The name of the ConfigMap, in the controller's namespace, that records who runs `kubectl exec`. If this is
   * undefined, those users are not recorded.
   */
  readonly sessionConfigMap?: string;
  readonly reportsMissingDriver: boolean;
  /** The node selector and affinity of the agents' DaemonSet. If undefined, an agent is expected on every node. */
  readonly agentPlacement?: AgentPlacement;
  /**
   * The key of the taint that keeps pods off a new node. The controller removes the taint once the node's agent is
   * ready. If this is undefined, no taint is removed.
   */
  readonly startupTaint?: string;
  readonly exemptNamespaces: readonly string[];
  readonly maxPauseMs: number;
  readonly status: {
    readonly intervalMs: number;
    readonly agentPort: number;
    readonly agentSelector: string;
    /** The directory with the client certificate for calls to the agents. Without it, the agents are not called. */
    readonly agentCertificateDirectory?: string;
    /**
     * The DNS name that the controller expects in every agent's certificate. If this is undefined, each agent's
     * certificate must name that agent's pod.
     */
    readonly agentServerName?: string;
  };
  /**
   * The options for the TLS certificates that the controller issues itself. If this is undefined, the controller issues
   * none, and another tool such as cert-manager must provide them.
   */
  readonly generatedCertificates?: {
    readonly release: string;
    readonly clusterDomain: string;
    readonly authorityLifetimeMs: number;
    readonly lifetimeMs: number;
  };
  /**
   * The value of the label `app.kubernetes.io/managed-by` on the `Report` objects of the OpenReports API. If this is
   * undefined, the controller writes no such objects.
   */
  readonly reportsManagedBy?: string;
  readonly otlp?: OtlpOptions | InvalidOtlpOptions;
  /** The name of the controller's own pod. */
  readonly podName?: string;
  readonly podNamespace?: string;
}

export interface CertificateLocation {
  readonly directory: string;
  readonly names: CertificateFileNames;
}

/**
 * Reads the controller's options from the command line and the environment.
 * @throws UsageError if a flag is unknown or has an invalid value
 */
export function readControllerOptions(
  args: readonly string[],
  environment: Readonly<NodeJS.ProcessEnv>,
): ControllerOptions {
  const flags = parseFlags(args, FLAGS);
  if (flags.isTrue('enable-http2'))
    throw new UsageError('--enable-http2: HTTP/2 is not supported; remove the flag');
  const certificates = (server: 'webhook' | 'metrics'): CertificateLocation => ({
    directory: flags.text(`${server}-cert-path`),
    names: {
      ...CERTIFICATE_FILE_NAMES,
      certificate: flags.text(`${server}-cert-name`),
      key: flags.text(`${server}-cert-key`),
    },
  });
  const kubeconfig = flags.text('kubeconfig');
  const agentCertificateDirectory = flags.text('wp-status-reconciler-agent-grpc-mtls-cert-dir');
  const sessionConfigMap = flags.text('session-config-map');
  const reportsManagedBy = flags.parse('open-reports-managed-by', (text) =>
    text === '' || isDnsLabel(text) ? text : expected('a name such as runtime-enforcer'),
  );
  const startupTaint = flags.parse('startup-taint', (text) =>
    text === '' || TAINT_KEY.test(text) ? text : expected('the key of a taint, without value and effect'),
  );
  const agentPlacement = flags.parse('agent-placement', (text) =>
    text === '' ? undefined : parseAgentPlacement(text),
  );
  const agentServerName = flags.text('wp-status-reconciler-agent-grpc-server-name');
  const generatedCertificates = readGeneratedCertificates(flags);
  const otlp = readOtlpOptions(flags.given, environment);
  const { POD_NAME: podName, POD_NAMESPACE: podNamespace } = environment;
  flags.parse('wp-status-reconciler-agent-label-selector', parseLabelSelector);
  const status: Writable<ControllerOptions['status']> = {
    intervalMs: flags.parse('wp-status-reconciler-update-interval', parseDurationMs),
    agentPort: flags.parse('wp-status-reconciler-agent-grpc-port', parsePort),
    agentSelector: flags.text('wp-status-reconciler-agent-label-selector'),
  };
  if (flags.isTrue('wp-status-reconciler-agent-grpc-mtls-enabled'))
    status.agentCertificateDirectory = agentCertificateDirectory;
  if (agentServerName) status.agentServerName = agentServerName;
  const options: Writable<ControllerOptions> = {
    logLevel: flags.choice('log-level', LOG_LEVELS),
    health: flags.parse('health-probe-bind-address', parseOptionalAddress),
    metrics: {
      address: flags.parse('metrics-bind-address', parseOptionalAddress),
      secure: flags.isTrue('metrics-secure'),
      certificates: certificates(flags.text('metrics-cert-path') === '' ? 'webhook' : 'metrics'),
    },
    election: flags.isTrue('leader-elect') ? readLeaseTimings(flags) : undefined,
    webhook: {
      address: flags.parse('webhook-bind-address', parseAddress),
      certificates: certificates('webhook'),
      unknownPolicy: flags.choice('admission-unknown-policy', UNKNOWN_POLICY_ACTIONS),
      waitsForAgent: flags.isTrue('admission-wait-for-agent'),
      customWorkloads: flags.parse('workload-kinds', parseWorkloadTypes),
      shutdownDelayMs: flags.parse('webhook-shutdown-delay', (text) =>
        text === '0s' ? 0 : parseDurationMs(text),
      ),
    },
    reportsMissingDriver: flags.isTrue('report-missing-csi-driver'),
    exemptNamespaces: flags.parse('exempt-namespaces', parseNamespaces),
    maxPauseMs: flags.parse('max-pause', (text) => parseDurationMs(text, MAX_LIFETIME_MS)),
    status,
  };
  if (kubeconfig) options.kubeconfig = kubeconfig;
  if (generatedCertificates) options.generatedCertificates = generatedCertificates;
  if (sessionConfigMap) options.sessionConfigMap = sessionConfigMap;
  if (agentPlacement) options.agentPlacement = agentPlacement;
  if (startupTaint) options.startupTaint = startupTaint;
  if (reportsManagedBy) options.reportsManagedBy = reportsManagedBy;
  if (otlp) options.otlp = otlp;
  if (podName) options.podName = podName;
  if (podNamespace) options.podNamespace = podNamespace;
  return options;
}

function readLeaseTimings(flags: ControllerFlags): LeaseTimings {
  const leaseMs = flags.parse('leader-elect-lease-duration', parseDurationMs);
  const renewDeadlineMs = flags.parse('leader-elect-renew-deadline', parseDurationMs);
  const retryMs = flags.parse('leader-elect-retry-period', parseDurationMs);
  if (leaseMs % 1_000 !== 0 || leaseMs <= renewDeadlineMs || renewDeadlineMs <= retryMs) {
    throw new UsageError(
      `--leader-elect-lease-duration ${leaseMs}ms must be whole seconds and longer than --leader-elect-renew-deadline ` +
        `${renewDeadlineMs}ms, which must be longer than --leader-elect-retry-period ${retryMs}ms`,
    );
  }
  return { leaseMs, renewDeadlineMs, retryMs };
}

function readGeneratedCertificates(flags: ControllerFlags): ControllerOptions['generatedCertificates'] {
  const release = flags.text('generated-certificates-release');
  if (release === '') return undefined;
  const authorityFlag = 'generated-certificates-authority-lifetime';
  const authorityLifetimeMs = flags.parse(authorityFlag, (text) => parseDurationMs(text, MAX_LIFETIME_MS));
  const lifetimeMs = flags.parse('generated-certificates-lifetime', (text) => {
    const ms = parseDurationMs(text, MAX_LIFETIME_MS);
    if (ms * MIN_CERTIFICATES_PER_AUTHORITY <= authorityLifetimeMs) return ms;
    return expected(`at most a quarter of --${authorityFlag} ${flags.text(authorityFlag)}`);
  });
  const clusterDomain = flags.text('generated-certificates-cluster-domain');
  return { release, clusterDomain, authorityLifetimeMs, lifetimeMs };
}
