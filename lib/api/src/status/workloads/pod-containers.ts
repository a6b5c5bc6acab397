import {
  CONTAINER_EVENT,
  containerFieldPath,
  FAILED_CONTAINER_EVENT,
  type GateRefusal,
  parseGateRefusal,
  parseUncheckedStart,
  REFUSAL_PHRASE,
} from '../../resources/container-event.ts';
import { MAX_IMAGE_CHARACTERS } from '../../resources/limits.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { isObject } from '../../schema/validators.ts';

/** The fields of a pod that describe its containers, as the API server returns them. */
export interface PodWithContainers {
  readonly spec?: Lists<
    'initContainers' | 'containers' | 'ephemeralContainers',
    { readonly name: string; readonly image?: string | undefined }
  > & {
    readonly runtimeClassName?: string;
  };
  readonly status?: Lists<
    'initContainerStatuses' | 'containerStatuses' | 'ephemeralContainerStatuses',
    ContainerStatus
  >;
}

type Lists<Name extends string, Item> = Readonly<Partial<Record<Name, readonly Item[]>>>;

interface ContainerStatus {
  readonly name: string;
  readonly image?: string | undefined;
  readonly state?: {
    readonly running?: object;
    readonly waiting?: { readonly reason?: string; readonly message?: string };
    readonly terminated?: { readonly reason?: string; readonly message?: string; readonly exitCode?: number };
  };
  readonly lastState?: { readonly terminated?: { readonly startedAt?: string | Date } };
}

/** A container that does not run, and that the gate has refused or may have refused. */
type StalledContainer = { readonly name: string } & (
  | { readonly refusal: GateRefusal }
  /** While the kubelet shows `CrashLoopBackOff`, only its Events say why the last attempt failed. */
  | { readonly lastStartMs: number }
);

export interface PodContainers {
  /** The names of the containers that are running or can still start. */
  readonly active: readonly string[];
  /**
   * The names of the containers that are running, or whose current run has ended with the exit code 0. An earlier
   * refusal of such a container is over. Other exit codes do not show that, because a refused start also has one.
   */
  readonly started: readonly string[];
  /** A message with the container runtime's error, if the agent refused to let one of the containers start. */
  readonly refusal: string | undefined;
  readonly stalled: readonly StalledContainer[];
  /** The pod's RuntimeClass. It is empty for the default runtime. */
  readonly runtimeClassName: string;
}

/** The fields of a Kubernetes Event that {@link toContainerEvents} reads. */
export interface AgentEvent {
  readonly reason?: string;
  readonly message?: string;
  readonly lastTimestamp?: string;
  readonly source?: { readonly host?: string };
  readonly involvedObject: Readonly<Partial<Record<'namespace' | 'name' | 'uid' | 'fieldPath', string>>>;
}

/** An Event that an agent recorded for a container, or in which the kubelet quotes the gate's refusal. */
export interface ContainerEvent {
  readonly podNamespace: string;
  readonly podName: string;
  /** The pod's UID. It is empty for a static pod. */
  readonly podUid: string;
  readonly fieldPath: string;
  /** The node whose agent recorded the Event. An admission policy keeps an agent from naming another node. */
  readonly nodeName: string;
  readonly reason: string;
  readonly message: string;
  /** Set for an Event of the kubelet. */
  readonly refusal?: GateRefusal & { readonly atMs: number };
}

const CONTAINER_REASONS: ReadonlySet<string> = new Set(Object.values(CONTAINER_EVENT));
const UNCHECKED_REASONS: ReadonlySet<string> = new Set([
  CONTAINER_EVENT.unenforced,
  CONTAINER_EVENT.unchecked,
  CONTAINER_EVENT.notEnforceable,
]);

