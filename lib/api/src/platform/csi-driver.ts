const CSI_DRIVER = 'csi.cert-manager.io';
/** The prefix of the taints that Kubernetes itself sets for temporary conditions of a node, such as `not-ready`. */
const CONDITION_TAINTS = 'node.kubernetes.io/';

/** The fields of the Kubernetes objects that this file reads. The API server has already validated them. */
interface Pod {
  readonly spec?: { readonly volumes?: readonly { readonly csi?: { readonly driver: string } }[] };
  readonly status?: { readonly phase?: string };
}

interface Node {
  readonly spec?: {
    readonly taints?: readonly { readonly key: string; readonly value?: string; readonly effect: string }[];
  };
}

interface CsiNode {
  readonly spec?: { readonly drivers?: readonly { readonly name: string }[] | null };
}

export const CSI_NODES = { group: 'storage.k8s.io', version: 'v1', plural: 'csinodes' };

export interface MissingDriver {
  readonly message: string;
  readonly isTainted: boolean;
}

/**
 * Explains why a pod is pending, if it mounts a certificate from cert-manager's CSI driver and its node lacks that
 * driver.
 */
export function findMissingDriver(
  objects: Record<'pod' | 'node' | 'csiNode', object>,
): MissingDriver | undefined {
  const { pod, node, csiNode }: { pod: Pod; node: Node; csiNode: CsiNode } = objects;
  const needsDriver = (pod.spec?.volumes ?? []).some(({ csi }) => csi?.driver === CSI_DRIVER);
  const hasDriver = (csiNode.spec?.drivers ?? []).some(({ name }) => name === CSI_DRIVER);
  if (pod.status?.phase !== 'Pending' || !needsDriver || hasDriver) return undefined;
  const taints = (node.spec?.taints ?? [])
    .filter(({ key, effect }) => effect !== 'PreferNoSchedule' && !key.startsWith(CONDITION_TAINTS))
    .map(({ key, value, effect }) => `${key}${value === undefined ? '' : `=${value}`}:${effect}`);
  const isTainted = taints.length > 0;
  const remedy = isTainted
    ? `the driver needs a toleration for ${taints.join(', ')}: set tolerations[0].operator=Exists in its chart`
    : 'install cert-manager-csi-driver or check its pod';
  const cause =
    "the pod waits for its certificate, because cert-manager's CSI driver is not running on the node";
  return { message: `${cause}; ${remedy}, or use certificates.mode=generated`, isTainted };
}
