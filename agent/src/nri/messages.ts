// Encodes and decodes the NRI messages that the agent uses, and converts them to pods and containers.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ContainerCredentials } from '@runtime-enforcer/api/credentials/container-credentials';
import protobuf from 'protobufjs/light.js';
import { EnvironmentReader, readEnvironment, toBuffer } from './environment.ts';
import { descriptor, type Messages } from './gen/descriptor.ts';

/** A pod as the runtime describes it; labels are those the sandbox was created with. */
export interface NriPodSandbox {
  id: string;
  name: string;
  uid: string;
  namespace: string;
  labels: ReadonlyMap<string, string>;
  annotations: ReadonlyMap<string, string>;
  /** Parent of the pod's cgroups, in the form of the runtime's cgroup driver. */
  cgroupParent: string;
  runtimeHandler: string;
  /** containerd shows this on the pod, CRI-O on its containers. */
  hostNetwork?: true;
  /** Process id of the sandbox; 0 if the runtime does not report it. */
  pid: number;
}

/** A container as the runtime describes it. Tenants control all strings. */
export interface NriContainer {
  id: string;
  podSandboxId: string;
  name: string;
  state: NriContainerState;
  labels: ReadonlyMap<string, string>;
  annotations: ReadonlyMap<string, string>;
  args: readonly string[];
  /** The variable `PATH`. Of the other variables, only those that can hold a credential are kept. */
  searchPath?: string;
  /** Undefined if it has none. `unknown` for a container that a scan has found, or whose environment is too large. */
  credentials?: ContainerCredentials | 'unknown' | undefined;
  /** `slice:prefix:name` (systemd driver) or an absolute path (cgroupfs driver). */
  cgroupsPath: string;
  hostNetwork?: true;
  /** Process id of the container's first process; 0 before it exists. */
  pid: number;
  /** Image reference; empty if the runtime reports none. */
  image: string;
}

export const CONTAINER_STATES = ['unknown', 'created', 'paused', 'running', 'stopped'] as const;
export type NriContainerState = (typeof CONTAINER_STATES)[number];

export const RUNTIME_SERVICE = 'nri.pkg.api.v1alpha1.Runtime';
export const PLUGIN_SERVICE = 'nri.pkg.api.v1alpha1.Plugin';
export const EVENT_RUN_POD_SANDBOX = 1;
export const EVENT_CREATE_CONTAINER = 4;
export const EVENT_START_CONTAINER = 6;
export const EVENT_POST_START_CONTAINER = 7;
export const EVENT_STOP_CONTAINER = 10;
export const EVENT_REMOVE_CONTAINER = 11;

/** The bit of an event in the mask a plugin subscribes with. */
export function eventMask(...events: readonly number[]): number {
  return events.reduce((mask, event) => mask | (1 << (event - 1)), 0);
}

/** Field 1 of StateChangeEvent, a varint. */
const EVENT_TAG = 8;

/** The fields that all container events share. */
export type PodAndContainerMessage = Messages['StartContainerRequest'];

/** Encoder and decoder of one message type. Fields that were not sent have their default value. */
export interface Codec<T> {
  encode(message: T): Uint8Array;
  /** Throws an Error that names the message type if `bytes` are not such a message. */
  decode(bytes: Uint8Array): T;
}

type NriCodecs = ReturnType<typeof createCodecs>;

let codecs: NriCodecs | undefined;

export function nriCodecs(): NriCodecs {
  codecs ??= createCodecs();
  return codecs;
}

