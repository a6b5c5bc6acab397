import { truncate } from '@runtime-enforcer/api/base/truncate';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';

/** The kinds of difference between the API server, what an agent knows, and the kernel of the agent's node. */
export type DifferenceKind =
  | 'pod-missing'
  | 'pod-unexpected'
  | 'pod-field'
  | 'container-missing'
  | 'container-unexpected'
  | 'container-field'
  /** The agent enforces or learns a container, but the BPF maps have no entry for it. */
  | 'kernel-missing'
  /** The BPF maps have an entry for a container that the agent neither enforces nor learns. */
  | 'kernel-unexpected'
  /** A container's entry in the BPF maps differs from what the agent wrote, or its cgroup has another id by now. */
  | 'kernel-field'
  /** The kernel does not find the container by its mount namespace. */
  | 'kernel-no-namespace'
  /** The kernel has no allow-list for a policy of the container, so that policy allows no program at all. */
  | 'kernel-no-list'
  /** The BPF maps have an entry for a cgroup that belongs to no container that the agent knows. */
  | 'kernel-stray'
  | 'kernel-untold'
  /** A label other than the policy label was changed after the pod was created. This is a remark, and not a fault. */
  | 'label-changed'
  /** The agent left some labels or containers out of its response. This is only a remark, and not a fault. */
  | 'agent-omitted';

export interface Difference {
  readonly kind: DifferenceKind;
  /** The affected pod, in the form `namespace/name (id)`. */
  readonly pod?: string;
  /** The affected container, in the form `name (id)`. */
  readonly container?: string;
  /** The name of the property that differs, such as `policy id`. */
  readonly field?: string;
  /**
   * The value in the API server. The next three fields hold the value in the agent, in the BPF maps, and in the node's
   * cgroup directory. Only the places that were compared have a value. For the kind `kernel-untold`, `agent` holds an
   * error message instead, and for `agent-omitted` a count.
   */
  readonly cluster?: string;
  readonly agent?: string;
  readonly kernel?: string;
  readonly node?: string;
}

/** The fields of a {@link Difference} that hold the compared values. */
const SIDES = ['cluster', 'agent', 'kernel', 'node'] as const;

/** The text report truncates each name or message to this length. */
const SHOWN_CHARACTERS = 300;

/** Returns a key by which the same difference can be recognized in a later comparison. */
export function differenceKey(difference: Difference): string {
  const { kind, pod, container, field } = difference;
  return JSON.stringify([kind, pod, container, field, ...SIDES.map((side) => difference[side])]);
}

/** Describes a difference in one line, with control characters escaped. */
export function differenceText(difference: Difference): string {
  const { kind, field = '' } = difference;
  const pod = toPrintable(difference.pod);
  const container = toPrintable(difference.container);
  switch (kind) {
    case 'pod-missing':
      return `pod ${pod} is missing from the agent cache`;
    case 'pod-unexpected':
      return `unexpected pod ${pod} found in the agent cache`;
    case 'pod-field':
      return `pod ${pod}: ${mismatch(difference)}`;
    case 'container-missing':
      return `pod ${pod}: missing container ${container} in the agent cache`;
    case 'container-unexpected':
      return `pod ${pod}: container ${container} is only in the agent cache`;
    case 'container-field':
    case 'kernel-field':
      return `pod ${pod}: container ${container}: ${mismatch(difference)}`;
    case 'kernel-missing':
      return `pod ${pod}: container ${container}: the container is not bound in the kernel, so its execs are neither checked nor learned`;
    case 'kernel-unexpected':
      return `pod ${pod}: container ${container}: the container is bound in the kernel, although the agent neither enforces a policy for it nor learns its programs`;
    case 'kernel-no-namespace':
      return `pod ${pod}: container ${container}: the kernel cannot identify the container by its mount namespace, so a process that leaves the cgroup of the container is not checked`;
    case 'kernel-no-list':
      return `pod ${pod}: container ${container}: the kernel has no allow-list for the container, so no program is allowed there`;
    case 'kernel-stray':
      return `the kernel holds ${toPrintable(difference.kernel)}, which belongs to no container that the agent knows`;
    case 'kernel-untold':
      return `cannot read the kernel bindings: ${toPrintable(difference.agent)}`;
    case 'label-changed':
      return `pod ${pod}: label ${quote(field)} was changed after the pod was created: ${sides(difference)}`;
    case 'agent-omitted':
      return `pod ${pod}: the agent omitted ${toPrintable(difference.agent)} of its labels and containers`;
  }
}

function mismatch(difference: Difference): string {
  return `${quote(difference.field ?? '')} mismatch: ${sides(difference)}`;
}

function sides(difference: Difference): string {
  return SIDES.flatMap((side) => {
    const value = difference[side];
    return value === undefined ? [] : [`${side}=${quote(value)}`];
  }).join(', ');
}

/** Truncates a string and escapes its control characters, so that names which tenants chose are safe to print. */
export function toPrintable(text = ''): string {
  return escapeUnprintable(truncate(text, SHOWN_CHARACTERS));
}

/** Returns the name that reports use for a pod. */
export function podLabel(pod: {
  readonly namespace: string;
  readonly name: string;
  readonly id: string;
}): string {
  return `${pod.namespace}/${pod.name} (${pod.id})`;
}

/** Returns the name that reports use for a container. */
export function containerLabel({ name, id }: { readonly name: string; readonly id: string }): string {
  return `${name} (${id})`;
}
