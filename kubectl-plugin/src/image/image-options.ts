import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { CommandOptions } from '../cluster/command-context.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { Engine } from './engine.ts';
import { parsePlatform } from './manifest.ts';
import { DOCKER_HUB, toRegistryName } from './reference.ts';
import type { RegistryOptions } from './registry.ts';

/** The platforms that the agent runs on, in order of preference. */
export const NODE_PLATFORMS: readonly string[] = ['linux/amd64', 'linux/arm64'];

export type ImageSource = 'file' | Engine | 'registry';

const SOURCES = new Map<string, readonly ImageSource[]>([
  ...['file', 'dir', 'docker-archive', 'oci-archive', 'oci-dir'].map((name) => [name, ['file']] as const),
  ['docker', ['docker']],
  ['podman', ['podman']],
  ['daemon', ['docker', 'podman']],
  ['registry', ['registry']],
  ['oci-registry', ['registry']],
  ['pull', ['docker', 'podman', 'registry']],
]);

export interface ImageOptions extends RegistryOptions {
  /** The platform that the user chose with `--platform`, such as `linux/arm64`. */
  readonly platform: string | undefined;
  readonly sources: readonly ImageSource[];
  /**
   * The archive files that the user passed with `--image-archive`. Images are looked up in these before any other
   * source. If `image` is set, the archive is used for that image, even if the archive stores it under another name.
   */
  readonly archives: readonly { readonly image: string | undefined; readonly path: string }[];
  /** The mirrors from `--registry-mirror`. The path of a mirror's URL is put in front of each repository name. */
  readonly mirrors: readonly { readonly registry: string; readonly url: URL }[];
}

/** Parses the options that all commands which read images share. Throws a UsageError for an invalid value. */
export function parseImageOptions(
  options: CommandOptions,
  defaults: { readonly sources: readonly ImageSource[]; readonly platform?: string },
): ImageOptions {
  const platform = options.text('platform') ?? defaults.platform;
  const sources = options.texts('image-src').flatMap((list) => list.split(',').flatMap(parseSource));
  const mirrors = options.texts('registry-mirror').map(parseMirror);
  const plainMirrors = mirrors.filter(({ url }) => url.protocol === 'http:').map(({ url }) => url.host);
  return {
    platform: platform === undefined ? undefined : parsePlatform(platform),
    sources: sources.length > 0 ? sources : defaults.sources,
    archives: options
      .texts('image-archive')
      .map(splitPair)
      .map(([image, path]) => ({ image, path })),
    mirrors,
    authorityFiles: options.texts('registry-ca'),
    plainHttp: [...options.texts('plain-http'), ...plainMirrors],
    environment: process.env,
  };
}

function parseSource(name: string): readonly ImageSource[] {
  const sources = SOURCES.get(name.trim());
  if (sources !== undefined) return sources;
  throw new UsageError(`invalid image source ${quote(name)}, expected file, docker, podman or registry`);
}

function parseMirror(text: string): ImageOptions['mirrors'][number] {
  const [registry = DOCKER_HUB, address] = splitPair(text);
  const url = URL.parse(address.includes('://') ? address : `https://${address}`);
  if (url !== null && /^https?:$/.test(url.protocol)) return { registry: toRegistryName(registry), url };
  throw new UsageError(`invalid mirror ${quote(text)}, expected [REGISTRY=]URL`);
}

/** Splits an option value of the form `[KEY=]VALUE` at its first `=`. */
function splitPair(text: string): readonly [key: string | undefined, value: string] {
  const at = text.indexOf('=');
  return [at < 0 ? undefined : text.slice(0, at), text.slice(at + 1)];
}
