// Encodes and decodes the NRI messages that the agent uses, and converts them to pods and containers.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ContainerCredentials } from '../base/container-credentials.ts';
import protobuf from 'protobufjs/minimal.js';
import { EnvironmentReader, readEnvironment, toBuffer } from './environment.ts';
import { MESSAGE_TYPES } from './gen/codecs.ts';
import type { Messages } from './gen/messages.ts';

/** A pod as the runtime describes it. Its labels are those that the pod had when its sandbox was created. */
export interface NriPodSandbox {
  id: string;
  name: string;
  uid: string;
  namespace: string;
  labels: ReadonlyMap<string, string>;
  annotations: ReadonlyMap<string, string>;
  /** The parent of the pod's cgroups, as a systemd slice or as a path, depending on the runtime's cgroup driver. */
  cgroupParent: string;
  runtimeHandler: string;
  /**
   * Set if the pod uses the host's network. Only containerd shows this on the pod; CRI-O shows it on the containers.
   */
  hostNetwork?: true;
  /** The process ID of the pod's sandbox, or 0 if the runtime does not report it. */
  pid: number;
}

/**
 * A container as the runtime describes it. Do not trust the fields that a tenant can set, such as its name, labels,
 * annotations, arguments, environment and image.
 */
export interface NriContainer {
  id: string;
  podSandboxId: string;
  name: string;
  state: NriContainerState;
  labels: ReadonlyMap<string, string>;
  annotations: ReadonlyMap<string, string>;
  args: readonly string[];
  /** The value of the container's environment variable `PATH`. */
  searchPath?: string;
  /**
   * The environment variables that can hold a credential, or undefined if there are none. The value is `unknown` if the
   * environment is too large, or if the agent found the container in the cgroup tree and not through the runtime.
   */
  credentials?: ContainerCredentials | 'unknown' | undefined;
  /**
   * The container's cgroup: `slice:prefix:name` with the systemd driver, or an absolute path with the cgroupfs driver.
   */
  cgroupsPath: string;
  hostNetwork?: true;
  /** The ID of the container's first process, or 0 before that process exists. */
  pid: number;
  /** The name of the container's image. It is empty if the runtime reports none. */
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

/** Returns the bit mask with which a plugin subscribes to these events. */
export function eventMask(...events: readonly number[]): number {
  return events.reduce((mask, event) => mask | (1 << (event - 1)), 0);
}

/** The protobuf tag of the event number in a `StateChangeEvent`: field 1, with the wire type "varint". */
const EVENT_TAG = 8;

/** The fields that all container events share. */
export type PodAndContainerMessage = Messages['StartContainerRequest'];

/** Encodes and decodes one type of message. After decoding, a field that was not sent has its default value. */
export interface Codec<T> {
  encode(message: T): Uint8Array;
  /** Decodes a message. Throws an error that names the type of message if the bytes are not valid. */
  decode(bytes: Uint8Array): T;
}

type MessageType = (typeof MESSAGE_TYPES)[keyof Messages];

export const NRI_CODECS = {
  request: createCodec('Request'),
  response: createCodec('Response'),
  registerPlugin: createCodec('RegisterPluginRequest'),
  configure: createCodec('ConfigureRequest'),
  configureResponse: createCodec('ConfigureResponse'),
  synchronize: createCodec('SynchronizeRequest', decodeWithContainers),
  synchronizeResponse: createCodec('SynchronizeResponse'),
  stateChange: createCodec('StateChangeEvent', decodeWithContainers),
  runPodSandbox: createCodec('RunPodSandboxRequest'),
  createContainer: createCodec('CreateContainerRequest', decodeWithContainers),
  startContainer: createCodec('StartContainerRequest', decodeWithContainers),
  stopContainer: createCodec('StopContainerRequest', decodeWithContainers),
  removeContainer: createCodec('RemoveContainerRequest', decodeWithContainers),
};

function createCodec<Name extends keyof Messages>(
  name: Name,
  decode = decodeWithDefaults,
): Codec<Messages[Name]> {
  const type: MessageType = MESSAGE_TYPES[name];
  return {
    encode: (message) => type.encode(type.fromObject(message)).finish(),
    decode(bytes) {
      try {
        return decode(type, bytes) as Messages[Name];
      } catch (error) {
        throw new Error(`bytes are not a valid ${name} message`, { cause: error });
      }
    },
  };
}

/** Decodes a message, and copies it in order to fill in default values and to convert 64-bit numbers. */
function decodeWithDefaults(type: MessageType, bytes: Uint8Array): unknown {
  return type.toObject(type.decode(bytes), { defaults: true, arrays: true, longs: Number });
}

/**
 * Decodes a message that has containers, in the form that {@link readEnvironment} expects. Such a message needs no
 * copy: it has no 64-bit numbers, and it inherits the default values from its prototype.
 */
function decodeWithContainers(type: MessageType, bytes: Uint8Array): unknown {
  return type.decode(new EnvironmentReader(toBuffer(bytes)));
}

/**
 * Reads the event number of a StateChange call, even if the rest of the message is invalid. Returns 0 if the number
 * cannot be read.
 */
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
 * The annotations in which runtimes before NRI 0.12 name a container's image: first CRI-O's, then containerd's. The
 * order matters because CRI-O copies the pod's annotations to the container, so under CRI-O a tenant could forge
 * containerd's annotation.
 */
const IMAGE_ANNOTATIONS = ['io.kubernetes.cri-o.ImageName', 'io.kubernetes.cri.image-name'];

/**
 * Converts a container from the runtime's protobuf message into an {@link NriContainer}. The message must have been
 * decoded by {@link NRI_CODECS}, because those decoders put the environment variables into the form that
 * {@link readEnvironment} expects.
 */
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
