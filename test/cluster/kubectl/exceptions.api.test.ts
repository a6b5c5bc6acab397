import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { examplePath } from '@runtime-enforcer/agent/testing/policy-example';
import { API_VERSION, GROUP, TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import { type SimulatedNode, startSimulatedNode } from '../../harness/plugin/simulated-node.ts';
import { syncLikeFlux } from './flux-sync.ts';
import { hash } from 'node:crypto';
import { withStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const TOOL = '/data/tool';
const SHELL = '/usr/bin/dash';
const SIDECAR = 'example.org/vault';
const CLUSTER_PATH = `/apis/${API_VERSION}/clusterworkloadpolicies/base`;
const OWN_PATH = `/apis/${API_VERSION}/namespaces/shop/workloadpolicies/own`;
const FROM_GIT = { workload: { kind: 'Deployment', name: 'api' }, executables: { memoryFiles: 'Allow' } };
const RULES = { imageFiles: 'All', drift: 'Deny', shells: 'Deny' };
const CLUSTER_POLICY = {
  apiVersion: API_VERSION,
  kind: 'ClusterWorkloadPolicy',
  metadata: { name: 'base' },
  spec: {
    mode: 'protect',
    namespaceSelector: {
      matchExpressions: [{ key: 'kubernetes.io/metadata.name', operator: 'In', values: ['shop', 'default'] }],
    },
    executables: RULES,
    exceptions: [{ namespace: 'shop', ...FROM_GIT }],
  },
};
const OWN_POLICY = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'own', namespace: 'shop' },
  spec: {
    mode: 'protect',
    binding: { allPods: true },
    defaultRules: { executables: RULES },
    exceptions: [FROM_GIT],
  },
};

let node: SimulatedNode;

/** Runs a line of the shell, and returns all that it prints. */
async function run(line: string, expectedCode = 0): Promise<string> {
  const { code, stdout, stderr } = await node.shell.command(line, { cwd: node.shell.directory });
  expect(code, `${line}\n${stderr}${stdout}`).toBe(expectedCode);
  return stderr + stdout;
}

const plugin = (args: string, expectedCode = 0) => run(`kubectl runtime-enforcer ${args}`, expectedCode);
const read = async (path: string) => (await node.plane.admin.client.request({ path })) as KubeObject;
const temporaryOf = async (path: string) =>
  (await read(path)).metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY];

async function listed(): Promise<Record<string, unknown>[]> {
  return JSON.parse(await plugin('policy exceptions -o json')) as Record<string, unknown>[];
}

/** What the policies say about an exec of a Deployment. */
async function outcomeOf(args: string): Promise<unknown> {
  const { stdout } = await node.shell.plugin(`explain -o jsonpath={.outcome} ${args}`);
  return stdout.trim();
}

async function apply(object: Readonly<Record<string, unknown>>, expectedCode = 0): Promise<string> {
  await writeFile(join(node.shell.directory, 'object.yaml'), yamlText(object));
  return await run('kubectl apply --server-side --force-conflicts -f object.yaml', expectedCode);
}

async function deploy(name: string, image: string, metadata: object = {}): Promise<void> {
  const labels = { app: name };
  const container = { name: 'app', image, volumeMounts: [{ name: 'data', mountPath: '/data' }] };
  const template = {
    metadata: { labels },
    spec: { containers: [container], volumes: [{ name: 'data', emptyDir: {} }] },
  };
  await node.plane.admin.client.request({
    method: 'POST',
    path: '/apis/apps/v1/namespaces/shop/deployments',
    body: { metadata: { name, ...metadata }, spec: { selector: { matchLabels: labels }, template } },
  });
  await node.podOf(name);
}

