import {
  mkdir,
  mkdtemp,
  mkdtempDisposable,
  readdir,
  readFile,
  rename,
  rm,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION, GROUP } from '@runtime-enforcer/api/resources/api-names';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { CLUSTER_POLICIES, POLICIES, PROPOSALS } from '../cluster/objects.ts';
import { parseWorkload } from '../cluster/workloads.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

const RULES = {
  rulesByContainer: { app: { executables: { allowed: ['/b', '/a'], otherMountNamespaces: 'deny' } } },
};

function clusterWithPolicy(metadata: object = {}) {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', ...metadata },
    spec: { ...RULES, binding: { autoBind: false }, unlistedContainers: 'allow', mode: 'protect' },
    status: { phase: 'Ready' },
  });
  return cluster;
}

it('exports only what a user wrote', async () => {
  const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': '{}', team: 'shop' };
  expect((await clusterWithPolicy({ annotations }).run('export')).stdout).toBe(`apiVersion: ${API_VERSION}
kind: WorkloadPolicy
metadata:
  name: web
  namespace: shop
  annotations:
    team: shop
spec:
  mode: protect
  rulesByContainer:
    app:
      executables:
        allowed:
          - /b
          - /a
`);
});

it.each([
  ['cwp/web', ['ClusterWorkloadPolicy']],
  ['-A cwp/web', ['ClusterWorkloadPolicy']],
  ['web', ['WorkloadPolicy']],
  ['-A web', ['ClusterWorkloadPolicy', 'WorkloadPolicy']],
  ['web cwp/web', ['ClusterWorkloadPolicy', 'WorkloadPolicy']],
])('tells a cluster policy from a policy of the same name in export %s', async (operands, kinds) => {
  const cluster = clusterWithPolicy();
  cluster.put(CLUSTER_POLICIES, {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'protect', executables: { imageFiles: 'All' } },
  });
  expect((await cluster.run(`export ${operands}`)).stdout.match(/(?<=^kind: ).*/gm)).toEqual(kinds);
});

it('keeps the annotations that users write, and drops those that record history', async () => {
  const named = (...names: readonly string[]) =>
    Object.fromEntries(names.map((name) => [`${GROUP}/${name}`, 'x']));
  const kept = named('acknowledged-gaps', 'derived-entries', 'list-istio', 'of-a-later-version');
  const annotations = { ...kept, ...named('acknowledge-4', 'acknowledged-by-4', 'changed-by', 'evidence') };
  const { stdout } = await clusterWithPolicy({ annotations }).run('export');
  expect(parse(stdout)).toHaveProperty('metadata.annotations', kept);
});

it.each([
  ['Argo CD', { annotations: { 'argocd.argoproj.io/tracking-id': 'shop' } }],
  [
    'Argo CD',
    { labels: { 'app.kubernetes.io/instance': 'a' }, managedFields: [{ manager: 'argocd-controller' }] },
  ],
  ['Flux', { labels: { 'helm.toolkit.fluxcd.io/name': 'a', 'helm.toolkit.fluxcd.io/namespace': 'b' } }],
  [
    'Helm',
    {
      labels: { 'app.kubernetes.io/managed-by': 'Helm', 'helm.sh/chart': 'a', 'velero.io/backup-name': 'b' },
      annotations: { 'meta.helm.sh/release-name': 'a', 'helm.sh/hook': 'pre-install' },
    },
  ],
])('exports a policy of %s only by name, and without its marks', async (tool, metadata) => {
  const cluster = clusterWithPolicy(metadata);
  expect(await cluster.run('export')).toMatchObject({
    code: 0,
    stdout: '',
    stderr: `warning: WorkloadPolicy shop/web is left out, because ${tool} manages it. To export that policy anyway, pass its name\n`,
  });
  expect(await cluster.run('export web')).toEqual(await clusterWithPolicy().run('export'));
});

it('exports proposals on request, unless a policy has their name', async () => {
  const cluster = clusterWithPolicy();
  for (const name of ['web', 'deploy-cart'])
    cluster.put(PROPOSALS, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicyProposal',
      metadata: { name },
      spec: RULES,
    });
  expect(await cluster.run('export deploy-cart')).toMatchObject({ code: 1 });
  const { stdout, stderr } = await cluster.run('export --proposals');
  expect(stdout.match(/(?<= name: |mode: ).*/g)).toEqual(['deploy-cart', 'monitor', 'web', 'protect']);
  expect(stderr).toContain(
    '"web" in namespace "shop" is left out: a policy with the same name already exists',
  );
});

it('compares a directory with the cluster, whatever the order of its paths', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'export-'));
  onTestFinished(async () => await rm(directory, { recursive: true }));
  const cluster = clusterWithPolicy();
  await cluster.run('protect cluster --no-wait');
  await cluster.run(`export -A -d ${directory}`);
  await cluster.run('policy deny web app /b');
  const differing = await cluster.run(`policy diff -f ${directory}`);
  expect(differing.stdout).toMatch(/WorkloadPolicy shop\/web: differs\n.*\n\+ +- \/b\n/s);
  expect(differing.code).toBe(3);
  await cluster.run('policy allow web app /b');
  expect(await cluster.run(`policy diff -A -f ${directory}`)).toMatchObject({ code: 0, stderr: '' });
});

