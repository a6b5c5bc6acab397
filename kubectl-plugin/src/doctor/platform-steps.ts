import { labelsOf, type Node } from '../base/kube-types.ts';

interface PlatformStep {
  /** The checks of `agent check` that fail without the step. */
  readonly checks: readonly string[];
  /** A label that the platform puts on its nodes, if the operating system alone does not identify the platform. */
  readonly label?: string;
  /** A pattern for the node's OS image, kernel version and architecture, joined by spaces. */
  readonly system: RegExp;
  readonly step: string;
}

/**
 * Instructions for repairing a node that fails `agent check`, for platforms that manage the configuration of their
 * nodes. `agent check` itself tells the user to edit the node, but such a platform would undo that edit.
 */
const STEPS: readonly PlatformStep[] = [
  {
    checks: ['nri', 'hook'],
    label: 'kubernetes.azure.com/cluster',
    system: /^Ubuntu 22\.04/,
    step: 'on AKS, use a node pool with Ubuntu 24.04 or Azure Linux 3',
  },
  {
    checks: ['hook', 'kernel'],
    system: /^(?:Amazon Linux 2023|Bottlerocket).* 6\.1\.\S+ arm64$/,
    step: 'on EKS with Graviton, use a node image with Linux 6.12 or later, as those for Kubernetes 1.34 have',
  },
  {
    checks: ['nri'],
    system: /^Bottlerocket/,
    step: 'use a Bottlerocket variant for Kubernetes 1.33 or later',
  },
  { checks: ['nri', 'lockdown'], system: /^Talos /, step: 'upgrade Talos to 1.14 or later' },
  {
    checks: ['hook'],
    label: 'minikube.k8s.io/name',
    system: /^Buildroot/,
    step: 'create the cluster with minikube start --driver=docker --container-runtime=containerd',
  },
];

/**
 * Returns instructions for repairing a node on its particular platform, such as AKS, or undefined if there are none.
 * @param check the name of the test in `agent check` that the node failed, such as `nri`
 */
export function findPlatformStep(node: Node, check: string): string | undefined {
  const { osImage = '', kernelVersion = '', architecture = '' } = node.status?.nodeInfo ?? {};
  return STEPS.find(
    ({ checks, label, system }) =>
      checks.includes(check) &&
      (label === undefined || labelsOf(node).has(label)) &&
      system.test(`${osImage} ${kernelVersion} ${architecture}`),
  )?.step;
}