/** The agent reports that a program of a container has started a shell. */
async function reportShell(
  workloadName: string,
  containerName: string,
  image: string,
  caller: string,
  command = 'true',
): Promise<void> {
  const now = new Date().toISOString();
  node.agent.violations.put(`${workloadName} ${containerName} ${caller}`, {
    namespace: 'shop',
    policyName: 'cluster-policy',
    podName: await node.podOf(workloadName),
    workloadKind: 'Deployment',
    workloadName,
    containerName,
    image,
    executablePath: examplePath(SHELL),
    caller,
    arguments: ['sh', '-c', command],
    nodeName: 'node-1',
    action: 'protect',
    reason: 'Caller',
    fileState: 'Image',
    origin: 'entrypoint',
    occurrences: 1,
    firstObservedTimestamp: now,
    lastObservedTimestamp: now,
  });
  node.agent.changed();
  await expect
    .poll(async () => (await node.violationsOf('cluster-policy')).violations)
    .toContainEqual(expect.objectContaining({ workloadName, containerName, caller }));
}

beforeAll(async () => {
  node = await startSimulatedNode('shop');
  const { client } = node.plane.admin;
  for (const file of ['managed-policy', 'exceptions'])
    await createAll(client, await chartObjects(`admission/${file}.yaml`));
  node.loadEveryPolicy();
  const chart = join(node.shell.directory, 'chart');
  await mkdir(join(chart, 'templates'), { recursive: true });
  await writeFile(
    join(chart, 'Chart.yaml'),
    yamlText({ apiVersion: 'v2', name: 'policies', version: '1.0.0' }),
  );
  await writeFile(
    join(chart, 'templates', 'git.yaml'),
    [CLUSTER_POLICY, OWN_POLICY].map((each) => yamlText(each)).join('---\n'),
  );
  await Promise.all([deploy('web', 'mirror.example/hub/web:1'), run('helm install policies chart')]);
  await node.loaded('cluster-policy');
});
afterAll(async () => await node.stop());

