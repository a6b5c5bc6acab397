import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { expect, it } from 'vitest';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import {
  BASE_FILES,
  exampleDeployment,
  examplePolicy,
  exampleTemplate,
  PROGRAM,
  writeImage,
  writeManifests,
  writeTestFile,
} from '../testing/image-example.ts';

const image = async () =>
  await writeImage([BASE_FILES, { start: '#!/bin/sh\nb\nexec "$@"' }], {
    entrypoint: ['/start'],
    command: ['a'],
  });
const generate = async (line: string) => await createFakeCluster().run(`generate ${line} --image-src file`);
const forWorkloads = async (file: string, flags = '-o json') =>
  await generate(`workload -f ${file} --image-archive ${await image()} ${flags}`);

it('names the source of each entry', async () => {
  const template = exampleTemplate([{ name: 'on', livenessProbe: { exec: { command: ['b'] } } }]);
  expect(await forWorkloads(writeManifests(exampleDeployment(template)), '--mode protect -n shop')).toEqual({
    code: 0,
    stderr: '',
    stdout: `apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata:
  name: web
  namespace: shop
spec:
  mode: protect
  rulesByContainer:
    "on":
      executables:
        allowed:
          - /start # entrypoint
          - /usr/bin/a # entrypoint, /start:3
          - /usr/bin/b # entrypoint, /start:2; livenessProbe
`,
  });
});

it('escapes the characters that YAML forbids', async () => {
  const file = await writeImage([{ 'a\uffff': PROGRAM }], { entrypoint: ['/a\uffff'] });
  expect((await generate(`image ${file}`)).stdout).toContain(String.raw`- "/a\uffff"`);
});

