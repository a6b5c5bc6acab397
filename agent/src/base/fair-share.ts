/** A namespace must leave one unit free for every eight units that it holds, so that other namespaces find room. */
const LEFT_FREE = 8;
/** A sixteenth of the capacity is reserved for cluster policies. */
const CLUSTER_RESERVE = 16;

/**
 * Whether a namespace may take more of a resource that all namespaces of a node share, such as the entries of a BPF
 * map. The more a namespace already holds, the earlier it is refused. Running containers never lose what they have.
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
