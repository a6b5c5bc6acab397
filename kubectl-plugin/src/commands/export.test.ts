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

/** A workload's own policy from a Helm chart is printed as lines for its template, but such a policy as a whole file. */
const FOR_ALL_PODS = { allPods: true };

function clusterWithPolicy(metadata: object = {}, binding: object = { autoBind: false }) {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', ...metadata },
    spec: { ...RULES, binding, unlistedContainers: 'allow', mode: 'protect' },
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

const OF_CONFIG_SYNC = {
  labels: {
    'app.kubernetes.io/managed-by': 'configmanagement.gke.io',
    'applyset.kubernetes.io/part-of': 'applyset-1',
    'configsync.gke.io/declared-version': 'v1alpha1',
  },
  annotations: {
    'config.k8s.io/owning-inventory': 'config-management-system_root-sync',
    'configmanagement.gke.io/managed': 'enabled',
    'configmanagement.gke.io/token': '1a2b',
    'configsync.gke.io/manager': ':root',
    'configsync.gke.io/resource-id': 'web',
  },
};
const objectSetOf = (annotations: object) => ({
  labels: { 'objectset.rio.cattle.io/hash': '1a2b' },
  annotations: { 'objectset.rio.cattle.io/id': '', ...annotations },
});
const OF_K3S = objectSetOf({
  'objectset.rio.cattle.io/applied': 'H4sI',
  'objectset.rio.cattle.io/owner-gvk': 'k3s.cattle.io/v1, Kind=Addon',
  'objectset.rio.cattle.io/owner-name': 'policies',
  'objectset.rio.cattle.io/owner-namespace': 'kube-system',
});
const OF_FLEET = objectSetOf({ 'meta.helm.sh/release-name': 'shop' });

it.each([
  ['Config Sync', OF_CONFIG_SYNC],
  ['k3s or RKE2', OF_K3S],
  ['Fleet', OF_FLEET],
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

it.each([OF_CONFIG_SYNC, OF_K3S, OF_FLEET])(
  'prints a file to commit that has only what its author wrote',
  async (marks) => {
    const written = {
      'configmanagement.gke.io/cluster-selector': 'europe',
      'configmanagement.gke.io/namespace-selector': 'shops',
      'configsync.gke.io/cluster-name-selector': 'paris',
      'objectset.rio.cattle.io/prune': 'false',
    };
    const cluster = clusterWithPolicy(
      { ...marks, annotations: { ...marks.annotations, ...written } },
      FOR_ALL_PODS,
    );
    const [, file = ''] = (await cluster.run('policy monitor web')).stderr.split('commit this file:\n');
    expect(parse(file)).toHaveProperty('metadata', { name: 'web', namespace: 'shop', annotations: written });
  },
);

it('exports a policy that Config Sync was told to leave alone, or that an operator of Rancher made', async () => {
  const annotations = { 'configmanagement.gke.io/managed': 'disabled' };
  const { stdout } = await clusterWithPolicy({ annotations }).run('export');
  expect(parse(stdout)).toHaveProperty('metadata.annotations', annotations);
  const ofOperator = objectSetOf({ 'objectset.rio.cattle.io/owner-gvk': '/v1, Kind=Service' });
  expect(await clusterWithPolicy(ofOperator).run('export')).toEqual(await clusterWithPolicy().run('export'));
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
  ['Config Sync', OF_CONFIG_SYNC],
  ['k3s or RKE2', OF_K3S],
  ['Fleet', OF_FLEET],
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
    const cluster = clusterWithPolicy(
      { annotations: { ...annotations, 'meta.helm.sh/release-name': 'a' } },
      FOR_ALL_PODS,
    );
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

const OF_FLUX = { labels: { 'kustomize.toolkit.fluxcd.io/name': 'shop' } };

it.each([
  ['shop.web.yaml', 'export'],
  ['policy.yml', 'export -A'],
  ['policy.yml', 'export web'],
])('updates the file %s from which Flux applies a policy, with %s', async (name, command) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const file = join(directory.path, name);
  const cluster = clusterWithPolicy(OF_FLUX);
  await writeFile(file, (await cluster.run('export web')).stdout);
  await cluster.run('policy allow web app /c');

  expect(await cluster.run(`${command} -d ${directory.path}`)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('Wrote 1 file') as unknown,
    stderr: '',
  });
  expect(await readdir(directory.path)).toEqual([name]);
  expect(await readFile(file, 'utf8')).toContain('- /c\n');
  expect(await cluster.run(`policy diff -A -f ${directory.path}`)).toMatchObject({ code: 0 });
});

it.each<[string, (text: string) => Record<string, string>]>([
  ['it has comments', (text) => ({ 'a.yaml': text.replace('- /a', '- /a # for backups') })],
  ['it has variables', (text) => ({ 'a.yaml': text.replace('- /a', '- /${TEAM}/a') })],
  ['it has variables', (text) => ({ 'a.yaml': text.replace('- /a', "- '/{{ .Values.team }}/a'") })],
  ['it has other objects too', (text) => ({ 'a.yaml': `${text}---\napiVersion: v1\nkind: ConfigMap\n` })],
  [
    'it is a patch for Kustomize',
    (text) => ({ 'a.yaml': text, 'kustomization.yaml': 'patches: [{ path: ./a.yaml }]' }),
  ],
  ['it names no namespace', (text) => ({ 'a.yaml': text.replace('  namespace: shop\n', '') })],
  ['it is not YAML', (text) => ({ 'a.json': JSON.stringify(parse(text)) })],
  ['another file names that policy too', (text) => ({ 'a.yaml': text, 'b.yaml': text })],
  [
    'another file names that policy too',
    (text) => ({ 'a.yaml': text, 'b.yaml': text.replace('  mode: protect\n', '') }),
  ],
  [
    'its kustomization.yaml patches policies',
    (text) => ({
      'a.yaml': text,
      'kustomization.yaml': "patches: [{ target: { kind: WorkloadPolicy }, patch: '[]' }]",
    }),
  ],
])('does not replace the file of a managed policy if %s', async (obstacle, toFiles) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const cluster = clusterWithPolicy(OF_FLUX);
  const files = toFiles((await cluster.run('export web')).stdout);
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory.path, name), text);
  await cluster.run('policy allow web app /c');

  for (const command of ['export', 'export web']) {
    const { code, stderr } = await cluster.run(`${command} -d ${directory.path}`);
    expect(code, command).toBe(3);
    expect(stderr).toMatch(new RegExp(`because ${obstacle}\\..* export web -n shop`, 's'));
    expect(await readdir(directory.path)).toEqual(Object.keys(files));
    for (const [name, text] of Object.entries(files))
      expect(await readFile(join(directory.path, name), 'utf8')).toBe(text);
  }
});