it('adds the rest of the image with --all', async () => {
  const { stdout } = await generate(`image ${await image()} --all`);
  expect(stdout).toMatch(/name: web\n.*monitor.*main:.*start # entrypoint\n.*dash # image\n/s);
});

it('lists only programs on volumes with --image-files', async () => {
  const template = exampleTemplate([
    { args: ['/tools/x'], volumeMounts: [{ name: 'tools', mountPath: '/tools' }] },
  ]);
  const { stdout } = await forWorkloads(writeManifests(exampleDeployment(template)), '--image-files');
  expect(stdout).toMatch(/imageFiles: All\n +allowed:\n +- \/tools\/x # .* \(on a volume\)\n$/);
});

it('merges workloads with one label, and names the others like proposals', async () => {
  const template = {
    spec: { ...exampleTemplate().spec, initContainers: exampleTemplate([{ name: 'init' }]).spec.containers },
  };
  const cronJob = {
    kind: 'CronJob',
    metadata: { name: 'nightly' },
    spec: { jobTemplate: { spec: { template } } },
  };
  const items = ['a', 'c'].map((name) => exampleDeployment(exampleTemplate([{ command: [name] }]), { name }));
  const { stdout, stderr } = await forWorkloads(
    writeManifests({ kind: 'List', items }, { kind: 'Service' }, cronJob),
  );
  expect(JSON.parse(stdout)).toMatchObject({
    items: [
      { spec: { rulesByContainer: { app: { executables: { allowed: ['/usr/bin/a', '/usr/bin/c'] } } } } },
      { metadata: { name: 'cronjob-nightly' }, spec: { rulesByContainer: { init: {}, app: {} } } },
    ],
  });
  expect(stderr).toContain(
    'CronJob nightly: the policy applies only after you give the pod template the label',
  );
});

it('finds pod templates at any depth, and lists the objects without one', async () => {
  const role = (name: string) => ({ template: exampleTemplate([{ name }]) });
  const custom = (kind: string, spec: object) => ({
    apiVersion: 'example.org/v1',
    kind,
    metadata: { name: 'x' },
    spec,
  });
  const pattern = { spec: { containers: [{ image: '!*:latest' }] } };
  const { code, stdout, stderr } = await forWorkloads(
    writeManifests(
      custom('Training', { roles: { lead: role('lead') }, groups: [role('worker')] }),
      custom('Rule', { pattern }),
      { apiVersion: 'v1', kind: 'Service' },
    ),
  );
  expect([code, stderr]).toEqual([0, 'skipped: Rule x: this object has no pod template\n']);
  expect(JSON.parse(stdout)).toMatchObject({ spec: { rulesByContainer: { lead: {}, worker: {} } } });
});

it.each([
  [{ name: undefined }, 'a container has no name'],
  [
    { image: 'auto' },
    'container app was not drafted: the image name "auto" only stands in for an image that is set later; if an admission',
  ],
  [{ image: 'other:1' }, 'container app was not drafted: image other:1: not found'],
  [
    { command: ['sh', '-c', '( '.repeat(999)] },
    'container app was not drafted: entrypoint: the script is nested',
  ],
])('drafts the other workloads despite container %#', async (container, message) => {
  const workload = (name: string, containers = [{}]) =>
    exampleDeployment(exampleTemplate(containers, {}), { name });
  const { code, stdout, stderr } = await forWorkloads(
    writeManifests(workload('odd', [container]), workload('w'.repeat(60))),
  );
  expect([code, stderr]).toEqual([1, expect.stringContaining(`error: Deployment odd: ${message}`)]);
  expect(stdout).toContain(`"name": "${shortName(`deploy-${'w'.repeat(60)}`)}"`);
});

it('lists with --image-files what a volume of the image holds and what the entrypoint changes', async () => {
  const files = {
    'usr/bin/chown': PROGRAM,
    'data/python': PROGRAM,
    'data/job': '#!/data/python',
    start: '#!/bin/sh\nchown 1 /bin/b\nb; c; /data/job',
  };
  const archive = await writeImage([BASE_FILES, files], { command: ['/start'], volumes: ['/data/'] });
  const { stdout, stderr } = await generate(`image ${archive} --image-files`);
  expect(stdout.match(/(?<=- ).*/g)).toEqual([
    '/data/job # entrypoint, /start:3 (on a volume)',
    '/data/python # entrypoint, /data/job:1 (on a volume)',
    '/usr/bin/b # entrypoint, /start:3 (changed at /start:2)',
  ]);
  expect(stderr).toMatch(/^warning: \/start:2: this command changes \/usr\/bin\/b\..*\nThe policy/);
});

it('follows the scripts of an image volume, and marks the draft if it cannot read them', async () => {
  const { metadata, spec } = exampleTemplate([
    { command: ['/t/run'], volumeMounts: [{ name: 't', mountPath: '/t', subPath: 'bin' }] },
  ]);
  const volumes = [{ name: 't', image: { reference: 'tools:1' } }];
  const file = writeManifests(exampleDeployment({ metadata, spec: { ...spec, volumes } }));
  const tools = await writeImage([{ 'bin/run': '#!/bin/sh\nc' }]);
  expect((await forWorkloads(file, `--image-archive tools:1=${tools}`)).stdout).toContain(
    '/usr/bin/c # entrypoint, /t/run:2',
  );
  expect((await forWorkloads(file, '-o yaml')).stdout).toContain(
    '# May be incomplete: /t/run: this file is on a volume that could not be read: image tools:1: not found',
  );
});

it('warns about what a policy for all pods denies', async () => {
  const spec = { binding: { allPods: true } };
  const all = examplePolicy({ imageFiles: 'All', denied: ['/usr/bin/b'] }, spec, { name: 'all' });
  expect((await forWorkloads(writeManifests(exampleDeployment(), all))).stderr).toBe(
    'warning: Deployment web: container app: under WorkloadPolicy all, /usr/bin/b is started and denied (entrypoint, /start:2)\n',
  );
});

it('warns that busybox includes a shell', async () => {
  const archive = await writeImage([{ 'bin/busybox': PROGRAM, 'bin/sleep': { symlink: 'busybox' } }], {
    command: ['sleep'],
  });
  expect((await generate(`image ${archive}`)).stderr).toContain(
    '/bin/busybox contains many commands in one file, so allowing it allows all of its commands',
  );
});

it('prints no policy that a cluster would reject', async () => {
  const large = await writeImage([
    Object.fromEntries(Array.from({ length: 1_001 }, (_, n) => [`p${n}`, PROGRAM])),
  ]);
  for (const [line, message] of [
    [`${large} --all`, '--image-files'],
    [`${await image()} --name Web`, 'metadata.name'],
  ] as const) {
    const { code, stdout, stderr } = await generate(`image ${line}`);
    expect([code, stdout, stderr]).toEqual([1, '', expect.stringContaining(message)]);
  }
});

it.each([
  ['', 'no pod and no workload'],
  ['a: 1\n---\nb: [', 'in.yaml:3:'],
  ['{{- if .Values.on }}\nkind: Pod', 'render templates first'],
  [
    'apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: a}',
    'Deployment a: the workload has no containers',
  ],
  ['kind: Pod\nspec: {containers: [{name: a}]}', 'container a was not drafted: the container has no image'],
])('rejects the manifest %j', async (text, message) => {
  const { code, stderr } = await forWorkloads(writeTestFile('in.yaml', text));
  expect([code, stderr]).toEqual([1, expect.stringContaining(message)]);
});
