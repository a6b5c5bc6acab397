import type { Writable } from '@runtime-enforcer/api/base/writable';
import { UsageError } from '@runtime-enforcer/api/base/errors';
import {
  parseWorkloadTypes,
  WORKLOAD_KINDS_FLAG,
  type WorkloadType,
} from '@runtime-enforcer/api/resources/workload-type';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import {
  type Address,
  type Flags,
  type FlagSpecs,
  KUBECONFIG_FLAG,
  OTLP_FLAGS,
  parseDurationMs,
  parseNamespaces,
  parseOptionalAddress,
  parsePort,
} from '@runtime-enforcer/flags/command-line';
import {
  type InvalidOtlpOptions,
  type OtlpOptions,
  readOtlpOptions,
} from '@runtime-enforcer/telemetry/otlp-options';
import { parseLearningSelector } from './learning-selector.ts';

export const CLUSTER_FLAGS = {
  kubeconfig: KUBECONFIG_FLAG,
  'learning-namespace-selector': {
    value: 'JSON',
    help: 'learn workloads in the namespaces that match this label selector; without it, learning is off',
    mayBeEmpty: true,
  },
  'workload-kinds': WORKLOAD_KINDS_FLAG,
  'health-probe-bind-address': {
    value: 'HOST:PORT',
    help: 'the address on which to serve /healthz and /readyz; 0 turns them off',
    default: ':8081',
  },
  'grpc-port': {
    value: 'PORT',
    help: 'the port of the gRPC API, to which the controller and the debugger connect',
    default: '50051',
  },
  'grpc-mtls-enabled': {
    value: 'true|false',
    help: 'serve the gRPC API with mutual TLS; false turns the whole API off, so the controller gets no reports from this agent',
    default: 'true',
  },
  'grpc-mtls-cert-dir': {
    value: 'DIR',
    help: "the directory with the agent's certificate and the CA: tls.crt, tls.key and ca.crt",
  },
  'grpc-controller-name': {
    value: 'NAME',
    help: "the DNS name that a client certificate must have to count as the controller's",
    default: 'controller',
  },
  'grpc-debugger-name': {
    value: 'NAME',
    help: "the DNS name that a client certificate must have to count as the debugger's",
    default: 'debugger',
  },
  'journal-dir': {
    value: 'DIR',
    help: 'the directory in which the agent keeps violations for the controller to collect (default: a directory below --state-dir)',
  },
  'gate-max-wait': {
    value: 'DURATION',
    help: 'how long the gate keeps protected containers from starting while no agent answers, or none for no limit; without this flag, the agent works without a gate',
  },
  'gate-on-host': {
    help: 'let the gate install itself in /opt/nri/plugins, so that it also works after a reboot',
    default: 'false',
  },
  'gate-exempt-namespaces': {
    value: 'NAMES',
    help: "the namespaces, separated by commas, whose pods never wait at the gate, besides kube-system and the agent's own",
    mayBeEmpty: true,
  },
  ...OTLP_FLAGS,
} satisfies FlagSpecs;

export interface ClusterOptions {
  /** The path of a kubeconfig file. Without it, the agent connects with its pod's service account. */
  readonly kubeconfig?: string;
  /** Selects the namespaces whose workloads are learned. Without it, learning is disabled. */
  readonly learningSelector?: LabelSelector;
  readonly customWorkloads?: readonly WorkloadType[];
  readonly healthAddress?: Address;
  readonly grpcPort: number;
  /** The directory with the TLS certificates for the gRPC API. Without it, the gRPC API is disabled. */
  readonly grpcCertificateDirectory?: string;
  readonly grpcControllerName: string;
  readonly grpcDebuggerName: string;
  readonly journalDirectory?: string;
  readonly otlp?: OtlpOptions | InvalidOtlpOptions;
  readonly ownPod?: OwnPod;
  /** Absent if the agent works without a gate. */
  readonly gate?: GateOptions;
}

/** The settings of the gate, which keeps protected containers from starting while no agent answers. */
export interface GateOptions {
  /** `Infinity` if there is no limit. */
  readonly maxWaitMs: number;
  readonly isOnHost: boolean;
  readonly exemptNamespaces: readonly string[];
}

/** The pod that the agent itself runs in. */
export interface OwnPod {
  readonly name: string;
  readonly namespace: string;
}

/**
 * Reads the options that apply only in a cluster. Throws a UsageError if one is invalid or missing. If the OTLP
 * settings are invalid, it returns the problem in `otlp` instead.
 */
export function readClusterOptions(
  flags: Flags<keyof typeof CLUSTER_FLAGS>,
  environment: NodeJS.ProcessEnv,
): ClusterOptions {
  const kubeconfig = flags.given('kubeconfig');
  if (kubeconfig === undefined && environment['KUBERNETES_SERVICE_HOST'] === undefined) {
    throw new UsageError(
      'not running in a pod; set --policy-dir DIR to enforce, --learn-dir DIR to learn, or --kubeconfig FILE to use a cluster',
    );
  }
  const journalDirectory = flags.given('journal-dir');
  const learningSelector = parseLearningSelector(flags.text('learning-namespace-selector'));
  const healthAddress = flags.parse('health-probe-bind-address', parseOptionalAddress);
  const otlp = readOtlpOptions(flags.given, environment);
  const grpcCertificateDirectory = flags.isTrue('grpc-mtls-enabled') && flags.text('grpc-mtls-cert-dir');
  if (grpcCertificateDirectory === '') {
    throw new UsageError(
      '--grpc-mtls-cert-dir is missing: set the directory with tls.crt, tls.key and ca.crt, or disable the gRPC API with --grpc-mtls-enabled=false',
    );
  }
  const { POD_NAME: name, POD_NAMESPACE: namespace } = environment;
  const options: Writable<ClusterOptions> = {
    grpcPort: flags.parse('grpc-port', parsePort),
    grpcControllerName: flags.text('grpc-controller-name'),
    grpcDebuggerName: flags.text('grpc-debugger-name'),
  };
  if (kubeconfig) options.kubeconfig = kubeconfig;
  if (learningSelector) options.learningSelector = learningSelector;
  if (flags.given('workload-kinds'))
    options.customWorkloads = flags.parse('workload-kinds', parseWorkloadTypes);
  if (healthAddress) options.healthAddress = healthAddress;
  if (grpcCertificateDirectory) options.grpcCertificateDirectory = grpcCertificateDirectory;
  if (journalDirectory) options.journalDirectory = journalDirectory;
  if (otlp) options.otlp = otlp;
  if (name && namespace) options.ownPod = { name, namespace };
  if (flags.given('gate-max-wait') !== undefined) {
    options.gate = {
      maxWaitMs: flags.parse('gate-max-wait', (text) => (text === 'none' ? Infinity : parseDurationMs(text))),
      isOnHost: flags.isTrue('gate-on-host'),
      exemptNamespaces: flags.parse('gate-exempt-namespaces', parseNamespaces),
    };
  }
  return options;
}
