import {
  CONTAINER_EVENT,
  containerFieldPath,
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
    readonly waiting?: { readonly message?: string };
    readonly terminated?: { readonly message?: string; readonly exitCode?: number };
  };
}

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

/** An Event that an agent recorded for a container. */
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
    return message.includes(REFUSAL_PHRASE) ? [`container ${name} was refused: ${message}`] : [];
  });
  return {
    active: namesOf([...initContainers, ...containers, ...ephemeralContainers]).filter(
      (name) => !ended.includes(name),
    ),
    started: namesOf(statuses.filter(hasStarted)),
    refusal,
    runtimeClassName,
  };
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
 * come first.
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
    const key = JSON.stringify([podNamespace, podName, podUid, fieldPath, nodeName]);
    const replaced = newest.get(key);
    if (replaced !== undefined && parseUncheckedStart(replaced) !== undefined) starts.push(replaced);
    newest.delete(key);
    newest.set(key, { podNamespace, podName, podUid, fieldPath, nodeName, reason, message });
  }
  return [...starts, ...newest.values()];
}

export function isContainerEvent({ reason = '' }: AgentEvent): boolean {
  return CONTAINER_REASONS.has(reason);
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
  { refusal, started, runtimeClassName }: PodContainers,
  events: readonly ContainerEvent[] | undefined,
): string | undefined {
  // A RuntimeClass may be a sandbox that the agent cannot check. Only an Event would show that, so without access to
  // Events the pod cannot be called protected.
  if (refusal === undefined && events === undefined && runtimeClassName !== '')
    return `RuntimeClass ${runtimeClassName} may not be enforceable; permission to list Events is required to verify it`;
  // If the agent refused to let a container start, prefer the agent's Event to the message in the container's status.
  // The Event gives the reason without the runtime's own wording, and some runtimes leave the reason out of the status.
  const isRefused = ({ reason, fieldPath }: ContainerEvent): boolean =>
    reason === CONTAINER_EVENT.refused && !started.map(containerFieldPath).includes(fieldPath);
  return events?.find((event) => isUnchecked(event) || isRefused(event))?.message ?? refusal;
}

function hasStarted({ state }: ContainerStatus): boolean {
  return state?.running !== undefined || state?.terminated?.exitCode === 0;
}

function namesOf(containers: readonly { readonly name: string }[]): string[] {
  return containers.map(({ name }) => name);
}
