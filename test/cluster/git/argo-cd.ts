// A real Argo CD without images: its repository server and application controller, and Redis, as processes on loopback.
// It has no API server of its own; tests write Applications, as with `argocd --core`.

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { debianRoot } from '../../../tools/host/debian-root.ts';
import { goBuild, goModule } from '../../../tools/host/go.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import type { ControlPlane } from '../../harness/control-plane/control-plane.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { type ServerProcess, startServer } from '../../harness/control-plane/server-process.ts';
import type { PluginRunner } from '../../harness/plugin/plugin-runner.ts';

const MODULE = 'github.com/argoproj/argo-cd/v3';
/** This version is built from source, because the newest one in conda-forge is 3.4.3, which compares in another way. */
const VERSION = '3.6.7';
/** The repository server runs this script for each commit, and looks for it in PATH. */
const VERIFIER = 'git-verify-wrapper.sh';
const REDIS_LIBRARIES = 'atomic1 c6 cap2 gcc-s1 jemalloc2 lzf1 ssl3t64 stdc++6 systemd0 zstd1'.split(' ');
const REDIS = {
  kind: 'redis',
  title: 'Redis',
  suite: 'trixie',
  packages: ['redis-server', 'redis-tools', 'zlib1g', ...REDIS_LIBRARIES.map((name) => `lib${name}`)],
};
/** The name of the test cluster in an Application's destination. */
export const DESTINATION = 'test';

/** One program for all parts of Argo CD. `ARGOCD_BINARY_NAME` selects the part. */
export async function argoCdBinary(): Promise<string> {
  const title = `Argo CD ${VERSION} (from source, some minutes)`;
  const asset = { kind: 'argocd', key: contentKey([MODULE, VERSION]), title, make: buildArgoCd };
  return join(await cachedAsset(asset), 'argocd');
}

async function buildArgoCd(directory: string): Promise<void> {
  const source = join(directory, 'source');
  await mkdir(source);
  const { Go: language, Replace = [], Dir } = await goModule(`${MODULE}@v${VERSION}`, source);
  await writeFile(join(directory, VERIFIER), await readFile(join(Dir, 'hack', VERIFIER)), { mode: 0o755 });
  const lines = ['module argocd', `go ${language}`, `require ${MODULE} v${VERSION}`];
  // Go ignores the `replace` directives of a required module, so they are repeated here. The one that names a directory
  // is not needed, because that directory is published as a module too.
  for (const { Old, New } of Replace)
    if (New.Version !== undefined) lines.push(`replace ${Old.Path} => ${New.Path} ${New.Version}`);
  await writeFile(join(source, 'go.mod'), `${lines.join('\n')}\n`);
  // The build is shorter without optimizations. The standard library keeps them, because it does most work at run time.
  const compiler = ['-gcflags=all=-N -l -dwarf=false', '-gcflags=std=-dwarf=false'];
  const linker = `-ldflags=-s -w -X ${MODULE}/common.version=${VERSION}`;
  const args = [...compiler, linker, '-o', join(directory, 'argocd'), `${MODULE}/cmd`];
  await goBuild({ directory: source, args, completesModule: true });
  await rm(source, { recursive: true });
}

/** Runs Debian's Redis with Debian's libraries, on any host. */
export async function redisCommand(): Promise<readonly string[]> {
  const root = await debianRoot(REDIS);
  const libraries = join(root, 'usr/lib/x86_64-linux-gnu');
  return [
    join(libraries, 'ld-linux-x86-64.so.2'),
    '--library-path',
    libraries,
    join(root, 'usr/bin/redis-server'),
  ];
}

export interface ArgoCd {
  /** @throws Error if one of its processes has ended */
  assertRunning(): void;
  logTail(): Promise<string>;
  stop(): Promise<void>;
}

