// Finds out which variant of a multi-platform image a pod runs, from the nodes that the pod may be scheduled on.
import { listOf, type PodSpec, textOf, textsOf } from '../base/kube-types.ts';
import { NODE_PLATFORMS } from '../image/image-options.ts';

const ARCHITECTURE_LABELS = ['kubernetes.io/arch', 'beta.kubernetes.io/arch'];

/**
 * Returns a platform such as `linux/arm64` if the pod's `nodeSelector` and required node affinity leave only that one
 * of the {@link NODE_PLATFORMS}. Otherwise returns undefined.
 */
export function findPodPlatform(spec: PodSpec): string | undefined {
  const possible = NODE_PLATFORMS.filter((platform) => mayRunOn(spec, platform.replace('linux/', '')));
  return possible.length === 1 ? possible[0] : undefined;
}

function mayRunOn({ nodeSelector, affinity }: PodSpec, architecture: string): boolean {
  const selected = textsOf(nodeSelector);
  if (ARCHITECTURE_LABELS.some((label) => (selected.get(label) ?? architecture) !== architecture))
    return false;
  const terms = listOf(
    affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms,
  );
  if (terms.length === 0) return true;
  // A node must match one of the terms, and every expression of that term.
  return terms.some(({ matchExpressions }) =>
    listOf(matchExpressions).every(({ key, operator, values }) => {
      if (!ARCHITECTURE_LABELS.includes(textOf(key))) return true;
      const isListed = listOf(values).includes(architecture);
      return operator === 'In' ? isListed : operator !== 'NotIn' || !isListed;
    }),
  );
}
