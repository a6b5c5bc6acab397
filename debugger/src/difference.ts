import { truncate } from '@runtime-enforcer/api/base/truncate';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';

/** A difference between the cluster, the cache of an agent and the kernel of its node. */
export type DifferenceKind =
  | 'pod-missing'
  | 'pod-unexpected'
  | 'pod-field'
  | 'container-missing'
  | 'container-unexpected'
  | 'container-field'
  /** The kernel has no binding of an enforced or learned container. */
  | 'kernel-missing'
  /** The kernel has a binding of a container that is neither enforced nor learned. */
  | 'kernel-unexpected'
  /** The binding in the kernel differs from the one that was written. */
  | 'kernel-field'
  /** The kernel does not find the container by its mount namespace. */
  | 'kernel-no-namespace'
  /** The policy of the binding has no allow-list: nothing may start. */
  | 'kernel-no-list'
  /** The kernel has a binding for an unknown cgroup. */
  | 'kernel-stray'
  | 'kernel-untold'
  /** A remark: a label was changed while the pod was running. */
  | 'label-changed'
  /** A remark: the response did not hold all labels and containers. */
  | 'agent-omitted';

export interface Difference {
  readonly kind: DifferenceKind;
  /** `namespace/name (id)` */
  readonly pod?: string;
  /** `name (id)` */
  readonly container?: string;
  /** What differs. */
  readonly field?: string;
  /** The value on each side; undefined if a side has none. */
  readonly cluster?: string;
  readonly agent?: string;
  readonly kernel?: string;
  readonly node?: string;
}

/** Differences with a value on each side. */
const SIDES = ['cluster', 'agent', 'kernel', 'node'] as const;

/** Longest name in a difference. */
const SHOWN_CHARACTERS = 300;

/** Equal for the same difference in two comparisons. */
export function differenceKey(difference: Difference): string {
  const { kind, pod, container, field } = difference;
  return JSON.stringify([kind, pod, container, field, ...SIDES.map((side) => difference[side])]);
}

/** A difference as one line. Control characters are escaped. */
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

/** Escapes and shortens a text of a tenant. */
export function toPrintable(text = ''): string {
  return escapeUnprintable(truncate(text, SHOWN_CHARACTERS));
}

/** The name of a pod in differences. */
export function podLabel(pod: {
  readonly namespace: string;
  readonly name: string;
  readonly id: string;
}): string {
  return `${pod.namespace}/${pod.name} (${pod.id})`;
}

/** The name of a container in differences. */
export function containerLabel({ name, id }: { readonly name: string; readonly id: string }): string {
  return `${name} (${id})`;
}
