import type { WireContainerMeta, WirePodView, WireKernelBinding } from './gen/messages.ts';
import { nameOfNumber, wireText } from './message-codec.ts';
import { modeFromWire, modeToWire } from './policy-codec.ts';
import type { ReportedContainer, ReportedPod, ReportedBinding } from './reported.ts';

/** The states of a container, indexed by their numbers in the protobuf enum. The number 0 means unspecified. */
const STATES = [
  'unknown',
  'enforced',
  'learning',
  'unbound',
  'waiting',
  'refused',
  'notEnforceable',
] as const;

export function podToWire(pod: ReportedPod): WirePodView {
  return {
    meta: {
      id: wireText(pod.uid),
      name: wireText(pod.name),
      namespace: wireText(pod.namespace),
      workloadName: wireText(pod.workloadName),
      workloadType: wireText(pod.workloadKind),
      labels: Object.fromEntries(Array.from(pod.labels, (label) => label.map(wireText) as [string, string])),
      omitted: pod.omitted,
    },
    containers: Object.fromEntries(
      pod.containers.map((container) => [wireText(container.id), containerToWire(container)]),
    ),
  };
}

export function podFromWire({ meta, containers }: WirePodView): ReportedPod {
  return {
    uid: meta?.id ?? '',
    name: meta?.name ?? '',
    namespace: meta?.namespace ?? '',
    workloadName: meta?.workloadName ?? '',
    workloadKind: meta?.workloadType ?? '',
    labels: new Map(Object.entries(meta?.labels ?? {})),
    containers: Object.values(containers).map(containerFromWire),
    omitted: meta?.omitted ?? 0,
  };
}

function containerToWire(container: ReportedContainer): WireContainerMeta {
  return {
    ...container,
    id: wireText(container.id),
    name: wireText(container.name),
    state: STATES.indexOf(container.state),
    policyName: wireText(container.policyName),
    image: wireText(container.image),
    allPodsPolicies: container.allPodsPolicies.map((each) => ({
      ...each,
      policyName: wireText(each.policyName),
    })),
  };
}

function containerFromWire(container: WireContainerMeta): ReportedContainer {
  return {
    ...container,
    cgroupId: BigInt(container.cgroupId),
    state: nameOfNumber(STATES, container.state),
    presentCgroupId: BigInt(container.presentCgroupId),
  };
}

export function bindingToWire(binding: ReportedBinding): WireKernelBinding {
  const further = binding.further.map((each) => ({ ...each, mode: modeToWire(each.mode) }));
  return { ...binding, mode: modeToWire(binding.mode), further };
}

export function bindingFromWire(wire: WireKernelBinding): ReportedBinding {
  const { cgroupId, slotCgroupId, mode, ...binding } = wire;
  return {
    ...binding,
    cgroupId: BigInt(cgroupId),
    slotCgroupId: BigInt(slotCgroupId),
    mode: modeFromWire(mode),
    further: binding.further.map((each) => ({ ...each, mode: modeFromWire(each.mode) })),
  };
}
