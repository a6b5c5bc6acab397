// Gives kubectl and the packaged plugin the same options, variables and kubeconfig, and compares which server gets
// their request, from which user, and for which namespace. The servers are stand-ins that record this. A pod is a mount
// namespace with the files of a service account.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer as createPlainServer, type RequestListener, type Server } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { TLSSocket } from 'node:tls';
import { createAuthority } from '@runtime-enforcer/certs/authority';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import {
  issueUserCertificate,
  makeClusterCredentials,
} from '../../harness/control-plane/cluster-credentials.ts';
import { kubectlDirectory } from '../../harness/plugin/kubectl-binary.ts';
import { PLUGIN_DIRECTORY } from '../../harness/plugin/package-plugin.ts';

/** The words ONE, TWO, PLAIN and MOVED stand for the addresses of the servers. Files are in the working directory. */
interface SetUp {
  readonly flags?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Fields that replace those of the kubeconfig's current cluster. */
  readonly cluster?: object;
  readonly user?: object;
  /** Fields that replace those of the kubeconfig. With null, the file does not exist. */
  readonly config?: object | null;
  readonly isPod?: boolean;
}

const REFUSED = 'refused';
const POD = { isPod: true, config: null };
const NO_AUTHORITY = { 'certificate-authority': undefined };
const STRANGER = { 'certificate-authority': 'stranger.crt' };
const CARL = { 'client-certificate': 'carl.crt', 'client-key': 'carl.key' };
const CARL_FLAGS = '--client-certificate carl.crt --client-key carl.key';
const UNCHECKED = { NODE_TLS_REJECT_UNAUTHORIZED: '0' };
const LOGIN_VERSION = 'client.authentication.k8s.io/v1';
/** A credential program that answers with the token `login`, followed by the value of NODE_OPTIONS. */
const LOGIN = {
  apiVersion: LOGIN_VERSION,
  interactiveMode: 'Never',
  command: '/bin/sh',
  args: [
    '-c',
    `echo '{"apiVersion":"${LOGIN_VERSION}","kind":"ExecCredential","status":{"token":"login'$NODE_OPTIONS'"}}'`,
  ],
};
const ENTER_POD =
  'mount -t tmpfs none /var/run; to=/var/run/secrets/kubernetes.io; mkdir -p $to; cp -r serviceaccount $to; exec "$@"';

