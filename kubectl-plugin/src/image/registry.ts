import { quote } from '@runtime-enforcer/api/schema/field-error';
import { listAt, textAt } from '../base/json-field.ts';
import { PluginError } from '../base/plugin-error.ts';
import { type Bytes, parseDigest, readJson, verify } from './byte-stream.ts';
import { type ImageVariant, listVariants } from './manifest.ts';
import { DOCKER_HUB, type ImageReference } from './reference.ts';
import { type Credentials, findCredentials, TOKEN_USER } from './registry-credentials.ts';
import {
  createRegistryTransport,
  NotTlsError,
  type RegistryResponse,
  type RegistryTransport,
} from './registry-transport.ts';

const MANIFEST_TYPES = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ');
const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/;

export interface RegistryOptions {
  readonly authorityFiles: readonly string[];
  /** Registries that are read without TLS. */
  readonly plainHttp: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
}

/** Reads an image from a registry by the OCI distribution protocol, and passes its variants to `use`. */
export async function withRegistryImage<Result>(
  reference: ImageReference,
  options: RegistryOptions,
  use: (variants: readonly ImageVariant[]) => Promise<Result>,
): Promise<Result> {
  const { registry, tag, digest } = reference;
  const transport = await createRegistryTransport(registry, options.authorityFiles, options.environment);
  try {
    const store = createRepositoryClient(reference, transport, options);
    const manifest =
      digest === undefined
        ? store('manifests', tag)
        : verify(store('manifests', parseDigest(digest)), 'the manifest', { digest });
    return await use(await listVariants(store, await readJson(manifest, `the response of ${registry}`)));
  } finally {
    await transport.close();
  }
}

function createRepositoryClient(
  reference: ImageReference,
  transport: RegistryTransport,
  { plainHttp, environment }: RegistryOptions,
): (kind: 'manifests' | 'blobs', name: string) => Bytes {
  const { registry, repository } = reference;
  const host = registry === DOCKER_HUB ? 'registry-1.docker.io' : registry;
  const base = new URL(`${plainHttp.includes(registry) ? 'http' : 'https'}://${host}/v2/${repository}/`);
  let credentials: Credentials | undefined;
  let authorization: string | undefined;

  async function send(path: string): Promise<RegistryResponse> {
    try {
      return await transport.send(new URL(path, base), { accept: MANIFEST_TYPES, authorization });
    } catch (error) {
      // Like Docker, accept a registry on this machine without TLS.
      if (!(error instanceof NotTlsError) || !LOOPBACK.test(base.hostname) || base.protocol === 'http:')
        throw error;
      base.protocol = 'http:';
      return await send(path);
    }
  }

  /** Answers a `WWW-Authenticate` header with the value for `Authorization`. */
  async function authorize(challenge: string, login: Credentials | undefined): Promise<string | undefined> {
    const basic = login && `Basic ${Buffer.from(`${login.username}:${login.secret}`).toString('base64')}`;
    if (!/^bearer /i.test(challenge)) return basic;
    const parameter = (name: string) => new RegExp(`\\b${name}="?([^",]*)`, 'i').exec(challenge)?.[1] ?? '';
    const realm = URL.parse(parameter('realm'));
    if (realm === null || !['https:', base.protocol].includes(realm.protocol))
      throw new PluginError(
        `${registry} names the token service ${quote(parameter('realm'))}, which is not an HTTPS URL`,
      );
    const query = { service: parameter('service'), scope: `repository:${repository}:pull` };
    let response: RegistryResponse;
    if (login?.username === TOKEN_USER) {
      const grant = {
        ...query,
        grant_type: 'refresh_token',
        refresh_token: login.secret,
        client_id: 'runtime-enforcer',
      };
      response = await transport.send(realm, { form: new URLSearchParams(grant) });
    } else {
      for (const [name, value] of Object.entries(query)) realm.searchParams.set(name, value);
      response = await transport.send(realm, { authorization: basic });
    }
    if (response.statusCode !== 200) throw await toError(response, 'token service');
    const answer = await readJson(response.body, `the response of ${realm.host}`);
    return `Bearer ${textAt(answer, 'token') || textAt(answer, 'access_token')}`;
  }

  async function toError({ statusCode, body, url }: RegistryResponse, wanted: string): Promise<PluginError> {
    const [error] = listAt(await readJson(body, 'the error').catch(() => undefined), 'errors');
    const detail = `HTTP ${statusCode}${error === undefined ? '' : `, ${quote(textAt(error, 'message'))}`}`;
    if (statusCode === 404)
      return new PluginError(
        `${registry} has no ${wanted} for ${repository} (${detail})`,
        'check the name, and that the image was pushed',
      );
    if (statusCode !== 401 && statusCode !== 403)
      return new PluginError(`${url.host} answered with ${detail}`);
    const problem =
      credentials === undefined
        ? `requires a login for ${repository}, and none is stored`
        : `rejected the credentials of ${quote(credentials.username)} from ${credentials.source}`;
    return new PluginError(
      `${registry} ${problem} (${detail})`,
      `check the name of the repository, and run: docker login ${registry}`,
    );
  }

  return async function* (kind, name) {
    const path = `${kind}/${name}`;
    let response = await send(path);
    // A token can expire between two layers, so any request may be challenged.
    if (response.statusCode === 401 && response.url.origin === base.origin) {
      await response.body.dump();
      credentials ??= await findCredentials(reference, environment);
      authorization = await authorize(String(response.headers['www-authenticate']), credentials);
      response = await send(path);
    }
    const wanted = name.includes(':') ? `${kind.slice(0, -1)} ${name}` : `tag ${quote(name)}`;
    if (response.statusCode !== 200) throw await toError(response, wanted);
    try {
      yield* response.body;
    } catch (cause) {
      const message = `the download of ${wanted} is truncated (${(cause as Error).message})`;
      throw new PluginError(message, 'try again', { cause });
    }
  };
}