function createCodecs() {
  const root = protobuf.Root.fromJSON(descriptor);
  root.resolveAll();
  generateCode(root);
  const codec = <Name extends keyof Messages>(name: Name): Codec<Messages[Name]> => {
    const type = root.lookupType(name);
    const hasContainer = type.fieldsArray.some((field) => field.type === 'Container');
    return {
      encode: (message) => type.encode(type.fromObject(message)).finish(),
      decode(bytes) {
        try {
          // A message with containers needs no copy: it has no 64-bit number, and its prototype has the defaults.
          const message: unknown = hasContainer
            ? type.decode(new EnvironmentReader(toBuffer(bytes)))
            : type.toObject(type.decode(bytes), { defaults: true, arrays: true, longs: Number });
          return message as Messages[Name];
        } catch (error) {
          throw new Error(`bytes are not a valid ${type.name} message`, { cause: error });
        }
      },
    };
  };
  return {
    request: codec('Request'),
    response: codec('Response'),
    registerPlugin: codec('RegisterPluginRequest'),
    configure: codec('ConfigureRequest'),
    configureResponse: codec('ConfigureResponse'),
    synchronize: codec('SynchronizeRequest'),
    synchronizeResponse: codec('SynchronizeResponse'),
    stateChange: codec('StateChangeEvent'),
    runPodSandbox: codec('RunPodSandboxRequest'),
    createContainer: codec('CreateContainerRequest'),
    startContainer: codec('StartContainerRequest'),
    stopContainer: codec('StopContainerRequest'),
    removeContainer: codec('RemoveContainerRequest'),
  };
}

/** protobufjs would generate the code of a type at its first message, while the runtime waits. */
function generateCode(item: protobuf.ReflectionObject): void {
  if (item instanceof protobuf.Type) item.setup();
  else if (item instanceof protobuf.Namespace) item.nestedArray.forEach(generateCode);
}

/** Reads the event number of a StateChange, even if the rest is invalid. Returns 0 if it is unreadable. */
export function stateChangeEvent(payload: Uint8Array): number {
  const reader = protobuf.Reader.create(payload);
  try {
    while (reader.pos < reader.len) {
      const tag = reader.uint32();
      if (tag === EVENT_TAG) return reader.uint32();
      reader.skipType(tag & 7);
    }
  } catch {
    // The message is corrupt before the event field.
  }
  return 0;
}

export function podFromMessage(message: Messages['PodSandbox']): NriPodSandbox {
  const { id, name, uid, namespace, runtimeHandler, pid } = message;
  const pod: Writable<NriPodSandbox> = {
    id,
    name,
    uid,
    namespace,
    runtimeHandler,
    pid,
    labels: mapFromEntries(message.labels),
    annotations: mapFromEntries(message.annotations),
    cgroupParent: message.linux?.cgroupParent ?? '',
  };
  if (isOnHostNetwork(message.linux?.namespaces)) pod.hostNetwork = true;
  return pod;
}

/**
 * Where runtimes before NRI 0.12 name the image. CRI-O's comes first: it also passes on the annotations of the pod, among
 * which an author could put containerd's.
 */
const IMAGE_ANNOTATIONS = ['io.kubernetes.cri-o.ImageName', 'io.kubernetes.cri.image-name'];

/** @param message as a codec has decoded it */
export function containerFromMessage(message: Messages['Container']): NriContainer {
  const { id, podSandboxId, name, args, pid } = message;
  const annotations = mapFromEntries(message.annotations);
  const container: Writable<NriContainer> = {
    id,
    podSandboxId,
    name,
    args,
    pid,
    state: CONTAINER_STATES[message.state] ?? 'unknown',
    labels: mapFromEntries(message.labels),
    annotations,
    cgroupsPath: message.linux?.cgroupsPath ?? '',
    image: [message.image?.name, ...IMAGE_ANNOTATIONS.map((key) => annotations.get(key))].find(Boolean) ?? '',
  };
  const { credentials, searchPath } = readEnvironment(message.env);
  if (credentials !== undefined) container.credentials = credentials;
  if (searchPath !== undefined) container.searchPath = searchPath;
  if (isOnHostNetwork(message.linux?.namespaces)) container.hostNetwork = true;
  return container;
}

function isOnHostNetwork(namespaces: readonly Messages['LinuxNamespace'][] = []): boolean {
  return namespaces.length > 0 && !namespaces.some(({ type }) => type.startsWith('net'));
}

function mapFromEntries(entries: readonly Messages['Entry'][]): ReadonlyMap<string, string> {
  return new Map(entries.map(({ key, value }) => [key, value]));
}