export async function startArgoCd(plane: ControlPlane, shell: PluginRunner): Promise<ArgoCd> {
  const directory = join(shell.directory, 'argocd');
  await mkdir(directory);
  await install(plane, shell);
  const [redisPort = 0, repositoryPort = 0, metricsPort = 0, controllerPort = 0] = await freePorts(4);
  const { KUBECONFIG: kubeconfig = '' } = await shell.environment();
  const binary = await argoCdBinary();
  const path = [dirname(binary), dirname(await helmBinary()), process.env['PATH']].join(delimiter);
  const variables = [
    `PATH=${path}`,
    `HOME=${directory}`,
    `TMPDIR=${directory}`,
    `KUBECONFIG=${kubeconfig}`,
    `ARGOCD_ASK_PASS_SOCK=${join(directory, 'ask.sock')}`,
    'ARGOCD_GPG_ENABLED=false',
  ];
  const start = (name: string, argv: readonly string[]) =>
    startServer(name, argv, join(directory, `${name}.log`));
  const startPart = (name: string, ...args: string[]): ServerProcess =>
    start(name, [
      'env',
      ...variables,
      `ARGOCD_BINARY_NAME=${name}`,
      binary,
      `--redis=127.0.0.1:${redisPort}`,
      ...args,
    ]);
  const redis = await redisCommand();
  const servers = [
    start('redis', [
      ...redis,
      '--bind',
      '127.0.0.1',
      '--port',
      String(redisPort),
      '--save',
      '',
      '--dir',
      directory,
    ]),
    startPart(
      'argocd-repo-server',
      '--address=127.0.0.1',
      `--port=${repositoryPort}`,
      '--metrics-address=127.0.0.1',
      `--metrics-port=${metricsPort}`,
      '--disable-tls',
      '--client-ca-path=',
    ),
    startPart(
      'argocd-application-controller',
      '--namespace=argocd',
      `--repo-server=127.0.0.1:${repositoryPort}`,
      '--repo-server-plaintext',
      '--self-heal-timeout-seconds=1',
      `--metrics-port=${controllerPort}`,
    ),
  ];
  return {
    assertRunning() {
      for (const server of servers) server.assertRunning();
    },
    logTail: async () => (await Promise.all(servers.map(async (each) => await each.logTail()))).join('\n'),
    async stop() {
      for (const server of servers.toReversed()) await server.stop();
    },
  };
}

/** Creates what Argo CD's manifests and its first start would, and registers the test cluster. */
async function install({ url, credentials }: ControlPlane, shell: PluginRunner): Promise<void> {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const tlsClientConfig = {
    caData: base64(credentials.authority.certificate),
    certData: base64(credentials.admin.certificate),
    keyData: base64(credentials.admin.key),
  };
  const named = (name: string, labels: object = { 'app.kubernetes.io/part-of': 'argocd' }) => ({
    apiVersion: 'v1',
    metadata: { name, namespace: 'argocd', labels },
  });
  const anything = [{ group: '*', kind: '*' }];
  const first = [
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'argocd' } },
    toDefinition('Application'),
    toDefinition('AppProject'),
    { ...named('argocd-cm'), kind: 'ConfigMap', data: { 'cluster.inClusterEnabled': 'false' } },
    { ...named('argocd-secret'), kind: 'Secret', stringData: { 'server.secretkey': 'test' } },
    {
      ...named('cluster', { 'argocd.argoproj.io/secret-type': 'cluster' }),
      kind: 'Secret',
      stringData: { name: DESTINATION, server: url, config: JSON.stringify({ tlsClientConfig }) },
    },
  ];
  const project = {
    ...named('default'),
    apiVersion: 'argoproj.io/v1alpha1',
    kind: 'AppProject',
    spec: {
      sourceRepos: ['*'],
      destinations: [{ server: '*', namespace: '*' }],
      clusterResourceWhitelist: anything,
    },
  };
  await writeFile(
    join(shell.directory, 'argocd.json'),
    JSON.stringify({ apiVersion: 'v1', kind: 'List', items: first }),
  );
  const { code, stderr } = await shell.command(
    'kubectl create -f argocd.json && kubectl wait crd --all --for=condition=Established && kubectl create -f -',
    { cwd: shell.directory, input: JSON.stringify(project) },
  );
  if (code !== 0) throw new Error(`Argo CD cannot be installed: ${stderr}`);
}

/** The program does not contain its CRDs. Like these, they have no status subresource. */
function toDefinition(kind: string): object {
  const plural = `${kind.toLowerCase()}s`;
  const openAPIV3Schema = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.argoproj.io` },
    spec: {
      group: 'argoproj.io',
      scope: 'Namespaced',
      names: { kind, plural },
      versions: [{ name: 'v1alpha1', served: true, storage: true, schema: { openAPIV3Schema } }],
    },
  };
}