it.each([
  ['Argo CD', { annotations: { 'argocd.argoproj.io/tracking-id': 'shop' } }],
  ['Flux', { labels: { 'helm.toolkit.fluxcd.io/name': 'shop' }, managedFields: [{ manager: 'helm' }] }],
  ['Helm', { annotations: { 'meta.helm.sh/release-name': 'shop' } }],
])(
  'says that a change of an object of %s belongs in git, and prints it in a dry run',
  async (tool, metadata) => {
    const cluster = clusterWithPolicy(metadata);
    const spec = { template: { spec: { containers: [{ name: 'app' }] } } };
    cluster.put(parseWorkload('deploy/web').resource, {
      kind: 'Deployment',
      metadata: { name: 'web', ...metadata },
      spec,
    });
    expect((await cluster.run('bind deploy/web web --dry-run')).stderr).toMatch(
      /manages Deployment "web".*\n {2}\+ .*policy: web\n/s,
    );
    expect((await cluster.run('policy allow web app /c --dry-run')).stderr).toMatch(
      /belongs in git:.*\n {2}\+ +- \/c\n/s,
    );
    expect((await cluster.run('policy monitor web')).stderr).toContain(
      `${tool} manages WorkloadPolicy "web"`,
    );
    expect((await clusterWithPolicy().run('policy monitor web')).stderr).toBe('');
  },
);

it.each([{ 'helm.sh/hook': 'pre-install', 'helm.sh/hook-weight': '-1' }, {}])(
  'keeps the hook annotations %j in the file to commit, and drops those that Helm added',
  async (hooks) => {
    const annotations = { ...hooks, team: 'shop' };
    const cluster = clusterWithPolicy({ annotations: { ...annotations, 'meta.helm.sh/release-name': 'a' } });
    const { stderr } = await cluster.run('policy monitor web');
    const [, file = ''] = stderr.split('commit this file:\n');
    expect(parse(file)).toHaveProperty('metadata.annotations', annotations);
  },
);

function clusterWithClusterPolicy(mode: string, labels: object = {}) {
  const cluster = createFakeCluster();
  cluster.put(CLUSTER_POLICIES, {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'images', labels },
    spec: { mode, executables: { imageFiles: 'All' } },
  });
  return cluster;
}

it.each(['cluster_images.yaml', '_cluster.images.yaml', 'renamed.yaml'])(
  'exits with 3 if it leaves out a policy that differs from its file %s',
  async (name) => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
    const file = join(directory.path, name);
    const ofFlux = (mode: string) =>
      clusterWithClusterPolicy(mode, { 'kustomize.toolkit.fluxcd.io/name': 'a' });
    const line = `export -A -d ${directory.path}`;
    expect(await ofFlux('protect').run(line)).toMatchObject({ code: 0 });

    const { stdout: committed } = await ofFlux('monitor').run('export cwp/images');
    await writeFile(file, `# Ask the platform team.\n${committed}`);
    await writeFile(join(directory.path, 'a-template.yaml'), '{{- if .Values.on }}\nkind: {{ .kind }}\n');
    expect(await ofFlux('monitor').run(line)).toMatchObject({ code: 0 });

    const { code, stderr } = await ofFlux('protect').run(line);
    expect(code).toBe(3);
    expect(stderr).toContain(`ClusterWorkloadPolicy images differs from its file "${file}"`);
    expect(await readFile(file, 'utf8')).toContain('mode: monitor');
  },
);

it('gives the file of a cluster policy a name that Helm renders', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const templates = join(directory.path, 'templates');
  const result = await clusterWithClusterPolicy('protect').run(`export -A -d ${templates}`);
  expect(result).toMatchObject({ code: 0, stderr: '' });
  expect(await readdir(templates)).toEqual(['cluster_images.yaml']);
});

it.each([
  ['policies', false],
  ['templates/', true],
  ['templates/policies', true],
])('keeps writing the file that an earlier release created in %s', async (name, warns) => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const directory = join(root.path, name);
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, '_cluster.images.yaml'), '');
  const cluster = clusterWithClusterPolicy('protect');

  const { code, stderr } = await cluster.run(`export -A -d ${directory}`);
  expect(code).toBe(0);
  expect(stderr.includes('Rename the file to cluster_images.yaml')).toBe(warns);
  expect(await readdir(directory)).toEqual(['_cluster.images.yaml']);
  expect(await readFile(join(directory, '_cluster.images.yaml'), 'utf8')).toContain('mode: protect');

  await rename(join(directory, '_cluster.images.yaml'), join(directory, 'cluster_images.yaml'));
  expect(await cluster.run(`export -A -d ${directory}`)).toMatchObject({ stderr: '' });
  expect(await readdir(directory)).toEqual(['cluster_images.yaml']);
});