it.each([
  ['shop', true],
  ['staging', false],
])('takes the namespace %s of a file that has none from kustomization.yaml', async (namespace, isUpdated) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const file = join(directory.path, 'policy.yaml');
  const cluster = clusterWithPolicy(OF_FLUX);
  await writeFile(file, (await cluster.run('export web')).stdout.replace('  namespace: shop\n', ''));
  await writeFile(join(directory.path, 'kustomization.yaml'), `namespace: ${namespace}\n`);
  await cluster.run('policy allow web app /c');

  expect(await cluster.run(`export -d ${directory.path}`)).toMatchObject({ code: 0 });
  expect(await readdir(directory.path)).toEqual(['kustomization.yaml', 'policy.yaml']);
  const text = await readFile(file, 'utf8');
  expect(text.includes('- /c\n')).toBe(isUpdated);
  expect(text).not.toContain('namespace:');
});

it('overwrites the file that an export has named, despite its comments, if you name the policy', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const file = join(directory.path, 'shop.web.yaml');
  const cluster = clusterWithPolicy(OF_FLUX);
  await writeFile(file, `# for the shop\n${(await cluster.run('export web')).stdout}`);
  await cluster.run('policy allow web app /c');

  expect(await cluster.run(`export web -d ${directory.path}`)).toMatchObject({ code: 0, stderr: '' });
  expect(await readFile(file, 'utf8')).toContain('- /c\n');
});

it('replaces a file beside a kustomization.yaml that patches only other kinds', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'export-'));
  const file = join(directory.path, 'a.yaml');
  const cluster = clusterWithPolicy(OF_FLUX);
  await writeFile(file, (await cluster.run('export web')).stdout);
  const patches = "patches: [{ target: { kind: Deployment }, patch: '[]' }]";
  await writeFile(join(directory.path, 'kustomization.yaml'), patches);
  await cluster.run('policy allow web app /c');

  expect(await cluster.run(`export -d ${directory.path}`)).toMatchObject({ code: 0, stderr: '' });
  expect(await readFile(file, 'utf8')).toContain('- /c\n');
});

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