export function toPodContainers({ spec = {}, status = {} }: PodWithContainers): PodContainers {
  const { initContainers = [], containers = [], ephemeralContainers = [], runtimeClassName = '' } = spec;
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = status;
  const statuses = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
  // A debug container stays in the spec after it has ended and never starts again, so it does not count as active.
  const ended = namesOf(ephemeralContainerStatuses.filter(({ state }) => state?.terminated !== undefined));
  const [refusal] = statuses.flatMap((container) => {
    if (hasStarted(container)) return [];
    const { name, state } = container;
    const message = state?.waiting?.message ?? state?.terminated?.message ?? '';
    const isOfAgent = message.includes(REFUSAL_PHRASE) && parseGateRefusal(message) === undefined;
    return isOfAgent ? [`container ${name} was refused: ${message}`] : [];
  });
  return {
    active: namesOf([...initContainers, ...containers, ...ephemeralContainers]).filter(
      (name) => !ended.includes(name),
    ),
    started: namesOf(statuses.filter(hasStarted)),
    refusal,
    stalled: statuses.flatMap((container) => toStalled(container) ?? []),
    runtimeClassName,
  };
}

function toStalled({ name, state, lastState }: ContainerStatus): StalledContainer | undefined {
  if (state?.waiting?.reason === 'CrashLoopBackOff')
    return { name, lastStartMs: Date.parse(String(lastState?.terminated?.startedAt)) || 0 };
  // A container that has run can write its own termination message, so that message counts only for a failed start.
  const failure = state?.terminated?.reason === 'StartError' ? state.terminated : state?.waiting;
  const refusal = parseGateRefusal(failure?.message ?? '');
  return refusal && { name, refusal };
}

/**
 * Returns the gate's refusal for each container of a pod that has not run since the gate refused it.
 * @param events the Events of this pod
 */
export function findGateRefusals(
  { stalled }: PodContainers,
  events: readonly ContainerEvent[] = [],
): ReadonlyMap<string, GateRefusal> {
  const refusals = new Map<string, GateRefusal>();
  for (const container of stalled) {
    if ('refusal' in container) {
      refusals.set(container.name, container.refusal);
      continue;
    }
    const fieldPaths = [containerFieldPath(container.name), `spec.initContainers{${container.name}}`];
    const { refusal } = events.findLast((each) => each.refusal && fieldPaths.includes(each.fieldPath)) ?? {};
    if (refusal !== undefined && refusal.atMs > container.lastStartMs) refusals.set(container.name, refusal);
  }
  return refusals;
}

/** Returns what {@link toPodContainers} would return if nobody had added a debug container to the pod. */
export function withoutDebugContainers({ spec, status }: PodWithContainers): PodContainers {
  return toPodContainers({
    spec: { ...spec, ephemeralContainers: [] },
    status: { ...status, ephemeralContainerStatuses: [] },
  });
}

/**
 * Returns the image of each container in a pod's spec. The spec is untrusted, so malformed containers are skipped. The
 * pod's status can show another name for the same image.
 */
export function imagesOf({
  spec,
}: {
  readonly spec?: unknown;
}): (readonly [container: string, image: string])[] {
  if (!isObject(spec)) return [];
  const images: (readonly [container: string, image: string])[] = [];
  for (const container of [spec['initContainers'], spec['containers'], spec['ephemeralContainers']].flat()) {
    if (!isObject(container)) continue;
    const { name, image } = container;
    if (typeof name !== 'string' || typeof image !== 'string') continue;
    if (image !== '' && image.length <= MAX_IMAGE_CHARACTERS) images.push([name, image]);
  }
  return images;
}

/**
 * Returns the image name that a container's status shows, if its repository differs from the one in the pod's spec.
 * Otherwise returns undefined.
 */
export function otherImageName(pod: PodWithContainers, container: string): string | undefined {
  const {
    initContainerStatuses = [],
    containerStatuses = [],
    ephemeralContainerStatuses = [],
  } = pod.status ?? {};
  const statuses = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
  const shown = statuses.find(({ name }) => name === container)?.image ?? '';
  const written = new Map(imagesOf(pod)).get(container);
  if (written === undefined || shown === '' || shown.startsWith('sha256:')) return undefined;
  return repositoryOf(shown) === repositoryOf(written) ? undefined : shown;
}

/**
 * Returns the latest Event that each agent recorded for each container, sorted from old to new. The result also
 * includes every earlier Event which says that a container started before its policy was enforced. Those earlier Events
 * come first. The kubelet's latest Event about a refusal by the gate is kept beside the agent's Event.
 */