describe('an opening and an exception with an end', () => {
  let before: unknown[];
  const stored = async () => [await temporaryOf(CLUSTER_PATH), await temporaryOf(OWN_PATH)];

  it('leave the spec as git has it, and are confirmed by the nodes', async () => {
    expect(await outcomeOf(`deploy/web ${TOOL}`)).toBe('denied');
    const opened = await plugin('unprotect deploy/web --for 1h --reason "incident 4711" --yes');
    expect(opened).toMatch(/Switched ClusterWorkloadPolicy "base" .* \(in 60 minutes\)/);
    expect(opened).not.toMatch(/warning/i);
    await plugin('policy allow base app /data/other --workload deploy/web --for 2h --wait');
    for (const path of [CLUSTER_PATH, OWN_PATH]) expect((await read(path)).metadata['generation']).toBe(1);
    expect(await plugin('workloads')).toMatch(/OPENING\n.* web .* monitored .* ends in \d\d minutes\n/);
    before = await stored();
  });

  it.each([
    ['helm upgrade', 'helm upgrade policies chart'],
    ['kubectl apply', 'kubectl apply -f chart/templates && kubectl apply -f chart/templates'],
    ['kubectl apply on the server', 'kubectl apply --server-side --force-conflicts -f chart/templates'],
  ])('outlast %s', async (_, line) => {
    await run(line);
    expect([await stored(), await outcomeOf(`deploy/web ${TOOL}`)]).toEqual([before, 'reported']);
  });

  it("outlast Flux's clean-up of field managers, which removes what kubectl wrote", async () => {
    await run('kubectl annotate cwp/base wp/own example.com/by-hand=yes');
    await syncLikeFlux(node.plane.admin.client, CLUSTER_PATH, CLUSTER_POLICY);
    await syncLikeFlux(node.plane.admin.client, OWN_PATH, OWN_POLICY);
    for (const path of [CLUSTER_PATH, OWN_PATH])
      expect((await read(path)).metadata.annotations).not.toHaveProperty(['example.com/by-hand']);
    expect([await stored(), await outcomeOf(`deploy/web ${TOOL}`)]).toEqual([before, 'reported']);
  });

  it('are not exported, nor is the record of who granted them', async () => {
    expect(await listed()).toContainEqual(expect.objectContaining({ mode: 'monitor', grantedBy: 'admin' }));
    const exported = await plugin('export base own');
    expect(exported).toMatch(/kind: ClusterWorkloadPolicy[^]*kind: WorkloadPolicy/);
    expect(exported).not.toMatch(/granted-by|temporary|monitor/);
  });

  it('cannot be changed without their label, nor by a tenant in a managed policy', async () => {
    expect(await run(`kubectl annotate wp/own --overwrite ${TEMPORARY_EXCEPTIONS_KEY}=[]`, 1)).toContain(
      'must change together with the label',
    );
    await node.plane.serviceAccount('shop', 'tenant', {
      rules: [{ apiGroups: [GROUP, '', 'apps', 'batch'], resources: ['*'], verbs: ['*'] }],
    });
    const asTenant = '--as system:serviceaccount:shop:tenant';
    const { labels = {}, annotations = {} } = (await read(OWN_PATH)).metadata;
    const copyOf = (texts: Readonly<Record<string, string>>) => ({
      [TEMPORARY_EXCEPTIONS_KEY]: texts[TEMPORARY_EXCEPTIONS_KEY],
    });
    const patch = JSON.stringify({ metadata: { labels: copyOf(labels), annotations: copyOf(annotations) } });
    expect(await run(`kubectl patch wp/cluster-policy --type merge -p '${patch}' ${asTenant}`, 1)).toContain(
      'managed by ClusterWorkloadPolicy "base"',
    );
    const closing = await plugin(`unprotect deploy/web --for 0 --yes ${asTenant}`, 1);
    expect(closing).toMatch(
      /you may not change ClusterWorkloadPolicy "base"[^]*Ended the temporary monitor mode of WorkloadPolicy "own"/,
    );
  });

  it('are removed after their end, and leave an Event', async () => {
    await plugin('unprotect deploy/web --for 2s --reason "incident 4712" --yes --no-wait');
    await expect.poll(() => temporaryOf(OWN_PATH)).toBeUndefined();
    await expect.poll(() => temporaryOf(CLUSTER_PATH)).not.toContain('monitor');
    const messages = (reason: string) =>
      run(`kubectl get events -A --field-selector reason=${reason} -o 'jsonpath={.items[*].message}'`);
    const scope = 'every container of Deployment web in namespace shop';
    await expect
      .poll(() => messages('ExceptionEnded'))
      .toMatch(
        new RegExp(
          `(The exception for ${scope} ended at 20\\S+\\. The exception was added by admin at 20\\S+\\. The reason given is: incident 4712.*){2}`,
        ),
      );
    expect(await messages('ExceptionWithdrawn')).toContain('The reason given is: incident 4711');
    await run('kubectl patch wp/own --type merge -p \'{"spec":{"binding":{"allPods":false}}}\'');
  });
});

it('warns of a saved file that reopens a workload, and of the next file that closes it', async () => {
  await plugin('unprotect deploy/web --for 1h --reason "incident 4713" --yes');
  const { labels, annotations } = (await read(CLUSTER_PATH)).metadata;
  expect(await plugin('unprotect deploy/web --for 0 --yes')).not.toMatch(/warning/i);
  const opening = 'temporary monitor mode for every container of Deployment web in namespace shop';
  const saved = {
    ...CLUSTER_POLICY,
    metadata: {
      name: 'base',
      labels,
      annotations: { [TEMPORARY_EXCEPTIONS_KEY]: annotations?.[TEMPORARY_EXCEPTIONS_KEY] },
    },
  };
  expect(await apply(saved)).toContain(`Warning: this write adds ${opening}`);
  await writeFile(join(node.shell.directory, 'clean.yaml'), yamlText(CLUSTER_POLICY));
  expect(await plugin('policy diff -f clean.yaml', 3)).toContain(`- removes ${opening}`);
  expect(await apply(CLUSTER_POLICY)).toContain(`Warning: this write removes ${opening}`);
});