const ALIKE: [name: string, setUp: SetUp, outcome: string][] = [
  ['the current context', {}, 'ONE anna shop'],
  ['--context', { flags: '--context two' }, 'TWO ben default'],
  ['--cluster', { flags: '--cluster two' }, 'TWO anna shop'],
  ['--user', { flags: '--user ben' }, 'ONE ben shop'],
  ['--namespace', { flags: '-n bank' }, 'ONE anna bank'],
  ['--server', { flags: '--server TWO' }, 'TWO anna shop'],
  ['--token', { flags: '--token mine' }, 'ONE mine shop'],
  ['an unknown context', { flags: '--context absent' }, REFUSED],
  ['an unknown cluster', { flags: '--cluster absent' }, REFUSED],
  ['an unknown user', { flags: '--user absent' }, REFUSED],
  ['no kubeconfig', { config: null }, REFUSED],
  ['a missing --kubeconfig', { flags: '--kubeconfig absent' }, REFUSED],
  ['several kubeconfigs', { env: { KUBECONFIG: 'absent:second:config' } }, 'TWO ben default'],
  [
    '--kubeconfig beside KUBECONFIG',
    { flags: '--kubeconfig config', env: { KUBECONFIG: 'second' } },
    'ONE anna shop',
  ],
  [
    'an unknown current context',
    {
      config: { 'current-context': 'absent' },
      flags: '--server TWO --token mine --certificate-authority ca.crt',
    },
    REFUSED,
  ],
  ['a context with an unknown user', { config: { users: [] } }, REFUSED],
  [
    '--token for a context with an unknown user',
    { config: { users: [] }, flags: '--token mine' },
    'ONE mine shop',
  ],

  ['a client certificate', { user: CARL }, 'ONE carl shop'],
  ['a client certificate in options', { flags: CARL_FLAGS }, 'ONE carl shop'],
  ['a client certificate without a key', { flags: '--client-certificate carl.crt' }, REFUSED],
  [
    'a client certificate as file and as data',
    { user: { ...CARL, 'client-certificate-data': 'QQ==' } },
    REFUSED,
  ],
  ['a token file', { user: { tokenFile: 'token' } }, 'ONE filed shop'],
  ['a token and a token file', { user: { token: 'anna', tokenFile: 'token' } }, 'ONE filed shop'],
  ['a token file and a client certificate', { user: { ...CARL, tokenFile: 'token' } }, 'ONE carl shop'],
  ['a missing token file', { user: { tokenFile: 'absent' } }, REFUSED],
  ['a password', { user: { username: 'dora', password: 'x' } }, 'ONE dora:x shop'],
  ['a password and a token', { flags: '--username dora --password x' }, REFUSED],
  ['a credential program', { user: { exec: LOGIN } }, 'ONE login shop'],
  ['a credential program and a token', { user: { exec: LOGIN, token: 'anna' } }, 'ONE anna shop'],
  ['a credential program and --token', { user: { exec: LOGIN }, flags: '--token mine' }, 'ONE mine shop'],

  ['--as', { flags: '--as eve --as-group a --as-group b' }, 'ONE anna user=eve group=a,b shop'],
  ['--as beyond ASCII', { flags: '--as jürgen --as-group 開発' }, 'ONE anna user=jürgen group=開発 shop'],
  ['--as-group alone', { flags: '--as-group a' }, REFUSED],
  ['as-groups alone', { user: { token: 'anna', 'as-groups': ['a'] } }, REFUSED],
  [
    '--as beside as-groups',
    { user: { token: 'anna', as: 'fay', 'as-groups': ['a'] }, flags: '--as eve' },
    'ONE anna user=eve group=a shop',
  ],
  [
    '--as-group beside as',
    { user: { token: 'anna', as: 'fay', 'as-groups': ['a'] }, flags: '--as-group b' },
    'ONE anna user=fay group=b shop',
  ],

  ['another authority', { cluster: STRANGER }, REFUSED],
  ['another authority and NODE_TLS_REJECT_UNAUTHORIZED', { cluster: STRANGER, env: UNCHECKED }, REFUSED],
  ['no authority and NODE_TLS_REJECT_UNAUTHORIZED', { cluster: NO_AUTHORITY, env: UNCHECKED }, REFUSED],
  ['the right authority and NODE_TLS_REJECT_UNAUTHORIZED', { env: UNCHECKED }, 'ONE anna shop'],
  ['SSL_CERT_FILE', { cluster: NO_AUTHORITY, env: { SSL_CERT_FILE: 'ca.crt' } }, 'ONE anna shop'],
  [
    '--certificate-authority',
    { cluster: STRANGER, flags: '--certificate-authority ca.crt' },
    'ONE anna shop',
  ],
  ['--insecure-skip-tls-verify', { cluster: STRANGER, flags: '--insecure-skip-tls-verify' }, 'ONE anna shop'],
  [
    'insecure-skip-tls-verify beside an authority',
    { cluster: { 'insecure-skip-tls-verify': true } },
    REFUSED,
  ],
  [
    '--certificate-authority for an unchecked cluster',
    {
      cluster: { ...NO_AUTHORITY, 'insecure-skip-tls-verify': true },
      flags: '--certificate-authority stranger.crt',
    },
    REFUSED,
  ],
  ['a wrong tls-server-name', { cluster: { 'tls-server-name': 'wrong' } }, REFUSED],
  [
    '--server beside tls-server-name',
    { cluster: { 'tls-server-name': 'wrong' }, flags: '--server TWO' },
    'TWO anna shop',
  ],
  ['a server without TLS', { flags: '--server PLAIN' }, 'PLAIN nobody shop'],

  ['--disable-compression', { flags: '--disable-compression' }, 'ONE anna shop uncompressed'],
  ['disable-compression', { cluster: { 'disable-compression': true } }, 'ONE anna shop uncompressed'],
  ['NODE_OPTIONS with a missing module', { env: { NODE_OPTIONS: '--require absent/init' } }, 'ONE anna shop'],
  [
    'NODE_OPTIONS and a credential program',
    { user: { exec: LOGIN }, env: { NODE_OPTIONS: '--no-experimental-fetch' } },
    'ONE login--no-experimental-fetch shop',
  ],

  ['a pod', POD, 'TWO pod pipeline'],
  ['a pod and --namespace', { ...POD, flags: '-n bank' }, 'TWO pod bank'],
  ['a pod and POD_NAMESPACE', { ...POD, env: { POD_NAMESPACE: 'bank' } }, 'TWO pod bank'],
  ['a pod and --context', { ...POD, flags: '--context production' }, REFUSED],
  ['a pod and --cluster', { ...POD, flags: '--cluster production' }, REFUSED],
  ['a pod and --user', { ...POD, flags: '--user anna' }, REFUSED],
  ['a pod and --token', { ...POD, flags: '--token mine' }, 'TWO mine pipeline'],
  ['a pod and another authority', { ...POD, flags: '--certificate-authority stranger.crt' }, REFUSED],
  [
    'a pod and --server',
    { ...POD, flags: '--server ONE --certificate-authority ca.crt --token mine' },
    'ONE mine pipeline',
  ],
  ['a pod with a kubeconfig', { isPod: true }, 'ONE anna shop'],
  ['a pod with a context that has no namespace', { isPod: true, flags: '--context two' }, 'TWO ben pipeline'],
];

