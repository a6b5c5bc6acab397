/**
 * For every eight entries that a namespace holds in a shared BPF map, one entry must stay free for other namespaces.
 * For example, a namespace may hold 800 entries only if 100 remain free.
 */
const LEFT_FREE = 8;
/** A sixteenth of the capacity is reserved for cluster policies. */
const CLUSTER_RESERVE = 16;

/**
 * Whether a namespace may take more of a resource that all namespaces of a node share, such as the entries of a BPF
 * map. The more a namespace holds, the more it must leave free. The limit never takes anything from running containers.
 * @param use `free` and `held` are the amounts as they would be after the namespace has taken more
 */
export function isWithinShare(use: {
  readonly capacity: number;
  readonly free: number;
  readonly held: number;
  readonly isForClusterPolicy: boolean;
}): boolean {
  const reserved = use.isForClusterPolicy ? 0 : use.capacity / CLUSTER_RESERVE;
  return use.free - reserved >= Math.floor(use.held / LEFT_FREE);
}