it("refuses a tenant's annotations that leave a managed policy no room", async () => {
  const annotate = async (annotations: Readonly<Record<string, string | null>>, expectedCode: number) => {
    await writeFile(join(node.shell.directory, 'patch.json'), JSON.stringify({ metadata: { annotations } }));
    const asTenant = '--as system:serviceaccount:shop:tenant';
    return await run(
      `kubectl patch wp/cluster-policy --type merge --patch-file patch.json ${asTenant}`,
      expectedCode,
    );
  };
  const key = `${GROUP}/acknowledge-x`;
  const many = Object.fromEntries(Array.from({ length: 401 }, (_, index) => [`${key}${index}`, 'x']));
  for (const annotations of [{ [key]: 'é'.repeat(61_000) }, many])
    expect(await annotate(annotations, 1)).toContain('at most 400 annotations, with 120000 bytes');
  await annotate({ [key]: 'x'.repeat(110_000) }, 0);
  await annotate({ [key]: null }, 0);
});

it("the manual's admission rule forbids openings, and lets them be closed", async () => {
  const rule = await readFile(join(REPOSITORY, 'docs/examples/forbid-temporary-monitor-mode.yaml'), 'utf8');
  await writeFile(join(node.shell.directory, 'rule.yaml'), rule);
  const open = 'unprotect deploy/web --for 1h --reason test --yes';
  await plugin(open);
  await plugin('unprotect cluster --name base --for 2h --reason test');
  await plugin('policy allow base app /data/other --workload deploy/web --for 2h');
  await run('kubectl apply -f rule.yaml');
  const refusal = 'temporary monitor mode is forbidden';
  const attempt = async (args: string) => (await node.shell.plugin(args)).stderr;
  await expect
    .poll(() => attempt('unprotect namespace shop --for 1h --reason test --dry-run=server'))
    .toContain(refusal);
  expect(await plugin('unprotect cluster --name base --for 3h --reason test', 1)).toContain(refusal);
  expect(await plugin(open.replace('1h', '3h'), 1)).toContain(refusal);
  await plugin('unprotect deploy/web --for 0 --yes');
  await plugin('unprotect cluster --name base --for 0');
  expect(await plugin(open, 1)).toContain(refusal);

  // A file cannot hide the mode behind an escape of JSON.
  const text = String.raw`[{"mod\u0065":"m\u006fnitor","until":"2999-01-01T00:00:00Z"}]`;
  const metadata = {
    name: 'new',
    ...withStoredExceptions({}, { text, digest: hash('sha256', text).slice(0, 16) }),
  };
  expect(await apply({ ...OWN_POLICY, metadata }, 1)).toContain(refusal);
  const exceptions = [{ namespace: 'shop', mode: 'monitor', until: '2999-01-01T00:00:00Z' }];
  expect(await apply({ ...CLUSTER_POLICY, spec: { ...CLUSTER_POLICY.spec, exceptions } }, 1)).toContain(
    refusal,
  );

  await plugin('policy allow base app /data/other --workload deploy/web --for 3h --wait');
  await run('kubectl delete -f rule.yaml');
  await expect.poll(() => attempt(`${open} --dry-run=server`)).not.toContain(refusal);
});

it('renews, shortens and withdraws an exception', async () => {
  const grant = `policy allow base app ${TOOL} --workload deploy/web`;
  const daysLeft = async () =>
    (await listed())
      .filter((each) => JSON.stringify(each).includes(TOOL))
      .map(({ until }) => Math.round((Date.parse(String(until)) - Date.now()) / 86_400_000));
  expect(await plugin(`${grant} --reason "ticket 17"`)).toContain(
    'in namespace shop. At present, it applies to 1 container.',
  );
  await plugin(`${grant} --for 2h`);
  await plugin(`${grant} --for 30d`);
  expect(await daysLeft()).toEqual([30]);
  await plugin(`${grant} --for 1h --wait`);
  expect([await daysLeft(), await outcomeOf(`deploy/web ${TOOL}`)]).toEqual([[0], 'allowed']);
  expect(await plugin('policy exceptions')).toMatch(/admin +in \d\d minutes +ticket 17 /);
  expect((await node.shell.plugin('doctor -o jsonpath={[*].check}')).stdout.split(/\s/)).not.toContain(
    'exceptions',
  );

  expect(await plugin(`policy deny base app ${TOOL} --workload deploy/web --wait`)).toContain(
    `Withdrew allowed: ${TOOL}`,
  );
  expect([await daysLeft(), await outcomeOf(`deploy/web ${TOOL}`)]).toEqual([[], 'denied']);
  await plugin('policy allow base app /data/other --workload deploy/web --for 0');
  expect(await temporaryOf(CLUSTER_PATH)).toBeUndefined();
});