const DIFFERENT: [name: string, setUp: SetUp, ofKubectl: string, ofPlugin: string][] = [
  [
    '--token beside a client certificate',
    { user: CARL, flags: '--token mine' },
    'ONE carl shop',
    'ONE mine shop',
  ],
  ['an empty --token', { flags: '--token=' }, 'ONE anna shop', REFUSED],
  ['an empty --context', { flags: '--context=' }, 'ONE anna shop', REFUSED],
  ['--token without TLS', { flags: '--server PLAIN --token mine' }, 'PLAIN nobody shop', REFUSED],
  ['a redirect', { flags: '--server MOVED' }, 'ONE anna shop', REFUSED],
  ['a pod and --as', { ...POD, flags: '--as eve' }, REFUSED, 'TWO pod user=eve pipeline'],
  ['a pod and a client certificate', { ...POD, flags: CARL_FLAGS }, 'TWO pod pipeline', 'TWO carl pipeline'],
  [
    'a pod with an empty kubeconfig',
    { ...POD, env: { KUBECONFIG: '/dev/null' } },
    'TWO pod pipeline',
    REFUSED,
  ],
  [
    'NODE_EXTRA_CA_CERTS',
    { cluster: NO_AUTHORITY, env: { NODE_EXTRA_CA_CERTS: 'ca.crt' } },
    REFUSED,
    'ONE anna shop',
  ],
];

/** What kubectl must discover before it lists pods. Every other path gets an empty list. */
const DISCOVERY: Readonly<Record<string, object>> = {
  '/api': { versions: ['v1'] },
  '/apis': { groups: [] },
  '/api/v1': {
    groupVersion: 'v1',
    resources: [{ name: 'pods', kind: 'Pod', namespaced: true, verbs: ['list'] }],
  },
};
const EMPTY_LIST = { apiVersion: 'v1', kind: 'PodList', metadata: { resourceVersion: '1' }, items: [] };

let directory: string;
const servers: Server[] = [];
const addresses = new Map<string, string>();
/** For each request of the current run, its description if it is for a namespace, and otherwise undefined. */
let requests: (string | undefined)[] = [];

function recordAs(server: string): RequestListener {
  return ({ url = '', headers, headersDistinct, socket }, response) => {
    const [scheme, secret = 'nobody'] = headers.authorization?.split(' ') ?? [];
    const certificate =
      socket instanceof TLSSocket && socket.authorized ? socket.getPeerCertificate() : undefined;
    // An API server too looks at the certificate first.
    const words = [server, certificate?.subject.CN ?? (scheme === 'Basic' ? atob(secret) : secret)];
    for (const field of ['user', 'group']) {
      const values = headersDistinct[`impersonate-${field}`];
      if (values !== undefined) words.push(`${field}=${Buffer.from(values.join(','), 'latin1').toString()}`);
    }
    const namespace = /\/namespaces\/([^/]+)\//.exec(url)?.[1];
    const encoding = headers['accept-encoding'] === 'gzip' ? '' : ' uncompressed';
    requests.push(namespace && `${words.join(' ')} ${namespace}${encoding}`);
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify(DISCOVERY[url.replace(/\?.*/, '')] ?? EMPTY_LIST));
  };
}

