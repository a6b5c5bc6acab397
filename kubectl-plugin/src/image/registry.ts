// Downloads the manifests and blobs of an image from a registry by the OCI distribution protocol. It logs in when the
// registry answers with 401.
import { setTimeout as delay } from 'node:timers/promises';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { listOf, textOf, unchecked } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import { type Bytes, parseDigest, readJson, verify } from './byte-stream.ts';
import { type ImageVariant, listVariants } from './manifest.ts';
import { type ImageReference, toApiHost, toRegistryName } from './reference.ts';
import { type Credentials, findCredentials, TOKEN_USER } from './registry-credentials.ts';
import {
  createRegistryTransport,
  NotTlsError,
  type RegistryResponse,
  type RegistryTransport,
} from './registry-transport.ts';

const TOKEN_OR_PARAMETER = /([\w!#$%&'*+.^`|~-]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^,\s]*)))?/g;
const MANIFEST_TYPES = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ');
const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/;
const REPOSITORY_PATH = /^\/v2\/(.+)\/(?:manifests|blobs)\/[^/]+$/;
/** The most hosts that may ask for a login during one request and its redirects. */
const MAX_CHALLENGES = 5;
/** How often the interrupted download of one blob is resumed. */
const MAX_RESUMES = 10;
const RESUME_DELAY_MS = 250;

export interface RegistryOptions {
  readonly authorityFiles: readonly string[];
  /** The registries that are contacted over plain HTTP instead of HTTPS. */
  readonly plainHttp: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
}

/** Thrown if the registry or its token service answers with 401 or 403. */
export class LoginError extends PluginError {}

/**
 * Looks up an image in a registry, and calls `use` with its variant for each platform. The connections are closed when
 * `use` has finished, so layers must be read before then.
 */
export async function withRegistryImage<Result>(
  reference: ImageReference,
  options: RegistryOptions,
  use: (variants: readonly ImageVariant[]) => Promise<Result>,
): Promise<Result> {
  const { registry, tag, digest } = reference;
  await using transport = await createRegistryTransport(
    registry,
    options.authorityFiles,
    options.environment,
  );
  const client = new RepositoryClient(reference, transport, options);
  const store = (kind: ContentKind, name: string) => client.download(kind, name);
  const manifest =
    digest === undefined
      ? store('manifests', tag)
      : verify(store('manifests', parseDigest(digest)), 'the manifest', { digest });
  return await use(await listVariants(store, await readJson(manifest, `the response of ${registry}`)));
}

/**
 * The login for one host from which an image is downloaded. That host is the registry, or a host to which the registry
 * redirects.
 */
interface Account {
  readonly registry: string;
  readonly repository: string;
  readonly credentials?: Credentials | undefined;
}

type ContentKind = 'manifests' | 'blobs';

/** Downloads from one repository. Logs in when a host asks for it, and resumes interrupted downloads. */
class RepositoryClient {
  readonly #reference: ImageReference;
  readonly #transport: RegistryTransport;
  readonly #options: RegistryOptions;
  /**
   * The repository's base URL. Its protocol is changed to HTTP if a registry on this machine turns out to have no TLS.
   */
  readonly #base: URL;
  readonly #accountsByOrigin = new Map<string, Account>();
  /** The `Authorization` header for each origin that has asked for a login. */
  readonly #authorizationsByOrigin = new Map<string, string | undefined>();

  constructor(reference: ImageReference, transport: RegistryTransport, options: RegistryOptions) {
    const { registry, repository } = reference;
    const protocol = options.plainHttp.includes(registry) ? 'http' : 'https';
    this.#reference = reference;
    this.#transport = transport;
    this.#options = options;
    this.#base = new URL(`${protocol}://${toApiHost(registry)}/v2/${repository}/`);
  }

  /** Streams a manifest or a blob. `name` is a digest, or the tag of a manifest. */
  async *download(kind: ContentKind, name: string): Bytes {
    const isDigest = name.includes(':');
    const wanted = isDigest ? `${kind.slice(0, -1)} ${name}` : `tag ${quote(name)}`;
    let received = 0;
    for (let resumes = 0; ; resumes++) {
      const range = received > 0 ? `bytes=${received}-` : undefined;
      const response = await this.#get(`${kind}/${name}`, wanted, range);
      let position = startOf(response, received);
      try {
        for await (const chunk of response.body as Bytes) {
          const fresh = chunk.subarray(Math.max(0, received - position));
          position += chunk.length;
          received += fresh.length;
          yield fresh;
        }
        return;
      } catch (cause) {
        const message = `the download of ${wanted} is truncated (${describeError(cause)})`;
        // Resume only a download by digest. A tag may point to another manifest by now, which would mix two files.
        if (!isDigest || resumes === MAX_RESUMES) throw new PluginError(message, 'try again', { cause });
      }
      await delay(RESUME_DELAY_MS);
    }
  }

  /**
   * Sends a GET request, and logs in if a host answers with 401. That can happen on any request, because a token can
   * expire between two layers. A second 401 from the same host is an error.
   */
  async #get(path: string, wanted: string, range: string | undefined): Promise<RegistryResponse> {
    const answered = new Set<string>();
    for (;;) {
      const response = await this.#send(path, range);
      const { statusCode, url } = response;
      if (statusCode === 200 || (statusCode === 206 && range !== undefined)) return response;
      const mayLogIn = statusCode === 401 && !answered.has(url.origin) && answered.size < MAX_CHALLENGES;
      if (!mayLogIn) throw await toError(response, wanted, this.#knownAccount(url));
      answered.add(url.origin);
      await this.#logIn(response);
    }
  }

  async #send(path: string, range: string | undefined): Promise<RegistryResponse> {
    const base = this.#base;
    const request = { accept: MANIFEST_TYPES, range, authorizations: this.#authorizationsByOrigin };
    try {
      return await this.#transport.send(new URL(path, base), request);
    } catch (error) {
      // Like Docker, accept a registry on this machine without TLS.
      const mayUseHttp =
        error instanceof NotTlsError && LOOPBACK.test(base.hostname) && base.protocol !== 'http:';
      if (!mayUseHttp) throw error;
      base.protocol = 'http:';
      return await this.#send(path, range);
    }
  }

  async #logIn({ url, headers, body }: RegistryResponse): Promise<void> {
    await body.dump();
    const account = this.#accountsByOrigin.get(url.origin) ?? (await this.#findAccount(url));
    this.#accountsByOrigin.set(url.origin, account);
    const authorization = await authorize(this.#transport, url, headers['www-authenticate'], account);
    this.#authorizationsByOrigin.set(url.origin, authorization);
  }

  /**
   * Finds the stored credentials for a host that asks for a login. After a redirect, the new host gets only its own
   * credentials, never those of the registry. If the redirect uses plain HTTP, no credentials are sent, unless the new
   * host is this machine or is listed in `--plain-http`.
   */
  async #findAccount({ origin, host, hostname, pathname, protocol }: URL): Promise<Account> {
    const { registry, repository } = this.#reference;
    const { plainHttp, environment } = this.#options;
    if (origin === this.#base.origin)
      return { registry, repository, credentials: await findCredentials(this.#reference, environment) };
    const moved = {
      registry: toRegistryName(host),
      repository: REPOSITORY_PATH.exec(pathname)?.[1] ?? repository,
    };
    const isTrusted = protocol === 'https:' || plainHttp.includes(host) || LOOPBACK.test(hostname);
    return { ...moved, credentials: isTrusted ? await findCredentials(moved, environment) : undefined };
  }

  /**
   * Returns the login that was used for a host, so that an error message can describe it. If the host never asked for a
   * login, the result has no credentials.
   */
  #knownAccount({ origin, host }: URL): Account {
    const { registry, repository } = this.#reference;
    return (
      this.#accountsByOrigin.get(origin) ?? {
        registry: origin === this.#base.origin ? registry : host,
        repository,
      }
    );
  }
}

/**
 * Returns the offset in the blob at which a response starts. It is 0 if the server ignored the requested range. If the
 * server states a wrong offset, the check of the digest fails later.
 */
function startOf({ statusCode, headers }: RegistryResponse, requested: number): number {
  if (statusCode !== 206) return 0;
  return Number(/\d+/.exec(String(headers['content-range']))?.[0] ?? requested);
}

/**
 * Returns the `Authorization` header that answers the `WWW-Authenticate` headers from `url`. For a bearer challenge, it
 * first requests a token from the registry's token service. For a basic challenge or no challenge, it returns undefined
 * if the account has no credentials. If only other schemes are offered, it throws a PluginError.
 */
export async function authorize(
  transport: RegistryTransport,
  url: URL,
  headers: string | string[] | undefined,
  account: Account,
  actions: 'pull' | 'pull,push' = 'pull',
): Promise<string | undefined> {
  const { registry, repository, credentials: login } = account;
  const basic = login && `Basic ${Buffer.from(`${login.username}:${login.secret}`).toString('base64')}`;
  const challenges = parseChallenges(headers);
  const bearer = challenges.get('bearer');
  if (bearer === undefined) {
    if (challenges.size === 0 || challenges.has('basic')) return basic;
    throw new PluginError(
      `${registry} asks for a login by ${quote([...challenges.keys()].join(', '))}; expected bearer or basic`,
    );
  }
  const realm = URL.parse(bearer.get('realm') ?? '');
  if (realm === null || !['https:', url.protocol].includes(realm.protocol))
    throw new PluginError(
      `${registry} names the token service ${quote(bearer.get('realm') ?? '')}, which is not an HTTPS URL`,
    );
  const service = bearer.get('service') ?? '';
  const scopes = [
    ...new Set([...(bearer.get('scope')?.match(/\S+/g) ?? []), `repository:${repository}:${actions}`]),
  ];
  let response: RegistryResponse;
  if (login?.username === TOKEN_USER) {
    const grant = {
      service,
      scope: scopes.join(' '),
      grant_type: 'refresh_token',
      refresh_token: login.secret,
      client_id: 'runtime-enforcer',
    };
    response = await transport.send(realm, { form: new URLSearchParams(grant) });
  } else {
    realm.searchParams.set('service', service);
    for (const scope of scopes) realm.searchParams.append('scope', scope);
    response = await transport.send(realm, { authorizations: new Map([[realm.origin, basic]]) });
  }
  if (response.statusCode !== 200) throw await toError(response, 'token service', account);
  const answer = unchecked<Record<'token' | 'access_token', string>>(
    await readJson(response.body, `the response of ${realm.host}`),
  );
  return `Bearer ${textOf(answer.token) || textOf(answer.access_token)}`;
}

async function toError(
  { statusCode, headers, body, url }: RegistryResponse,
  wanted: string,
  { registry, repository, credentials }: Account,
): Promise<PluginError> {
  const answer = await readJson(body, 'the error').catch(() => undefined);
  const [error] = listOf(unchecked<{ errors: { message: string }[] }>(answer).errors);
  const detail = `HTTP ${statusCode}${error === undefined ? '' : `, ${quote(textOf(error.message))}`}`;
  if (statusCode === 404)
    return new PluginError(
      `${registry} has no ${wanted} for ${repository} (${detail})`,
      'check the name, and that the image was pushed',
    );
  if (statusCode === 429) {
    const wait =
      headers['retry-after'] === undefined ? '' : `, Retry-After ${quote(String(headers['retry-after']))}`;
    return new PluginError(
      `${url.host} limits the rate of requests (${detail}${wait})`,
      `try again later, run docker login ${registry} for a higher limit, or pass --registry-mirror`,
    );
  }
  if (statusCode !== 401 && statusCode !== 403) return new PluginError(`${url.host} answered with ${detail}`);
  const problem =
    credentials === undefined
      ? `requires a login for ${repository}, and none is stored`
      : `rejected the credentials of ${quote(credentials.username)} from ${credentials.source}`;
  return new LoginError(
    `${registry} ${problem} (${detail})`,
    `check the name of the repository, and run: docker login ${registry}`,
  );
}

/**
 * Parses `WWW-Authenticate` headers (RFC 9110, section 11.6.1) into the parameters of each scheme. The names of schemes
 * and parameters are converted to lower case.
 */
function parseChallenges(
  headers: string | readonly string[] = [],
): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const challenges = new Map<string, Map<string, string>>();
  let parameters = new Map<string, string>();
  for (const [, name = '', quoted, plain] of [headers].flat().join(',').matchAll(TOKEN_OR_PARAMETER)) {
    const value = quoted?.replaceAll(/\\(.)/g, '$1') ?? plain;
    if (value !== undefined) parameters.set(name.toLowerCase(), value);
    else {
      parameters = new Map();
      if (!challenges.has(name.toLowerCase())) challenges.set(name.toLowerCase(), parameters);
    }
  }
  return challenges;
}
