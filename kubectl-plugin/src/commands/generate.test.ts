import { expect, it } from 'vitest';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import {
  BASE_FILES,
  exampleDeployment,
  exampleTemplate,
  PROGRAM,
  writeImage,
  writeManifests,
  writeTestFile,
} from '../testing/image-example.ts';

const image = () =>
  writeImage([BASE_FILES, { start: '#!/bin/sh\nb\nexec "$@"' }], { entrypoint: ['/start'], command: ['a'] });
const generate = async (line: string) => await createFakeCluster().run(`generate ${line} --image-src file`);
const forWorkloads = async (file: string, flags = '-o json') =>
  await generate(`workload -f ${file} --image-archive ${image()} ${flags}`);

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
  const file = writeImage([{ 'a\uffff': PROGRAM }], { entrypoint: ['/a\uffff'] });
  expect((await generate(`image ${file}`)).stdout).toContain(String.raw`- "/a\uffff"`);
});

it('adds the rest of the image with --all', async () => {
  const { stdout } = await generate(`image ${image()} --all`);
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
  expect(stderr).toContain('CronJob nightly: its pods need the label');
});

it('warns that busybox includes a shell', async () => {
  const archive = writeImage([{ 'bin/busybox': PROGRAM, 'bin/sleep': { symlink: 'busybox' } }], {
    command: ['sleep'],
  });
  expect((await generate(`image ${archive}`)).stderr).toContain(
    'allowing /bin/busybox allows all of its commands',
  );
});

it('prints no policy that a cluster would reject', async () => {
  const large = writeImage([Object.fromEntries(Array.from({ length: 1_001 }, (_, n) => [`p${n}`, PROGRAM]))]);
  for (const [line, message] of [
    [`${large} --all`, '--image-files'],
    [`${image()} --name Web`, 'metadata.name'],
  ] as const) {
    const { code, stdout, stderr } = await generate(`image ${line}`);
    expect([code, stdout, stderr]).toEqual([1, '', expect.stringContaining(message)]);
  }
});

it.each([
  ['', 'no pod and no workload'],
  ['a: 1\n---\nb: [', 'in.yaml:3:'],
  ['{{- if .Values.on }}\nkind: Pod', 'render templates first'],
  ['apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: a}', 'Deployment a: it has no containers'],
  ['kind: Pod\nspec: {containers: [{name: a}]}', 'container a has no image'],
])('rejects the manifest %j', async (text, message) => {
  const { code, stderr } = await forWorkloads(writeTestFile('in.yaml', text));
  expect([code, stderr]).toEqual([1, expect.stringContaining(message)]);
});