async function listen(name: string, scheme: string, server: Server): Promise<void> {
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  addresses.set(name, `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'like-kubectl-'));
  const { authority, server } = await makeClusterCredentials(directory);
  const carl = await issueUserCertificate(authority, 'carl');
  const stranger = await createAuthority({ commonName: 'stranger', now: new Date(), validForMs: 86_400_000 });
  await mkdir(join(directory, 'serviceaccount'));
  const files = {
    'carl.crt': carl.certificate,
    'carl.key': carl.key,
    'stranger.crt': stranger.certificate,
    token: 'filed\n',
    second: 'current-context: two',
    'serviceaccount/token': 'pod',
    'serviceaccount/ca.crt': authority.certificate,
    'serviceaccount/namespace': 'pipeline',
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);

  const { certificate: cert, key } = server;
  const tls = { cert, key, ca: authority.certificate, requestCert: true, rejectUnauthorized: false };
  for (const name of ['ONE', 'TWO']) await listen(name, 'https', createServer(tls, recordAs(name)));
  await listen('PLAIN', 'http', createPlainServer(recordAs('PLAIN')));
  await listen(
    'NOWHERE',
    'http',
    createPlainServer((_, response) => response.writeHead(403).end()),
  );
  const redirect: RequestListener = ({ url = '' }, response) =>
    response.writeHead(302, { location: `${addresses.get('ONE') ?? ''}${url}` }).end();
  await listen('MOVED', 'https', createServer(tls, redirect));
});
afterAll(async () => {
  for (const server of servers) server.close();
  await rm(directory, { recursive: true });
});

async function run(command: string, { flags, env, cluster, user, config, isPod = false }: SetUp) {
  const trust = { 'certificate-authority': 'ca.crt' };
  const kubeconfig = {
    'current-context': 'one',
    clusters: [
      { name: 'one', cluster: { server: addresses.get('ONE'), ...trust, ...cluster } },
      { name: 'two', cluster: { server: addresses.get('TWO'), ...trust } },
    ],
    users: [
      { name: 'anna', user: user ?? { token: 'anna' } },
      { name: 'ben', user: { token: 'ben' } },
    ],
    contexts: [
      { name: 'one', context: { cluster: 'one', user: 'anna', namespace: 'shop' } },
      { name: 'two', context: { cluster: 'two', user: 'ben' } },
    ],
    ...config,
  };
  await writeFile(join(directory, 'config'), JSON.stringify(kubeconfig));
  const words = [...command.split(' '), ...(flags?.split(' ') ?? [])].map(
    (word) => addresses.get(word) ?? word,
  );
  const enter = isPod ? ['unshare', '--map-root-user', '--mount', 'sh', '-ec', ENTER_POD, 'sh'] : [];
  const [program = '', ...args] = [...enter, 'kubectl', ...words];
  const { hostname, port } = new URL(addresses.get('TWO') ?? '');
  const variables = {
    PATH: [await kubectlDirectory(), PLUGIN_DIRECTORY, '/usr/bin', '/bin'].join(delimiter),
    HOME: directory,
    KUBECONFIG: config === null ? 'absent' : 'config',
    // If nothing names a server, kubectl would otherwise try localhost:8080.
    KUBERNETES_MASTER: addresses.get('NOWHERE'),
    ...(isPod && { KUBERNETES_SERVICE_HOST: hostname, KUBERNETES_SERVICE_PORT: port }),
    ...env,
  };
  requests = [];
  const { promise, resolve } = Promise.withResolvers<{ hasFailed: boolean; stderr: string }>();
  const child = execFile(program, args, { cwd: directory, env: variables }, (error, _, stderr) =>
    resolve({ hasFailed: error !== null, stderr }),
  );
  child.stdin?.end();
  const { hasFailed, stderr } = await promise;
  if (hasFailed) return { outcome: requests.length === 0 ? REFUSED : 'failed after a request', stderr };
  return { outcome: requests.find((each) => each !== undefined), stderr };
}

const runPlugin = async (setUp: SetUp) => await run('runtime-enforcer policy list', setUp);

async function expectOutcomes(setUp: SetUp, ofKubectl: string, ofPlugin: string): Promise<void> {
  const kubectl = await run('get pods', setUp);
  const plugin = await runPlugin(setUp);
  expect([kubectl.outcome, plugin.outcome], kubectl.stderr + plugin.stderr).toEqual([ofKubectl, ofPlugin]);
  expect(plugin.stderr).toMatch(ofPlugin === REFUSED ? /^error: / : /^No /);
}

it.each(ALIKE)('connects like kubectl with %s', async (_, setUp, outcome) => {
  await expectOutcomes(setUp, outcome, outcome);
});

it.each(DIFFERENT)('differs from kubectl on purpose with %s', async (_, setUp, ofKubectl, ofPlugin) => {
  await expectOutcomes(setUp, ofKubectl, ofPlugin);
});

describe('the error', () => {
  it.each<[string, SetUp]>([
    ['context "production" does not exist', { ...POD, flags: '--context production' }],
    ['the server answered with a redirect (302) to https://127.0.0.1:', { flags: '--server MOVED' }],
    ['a certificate, a key or a token cannot be read (ENOENT', { user: { tokenFile: 'absent' } }],
  ])('says: %s', async (text, setUp) => {
    expect((await runPlugin(setUp)).stderr).toContain(text);
  });

  it('names a client certificate with a short key', async () => {
    const request = 'req -x509 -newkey rsa:1024 -nodes -subj /CN=weak -keyout weak.key -out weak.crt';
    await runHostCommand(['openssl', ...request.split(' ')], { cwd: directory });
    const { stderr } = await runPlugin({ flags: '--client-certificate weak.crt --client-key weak.key' });
    expect(stderr).toMatch(/your client certificate or its key cannot be used.*\n.*at least 2048 bits/);
  });
});
