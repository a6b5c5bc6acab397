import { POLICY_LABEL, REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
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

type Objects = readonly Readonly<Record<string, unknown>>[];

const image = () =>
  writeImage([BASE_FILES, { 'opt/2/tool': PROGRAM, 'opt/ruby3.3': PROGRAM, 'opt/text': 'x' }], {
    command: ['a'],
  });
const run = async (line: string) => await createFakeCluster().run(`check --image-src file ${line}`.trim());
const check = async (objects: Objects, flags = '') =>
  await run(`-f ${writeManifests(...objects)} --image-archive ${image()} ${flags}`);
const allow = (...paths: readonly string[]) => examplePolicy({ allowed: ['/usr/bin/a', ...paths] });
const deploy = (...args: Parameters<typeof exampleTemplate>) => exampleDeployment(exampleTemplate(...args));
const probe = (...command: readonly string[]) => ({ readinessProbe: { exec: { command } } });

const ALL = { imageFiles: 'All', drift: 'Deny' };
const DEFAULT = examplePolicy(
  {},
  { rulesByContainer: {}, defaultRules: { executables: ALL }, binding: { namespaceDefault: true } },
  { name: 'all' },
);
const VOLUME = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };

describe('with workloads', () => {
  it.each<[number, string, Objects]>([
    [0, '4 passed, 0 failed, 0 warnings, 0 skipped.', [deploy(), allow()]],
    [1, '/opt/1/tool is not in the image, which has /opt/2/tool', [deploy(), allow('/opt/1/tool')]],
    [1, 'which has /opt/ruby3.3', [deploy(), allow('/opt/ruby3.1')]],
    [1, '/bin/sh leads through a symbolic link; the kernel sees /usr/bin/dash', [deploy(), allow('/bin/sh')]],
    [1, '/opt/text is not executable', [deploy(), allow('/opt/text')]],
    [0, '/data/x is on a volume', [deploy([VOLUME]), allow('/data/x')]],
    [1, '/database/x is not in the image', [deploy([VOLUME]), allow('/database/x')]],
    [0, '/x/* matches no program', [deploy(), examplePolicy({ allowedPatterns: ['/usr/bin/*', '/x/*'] })]],
    [1, '/usr/bin/b is started and not allowed (readinessProbe)', [deploy([probe('b')]), allow()]],
    [0, '/usr/bin/b may be started', [deploy([probe('sh', '-c', 'a || b')]), allow('/usr/bin/dash')]],
    [0, '/usr/bin/b is allowed', [deploy([probe('b')]), examplePolicy(ALL)]],
    [
      1,
      '/data/x is started and not allowed',
      [deploy([{ ...VOLUME, ...probe('/data/x') }]), examplePolicy(ALL)],
    ],
    [1, 'side: policy web does not name it', [deploy([{}, { name: 'side' }]), allow()]],
    [0, 'side: policy all has rules', [deploy([{}, { name: 'side' }]), allow(), DEFAULT]],
    [0, 'policy all is the default', [deploy([{}], { [POLICY_LABEL]: '' }), DEFAULT]],
    [1, 'names the policy "web", which the files do not have', [deploy(), DEFAULT]],
    [
      1,
      'in its namespace',
      [exampleDeployment(undefined, { namespace: 'a' }), examplePolicy(ALL, {}, { namespace: 'b' })],
    ],
    [1, 'its pods name no policy', [deploy([{}], {}), allow()]],
    [0, 'it is exempt', [deploy([{}], { [REQUIRE_POLICY_LABEL]: 'exempt' })]],
    [
      0,
      'binds it automatically',
      [deploy([{}], {}), examplePolicy(ALL, { binding: { autoBind: true } }, { name: 'deploy-web' })],
    ],
    [1, String.raw`image a\u{1b}: not found`, [deploy([{ image: 'a\x1b' }]), allow()]],
    [1, 'WorkloadPolicy web is defined more than once', [deploy(), allow(), allow()]],
    [1, 'manifests.yaml:8:9: spec.mode', [{ kind: 'Service' }, examplePolicy({}, { mode: 'block' })]],
    [2, 'the files have no workload', [allow()]],
  ])('exits with %i: %s', async (expected, message, objects) => {
    const { code, stdout, stderr } = await check(objects);
    expect([code, stdout + stderr]).toEqual([expected, expect.stringContaining(message)]);
  });

  it('fails on warnings with --strict', async () => {
    expect(
      (await check([deploy([probe('sh', '-c', 'a || b')]), allow('/usr/bin/dash')], '--strict')).code,
    ).toBe(1);
  });

  it('accepts repeated keys, except in policies', async () => {
    const repeated = (kind: string) =>
      `-f ${writeTestFile('a.yaml', `---\n# Source: a\n---\nkind: ${kind}\na: 1\na: 2\n`)}`;
    expect((await check([deploy(), allow()], repeated('Service'))).code).toBe(0);
    expect((await check([deploy()], repeated('WorkloadPolicy'))).stderr).toContain(
      'a.yaml:6:1: the key "a" is repeated',
    );
  });

  it('writes JSON and JUnit', async () => {
    const objects = [deploy([VOLUME]), allow('/<a>/tool', '/data/x')];
    expect(JSON.parse((await check(objects, '-o json')).stdout)).toMatchObject({
      summary: { ok: 4, failed: 1, warning: 0, skipped: 1 },
      reports: [
        { subject: 'Deployment web' },
        { findings: [{}, { check: 'path', status: 'failed', candidates: ['/opt/2/tool'] }, {}] },
      ],
    });
    expect((await check(objects, '-o junit')).stdout).toMatch(
      /tests="6" failures="1".*<failure message="app: \/&lt;a&gt;.*<skipped /s,
    );
  });
});

describe('with --image', () => {
  it('passes over ignored paths', async () => {
    const line = `-f ${writeManifests(allow('/data/x'))} --image ${image()}`;
    expect((await run(line)).code).toBe(1);
    expect((await run(`${line} --ignore /data/`)).code).toBe(0);
  });

  it('replaces the image of one container', async () => {
    const objects = [deploy([{ image: 'placeholder' }, { name: 'side' }]), allow(), DEFAULT];
    expect((await check(objects, `--image ${image()}`)).stderr).toContain(
      '--container with one of: app, side',
    );
    expect((await check(objects, `--image ${image()} -c app`)).code).toBe(0);
  });
});
