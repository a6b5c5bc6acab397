import {
  CONTAINER_EVENT,
  containerFieldPath,
  parseUncheckedStart,
  REFUSAL_MARK,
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
    readonly terminated?: { readonly message?: string };
  };
}

export interface PodContainers {
  /** The containers that run or can still start. */
  readonly active: readonly string[];
  readonly running: readonly string[];
  /** The runtime's error for a container that the agent refused. */
  readonly refusal: string | undefined;
  /** Empty for the default runtime. */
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
  /** Empty for a static pod. */
  readonly podUid: string;
  readonly fieldPath: string;
  /** The node whose agent recorded it. An admission policy keeps a node from naming another. */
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
  // A debug container stays in the spec after it has ended, and never starts again.
  const ended = namesOf(ephemeralContainerStatuses.filter(({ state }) => state?.terminated !== undefined));
  const [refusal] = statuses.flatMap(({ name, state }) => {
    const message = state?.waiting?.message ?? state?.terminated?.message ?? '';
    return message.includes(REFUSAL_MARK) ? [`container ${name} was refused: ${message}`] : [];
  });
  return {
    active: namesOf([...initContainers, ...containers, ...ephemeralContainers]).filter(
      (name) => !ended.includes(name),
    ),
    running: namesOf(statuses.filter(({ state }) => state?.running !== undefined)),
    refusal,
    runtimeClassName,
  };
}

/** The image of each container as an untrusted spec names it. The status can show another name of the same image. */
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

/** The name that the status shows for the image of a container, if it is of another repository than the spec's. */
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

/** Keeps the latest of each agent's Events for each container, oldest first, and before them each earlier unchecked start. */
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

/** Only the agent of a pod's node can know the state of its containers. */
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
 * Why the agent refused a container of a pod, or cannot check it.
 * @param events of this pod; undefined if Events cannot be listed
 */
export function findPodProblem(
  { refusal, running, runtimeClassName }: PodContainers,
  events: readonly ContainerEvent[] | undefined,
): string | undefined {
  // Only an Event shows that a runtime is sandboxed.
  if (refusal === undefined && events === undefined && runtimeClassName !== '')
    return `RuntimeClass ${runtimeClassName} may not be enforceable; permission to list Events is required to verify it`;
  // The Event has the reason alone, and some runtimes omit the refusal from the container status.
  const isRefused = ({ reason, fieldPath }: ContainerEvent): boolean =>
    reason === CONTAINER_EVENT.refused && !running.map(containerFieldPath).includes(fieldPath);
  return events?.find((event) => isUnchecked(event) || isRefused(event))?.message ?? refusal;
}

function namesOf(containers: readonly { readonly name: string }[]): string[] {
  return containers.map(({ name }) => name);
}
