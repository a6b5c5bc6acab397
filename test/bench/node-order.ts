/** What the host and the guest of the node benchmark share. */

export const NODE_FIGURES = [
  'ready',
  'idle',
  'working_set_mib',
  'unreclaimable_mib',
  'ready_after_crash',
  'ready_protected',
  'ready_1000',
  'first_pod',
  'start',
  'edit',
  'idle_20',
  'working_set_20_mib',
  'idle_100',
  'bare_ready',
  'bare_working_set_mib',
] as const;
export type NodeFigure = (typeof NODE_FIGURES)[number];

export const POLICIES = 1_000;
export const ENTRYPOINT = '/opt/test/pause';
/** The containers of each pod. Pod N names the policy `policy-N`. Large pods save sandboxes, which are slow to emulate. */
export const POD_SIZES = [1, 1, 1, 1, 16, 16, 16, 16, 16, 16] as const;
/** The name of a pod that names no policy, so that only the cluster policy applies to it. */
export const UNLABELED_POD = 'unlabeled';

export const FILES = '/run/payload/node';

/** The content of `order.json` in {@link FILES}. */
export interface NodeOrder {
  readonly figures: readonly NodeFigure[];
  /** As in the image's configuration. */
  readonly entrypoint: readonly string[];
  readonly environment: readonly string[];
  readonly nodeName: string;
  /** By the number of the pod. The pods exist in the API server. */
  readonly podUids: readonly string[];
  /** The UID of the pod {@link UNLABELED_POD}. */
  readonly unlabeledPodUid: string;
  readonly isProfiled: boolean;
  /** On the host. `control` serves `/policies`, `/edits/N`, `/protect`, `/unprotect` and `/files/NAME`. */
  readonly ports: { readonly api: number; readonly collector: number; readonly control: number };
}

export function containerNames(count: number): string[] {
  return Array.from({ length: count }, (_, index) => (index === 0 ? 'main' : `main-${index}`));
}
