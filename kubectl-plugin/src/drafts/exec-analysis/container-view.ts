import { basename, dirname, join } from 'node:path/posix';
import {
  createDirectory,
  type Directory,
  ensureDirectory,
  type FileNode,
  isAtOrBelow,
  overlay,
  resolvePath,
} from '../../image/file-tree.ts';
import type { Image } from '../../image/image-reader.ts';
import { fieldOf, listAt, textAt, textsAt } from '../../base/json-field.ts';
import type { Scope } from './file-search.ts';
import { UNKNOWN, OTHER_VARIABLES } from './values.ts';

/** What container runtimes use if the image sets none. */
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const HANDLERS = [
  ['startupProbe'],
  ['readinessProbe'],
  ['livenessProbe'],
  ['lifecycle', 'postStart'],
  ['lifecycle', 'preStop'],
];
const UNKNOWN_VOLUME: Directory = { kind: 'directory', entries: new Map(), isOpaque: true, isUnknown: true };

/** A container of a manifest, with the objects that it refers to. All of them are untrusted JSON. */
export interface ContainerSource {
  readonly container: unknown;
  readonly podSpec: unknown;
  readonly configMaps: ReadonlyMap<string, unknown>;
}

/** An image as one container sees it. */
export interface ContainerView extends Scope {
  /** Mount paths, with symbolic links resolved. */
  readonly mounts: readonly string[];
  /** By `entrypoint`, or the field name of a probe or hook. */
  readonly commands: ReadonlyMap<string, readonly string[]>;
}

const IMAGE_ALONE: ContainerSource = { container: {}, podSpec: {}, configMaps: new Map() };

/** Applies volumes, environment, command and arguments as the kubelet does. */
export function createContainerView(image: Image, source = IMAGE_ALONE): ContainerView {
  const { container } = source;
  const environment = readEnvironment(source);
  const wordsAt = (...path: readonly string[]) =>
    listAt(container, ...path).map((word) => expandReferences(String(word), environment));
  const [command, args] = [wordsAt('command'), wordsAt('args')];
  const entrypoint =
    command.length > 0
      ? [...command, ...args]
      : [...image.entrypoint, ...(args.length > 0 ? args : image.command)];
  const handlers = HANDLERS.map((path) => [path.at(-1) ?? '', wordsAt(...path, 'exec', 'command')] as const);
  const variables = new Map([['PATH', [DEFAULT_PATH]]]);
  for (const [name = '', ...value] of image.environment.map((entry) => entry.split('=')))
    variables.set(name, [value.join('=')]);
  for (const [name, value] of environment) variables.set(name, [value]);
  if (
    listAt(container, 'envFrom').some((from) => !source.configMaps.has(textAt(from, 'configMapRef', 'name')))
  )
    variables.set(OTHER_VARIABLES, ['', UNKNOWN]);
  variables.set('PWD', [textAt(container, 'workingDir') || image.workingDirectory]);
  return {
    ...mountVolumes(image.root, source),
    variables,
    commands: new Map([['entrypoint', entrypoint], ...handlers.filter(([, words]) => words.length > 0)]),
  };
}

export function isOnVolume({ mounts }: ContainerView, path: string): boolean {
  return mounts.some((mount) => isAtOrBelow(path, mount));
}

/** Values of Secrets stay unknown, so that no output can contain them. */
function readEnvironment({ container, configMaps }: ContainerSource): ReadonlyMap<string, string> {
  const dataOf = (reference: unknown) => textsAt(configMaps.get(textAt(reference, 'name')), 'data');
  const environment = new Map<string, string>();
  for (const from of listAt(container, 'envFrom')) {
    for (const [name, value] of dataOf(fieldOf(from, 'configMapRef')))
      environment.set(textAt(from, 'prefix') + name, value);
  }
  for (const variable of listAt(container, 'env')) {
    const key = fieldOf(variable, 'valueFrom', 'configMapKeyRef');
    const value = fieldOf(variable, 'valueFrom')
      ? (dataOf(key).get(textAt(key, 'key')) ?? UNKNOWN)
      : expandReferences(textAt(variable, 'value'), environment);
    environment.set(textAt(variable, 'name'), value);
  }
  return environment;
}

/** Kubernetes replaces `$(NAME)` if the pod defines the variable, and `$$` by `$`. */
function expandReferences(text: string, environment: ReadonlyMap<string, string>): string {
  return text.replaceAll(/\$\$|\$\(([\w.-]+)\)/g, (whole, name?: string) =>
    name === undefined ? '$' : (environment.get(name) ?? whole),
  );
}

function mountVolumes(imageRoot: Directory, source: ContainerSource): Pick<ContainerView, 'root' | 'mounts'> {
  const pathOf = (mount: unknown) => join('/', textAt(mount, 'mountPath'));
  const outerFirst = listAt(source.container, 'volumeMounts').toSorted(
    (one, other) => pathOf(one).length - pathOf(other).length,
  );
  let root = imageRoot;
  const mounts: string[] = [];
  for (const mount of outerFirst) {
    const { path } = resolvePath(root, pathOf(mount));
    const layer = createDirectory();
    ensureDirectory(layer, dirname(path)).entries.set(basename(path), contentOf(mount, source));
    root = overlay(root, layer);
    mounts.push(path);
  }
  return { root, mounts };
}

function contentOf(mount: unknown, { podSpec, configMaps }: ContainerSource): FileNode {
  const volume = listAt(podSpec, 'volumes').find((each) => textAt(each, 'name') === textAt(mount, 'name'));
  const configMap = configMaps.get(textAt(volume, 'configMap', 'name'));
  if (configMap === undefined || fieldOf(configMap, 'binaryData') || fieldOf(mount, 'subPathExpr'))
    return UNKNOWN_VOLUME;
  const data = textsAt(configMap, 'data');
  const items = listAt(volume, 'configMap', 'items').map(
    (item) => [textAt(item, 'path'), data.get(textAt(item, 'key')) ?? ''] as const,
  );
  const content = createDirectory();
  for (const [path, text] of items.length > 0 ? items : data) {
    ensureDirectory(content, dirname(path)).entries.set(basename(path), {
      kind: 'file',
      format: text.startsWith('#!') ? 'script' : 'unknown',
      hasExecuteBit: text.startsWith('#!') || path.endsWith('.sh'),
      readText: () => text,
    });
  }
  const { node = UNKNOWN_VOLUME } = resolvePath(content, textAt(mount, 'subPath'));
  return node.kind === 'directory' ? { ...node, isOpaque: true } : node;
}