export function toContainerEvents(events: readonly AgentEvent[]): readonly ContainerEvent[] {
  const timeOf = ({ lastTimestamp = '' }: AgentEvent): number => Date.parse(lastTimestamp) || 0;
  const newest = new Map<string, ContainerEvent>();
  const starts: ContainerEvent[] = [];
  for (const event of events.filter(isContainerEvent).sort((one, other) => timeOf(one) - timeOf(other))) {
    const { reason = '', message = '', involvedObject } = event;
    const {
      namespace: podNamespace = '',
      name: podName = '',
      uid: podUid = '',
      fieldPath = '',
    } = involvedObject;
    const nodeName = event.source?.host ?? '';
    const refusal = refusalIn(event);
    const key = JSON.stringify([podNamespace, podName, podUid, fieldPath, nodeName, refusal === undefined]);
    const replaced = newest.get(key);
    if (replaced !== undefined && parseUncheckedStart(replaced) !== undefined) starts.push(replaced);
    newest.delete(key);
    const kept = { podNamespace, podName, podUid, fieldPath, nodeName, reason, message };
    newest.set(key, refusal ? { ...kept, refusal: { ...refusal, atMs: timeOf(event) } } : kept);
  }
  return [...starts, ...newest.values()];
}

export function isContainerEvent(event: AgentEvent): boolean {
  return CONTAINER_REASONS.has(event.reason ?? '') || refusalIn(event) !== undefined;
}

function refusalIn({ reason, message = '' }: AgentEvent): GateRefusal | undefined {
  return reason === FAILED_CONTAINER_EVENT ? parseGateRefusal(message) : undefined;
}

/** Whether the Event reports a container that runs unchecked. */
export function isUnchecked({ reason }: ContainerEvent): boolean {
  return UNCHECKED_REASONS.has(reason);
}

/**
 * Returns the Events about a pod that the agent of its own node recorded. No other agent knows the pod's containers.
 */
export function eventsOfPod(
  pod: { readonly name: string; readonly namespace?: string | undefined; readonly uid?: string | undefined },
  nodeName: string | undefined,
  events: readonly ContainerEvent[],
): readonly ContainerEvent[] {
  const { name, namespace = '', uid = '' } = pod;
  if (nodeName === undefined || nodeName === '') return [];
  return events.filter(
    (event) =>
      event.nodeName === nodeName &&
      event.podName === name &&
      event.podNamespace === namespace &&
      ['', uid].includes(event.podUid),
  );
}

/**
 * Returns the reason why the agent kept one of a pod's containers from starting, or cannot check its execs. Returns
 * undefined if there is no such problem.
 * @param events the Events of this pod, or undefined if they cannot be listed
 */
export function findPodProblem(
  containers: PodContainers,
  events: readonly ContainerEvent[] | undefined,
): string | undefined {
  const { refusal, started, runtimeClassName } = containers;
  // A RuntimeClass may be a sandbox that the agent cannot check. Only an Event would show that, so without access to
  // Events the pod cannot be called protected.
  if (refusal === undefined && events === undefined && runtimeClassName !== '')
    return `RuntimeClass ${runtimeClassName} may not be enforceable; permission to list Events is required to verify it`;
  // If the agent refused to let a container start, prefer the agent's Event to the message in the container's status.
  // The Event gives the reason without the runtime's own wording, and some runtimes leave the reason out of the status.
  const isRefused = ({ reason, fieldPath }: ContainerEvent): boolean =>
    reason === CONTAINER_EVENT.refused && !started.map(containerFieldPath).includes(fieldPath);
  // The agent's Events about a container that now waits at the gate describe an earlier attempt or run.
  const waiting = Array.from(findGateRefusals(containers, events).keys(), containerFieldPath);
  const current = events?.filter(({ fieldPath }) => !waiting.includes(fieldPath));
  return current?.find((event) => isUnchecked(event) || isRefused(event))?.message ?? refusal;
}

function hasStarted({ state }: ContainerStatus): boolean {
  return state?.running !== undefined || state?.terminated?.exitCode === 0;
}

function namesOf(containers: readonly { readonly name: string }[]): string[] {
  return containers.map(({ name }) => name);
}