it('warns of an exception that covers nothing, and marks it in the list', async () => {
  for (const scope of ['--image example.org/web', '--workload deploy/wbe'])
    expect(await plugin(`policy allow base app ${TOOL} ${scope}`)).toContain(
      'warning: this exception matches no existing container',
    );
  const list = await plugin('policy exceptions');
  expect(list).toMatch(/image example.org\/web .* none\n.*Deployment wbe .* none\n/);

  const withException = (exception: object) => ({
    ...CLUSTER_POLICY,
    spec: { ...CLUSTER_POLICY.spec, exceptions: [{ namespace: 'shop', ...exception }] },
  });
  const pattern = { ...FROM_GIT, workload: { kind: 'Deployment', name: 'web-*' } };
  expect(await apply(withException(pattern))).toContain('"web-*" is not a valid name of a workload');
  for (const field of ['until', 'workload'])
    expect(await apply(withException({ mode: 'monitor', [field]: null }), 1)).toContain(
      'an exception has null in its field',
    );
  await apply(CLUSTER_POLICY);
});

it('names the image for a generated Deployment and for an injected sidecar', async () => {
  const owner = { apiVersion: 'serving.example.org/v1', kind: 'Revision', controller: true };
  for (const revision of [1, 2]) {
    const ownerReferences = [{ ...owner, name: `hello-${revision}`, uid: `uid-${revision}` }];
    await deploy(`hello-${revision}`, `example.org/hello:${revision}`, { ownerReferences });
  }
  await reportShell('hello-1', 'app', 'example.org/hello:1', '/bin/node');
  await reportShell('web', 'vault', `${SIDECAR}:1`, '/bin/agent');
  await reportShell('web', 'app', 'mirror.example/hub/web:1', '/bin/web');
  const before = new Set((await listed()).map((each) => JSON.stringify(each)));
  await plugin('policy allow base --from-violations --wait');
  const scopes = (await listed())
    .filter((each) => !before.has(JSON.stringify(each)))
    .map(({ container, image, workload }) => [container, image ?? workload]);
  expect(scopes).toHaveLength(3);
  expect(scopes).toEqual(
    expect.arrayContaining([
      ['app', 'example.org/hello'],
      ['vault', SIDECAR],
      // The template of `web` has one container, so its exception names none.
      [undefined, { kind: 'Deployment', name: 'web' }],
    ]),
  );
  expect(await outcomeOf(`deploy/hello-2 ${SHELL} --caller /bin/node -- sh -c true`)).toBe('allowed');
});

it('reads the violations of all tags and namespaces for an exception in all namespaces', async () => {
  // The previous test has allowed `true` in every container of `web`.
  await reportShell('web', 'mesh', 'example.org/mesh:7', '/bin/mesh', 'date');
  await plugin('policy allow cluster-policy --from-violations --image example.org/mesh -A -n default');
  const { exceptions } = (await read(CLUSTER_PATH))['spec'] as { exceptions: object[] };
  expect(exceptions.at(-1)).toEqual({
    image: 'example.org/mesh',
    container: 'mesh',
    executables: expect.anything() as unknown,
  });
});

it('opens and closes a workload under a cluster policy while no controller runs', async () => {
  await expect.poll(() => outcomeOf(`deploy/web ${TOOL}`)).toBe('denied');
  await node.controller.stop();
  await plugin('unprotect deploy/web --for 1h --reason test --yes --no-wait');
  expect(await outcomeOf(`deploy/web ${TOOL}`)).toBe('reported');
  expect(await plugin('workloads')).toMatch(/ web .* not confirmed /);
  await plugin('unprotect deploy/web --for 0 --yes --no-wait');
  expect(await outcomeOf(`deploy/web ${TOOL}`)).toBe('denied');
});
