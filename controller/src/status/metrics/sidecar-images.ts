// Tells the image of a workload's application from the images of its sidecars. Kubernetes does not mark a sidecar in
// `spec.containers`, so the first container counts as the application, as it does for `kubectl logs`.

/**
 * Some service meshes inject their proxy as the first container. An image is taken for such a proxy if it never runs
 * alone, and comes first in front of at least this many different images.
 */
const MIN_PROXIED_IMAGES = 3;

interface WorkloadImages {
  /** The images of the workload's containers in their order, without tags and without repeats. */
  readonly repositories: readonly string[];
}

/** Returns, for each image, the workloads of one namespace that run the image as a sidecar. */
export function findSidecarUsers<T extends WorkloadImages>(workloads: readonly T[]): Map<string, T[]> {
  const users = new Map<string, T[]>();
  for (const group of Map.groupBy(workloads, ({ repositories }) => repositories[0]).values()) {
    const secondImages = new Set(group.map(({ repositories }) => repositories.at(1)));
    const isProxyFirst = secondImages.size >= MIN_PROXIED_IMAGES && !secondImages.has(undefined);
    for (const workload of group) {
      for (const image of workload.repositories.toSpliced(isProxyFirst ? 1 : 0, 1)) {
        users.getOrInsert(image, []).push(workload);
      }
    }
  }
  return users;
}
