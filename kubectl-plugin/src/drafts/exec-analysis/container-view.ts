import { expandReferences, handlerCommandsOf } from '@runtime-enforcer/api/resources/handler-commands';
import { type Container, listOf, textOf, textsOf } from '../../base/kube-types.ts';
import type { Image } from '../../image/image-reader.ts';
import { type ContainerSource, findMount, type Mount, mountVolumes, type VolumeImages } from './volumes.ts';
import type { Scope } from './file-search.ts';
import { UNKNOWN, OTHER_VARIABLES } from './values.ts';

/** The `PATH` that container runtimes use if the image sets none. */
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** An image as one container sees it: with the container's volumes, environment and commands applied. */
export interface ContainerView extends Scope {
  /** The container's mounts. A mount comes before the mounts that are nested in it. */
  readonly mounts: readonly Mount[];
  /** The commands that the runtime starts, keyed by `entrypoint` or by the field of a probe or hook. */
  readonly commands: ReadonlyMap<string, readonly string[]>;
}

const IMAGE_ALONE: ContainerSource = { container: {}, podSpec: {}, configMaps: new Map() };

/** Combines an image with a container's volumes, environment, command and arguments, as the kubelet does. */
export function createContainerView(
  image: Image,
  source = IMAGE_ALONE,
  volumeImages: VolumeImages = new Map(),
): ContainerView {
  const { container } = source;
  const { environment, expand, hasUnknownNames } = readEnvironment(source);
  const [command, args] = [wordsOf(container.command).map(expand), wordsOf(container.args).map(expand)];
  const entrypoint =
    command.length > 0
      ? [...command, ...args]
      : [...image.entrypoint, ...(args.length > 0 ? args : image.command)];
  const variables = new Map([['PATH', [DEFAULT_PATH]]]);
  for (const [name = '', ...value] of image.environment.map((entry) => entry.split('=')))
    variables.set(name, [value.join('=')]);
  for (const [name, value] of environment) variables.set(name, [value]);
  if (hasUnknownNames) variables.set(OTHER_VARIABLES, ['', UNKNOWN]);
  variables.set('PWD', [textOf(container.workingDir) || image.workingDirectory]);
  return {
    ...mountVolumes(image, source, volumeImages, expand),
    variables,
    commands: new Map<string, readonly string[]>([
      ['entrypoint', entrypoint],
      ...handlerCommandsOf(container),
    ]),
  };
}

/** Returns the commands of a container's probes and hooks, each with its field, such as `livenessProbe`. */
export function handlersOf({ commands }: ContainerView): readonly (readonly [string, readonly string[]])[] {
  return [...commands].filter(([origin]) => origin !== 'entrypoint');
}

export function isOnVolume({ mounts }: ContainerView, path: string): boolean {
  return findMount(mounts, path) !== undefined;
}

function wordsOf(list: Container['command']): readonly string[] {
  return listOf(list).map(String);
}

/**
 * Computes the environment variables that a container's manifest sets. Values from Secrets are treated as unknown, so
 * that they cannot appear in any output.
 */
function readEnvironment({ container, configMaps }: ContainerSource) {
  const dataOf = (name: unknown) => textsOf(configMaps.get(textOf(name))?.data);
  const sources = listOf(container.envFrom);
  const hasUnknownNames = sources.some((from) => !configMaps.has(textOf(from.configMapRef?.name)));
  const environment = new Map<string, string>();
  // `envFrom` can import variables that the plugin cannot see, from a Secret or from a ConfigMap outside the manifests.
  // In that case, an undefined `$(NAME)` may be one of those variables, so its value is unknown. A lower-case name, as
  // in `$(hostname)`, is more likely a shell's command substitution, and stays unchanged.
  const lookUp = (name: string) =>
    environment.get(name) ?? (hasUnknownNames && /^[A-Z_\d]+$/.test(name) ? UNKNOWN : undefined);
  const expand = (text: string) => expandReferences(text, lookUp);
  for (const from of sources)
    for (const [name, value] of dataOf(from.configMapRef?.name))
      environment.set(textOf(from.prefix) + name, value);
  for (const { name, value, valueFrom } of listOf(container.env)) {
    const key = valueFrom?.configMapKeyRef;
    environment.set(
      textOf(name),
      valueFrom ? (dataOf(key?.name).get(textOf(key?.key)) ?? UNKNOWN) : expand(textOf(value)),
    );
  }
  return { environment, expand, hasUnknownNames };
}
