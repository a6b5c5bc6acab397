import {
  API_VERSION,
  POLICY_LABEL,
  PROMOTED_FROM_LABEL,
  REQUIRE_POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { GAPS_ANNOTATION } from '../drafts/start-findings.ts';
import { programs } from '../testing/container-starts.ts';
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

const image = async () =>
  await writeImage(
    [
      BASE_FILES,
      programs('chmod cp cron nsenter'),
      { 'opt/2/tool': PROGRAM, 'opt/ruby3.3': PROGRAM, 'opt/text': 'x' },
      { 'srv/job': '#!/usr/bin/b' },
    ],
    {
      command: ['a'],
    },
  );
const run = async (line: string) => await createFakeCluster().run(`check --image-src file ${line}`.trim());
const check = async (objects: Objects, flags = '') =>
  await run(`-f ${writeManifests(...objects)} --image-archive ${await image()} ${flags}`);
const allow = (...paths: readonly string[]) => examplePolicy({ allowed: ['/usr/bin/a', ...paths] });
const deploy = (...args: Parameters<typeof exampleTemplate>) => exampleDeployment(exampleTemplate(...args));
const probe = (...command: readonly string[]) => ({ readinessProbe: { exec: { command } } });

const ALL = { imageFiles: 'All', drift: 'Deny' };
const DEFAULT = examplePolicy(
  {},
  { rulesByContainer: {}, defaultRules: { executables: ALL }, binding: { namespaceDefault: true } },
  { name: 'all' },
);
const LEARNED = examplePolicy(
  { allowed: ['/usr/bin/a'] },
  { defaultRules: { executables: ALL } },
  { labels: { [PROMOTED_FROM_LABEL]: 'web' } },
);
const VOLUME = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };

describe('with workloads', () => {
  it.each<[number, string, Objects]>([
    [0, '4 passed, 0 failed, 0 warnings, 0 skipped.', [deploy(), allow()]],
    [1, '/opt/1/tool is not in the image, which has /opt/2/tool', [deploy(), allow('/opt/1/tool')]],
    [1, 'which has /opt/ruby3.3', [deploy(), allow('/opt/ruby3.1')]],
    [
      1,
      '/bin/sh leads through a symbolic link. The kernel checks the resolved path, so list /usr/bin/dash',
      [deploy(), allow('/bin/sh')],
    ],
    [1, '/opt/text is not executable', [deploy(), allow('/opt/text')]],
    [0, '/data/x is on a volume', [deploy([VOLUME]), allow('/data/x')]],
    [1, '/database/x is not in the image', [deploy([VOLUME]), allow('/database/x')]],
    [0, '/x/* matches no program', [deploy(), examplePolicy({ allowedPatterns: ['/usr/bin/*', '/x/*'] })]],
    [1, '/usr/bin/b is started and not allowed (readinessProbe)', [deploy([probe('b')]), allow()]],
    [0, '/usr/bin/b may be started', [deploy([probe('sh', '-c', 'a || b')]), allow('/usr/bin/dash')]],
    [0, '/usr/bin/b is allowed', [deploy([probe('b')]), examplePolicy(ALL)]],
    [0, '/srv/job is allowed', [deploy([probe('/srv/job')]), allow('/srv/job')]],
    [
      1,
      '/usr/bin/b is started and denied (readinessProbe, /srv/job:1)',
      [deploy([probe('/srv/job')]), examplePolicy({ ...ALL, denied: ['/usr/bin/b'] })],
    ],
    [
      1,
      '/data/x is started and not allowed',
      [deploy([{ ...VOLUME, ...probe('/data/x') }]), examplePolicy(ALL)],
    ],
    [1, 'side: policy web has no rules for this container', [deploy([{}, { name: 'side' }]), allow()]],
    [
      1,
      'policy web has rules for container app, but the workload has container store',
      [deploy([{ name: 'store' }]), LEARNED],
    ],
    [0, 'side: policy web has rules', [deploy([{}, { name: 'side' }]), LEARNED]],
    [0, 'side: policy all has rules', [deploy([{}, { name: 'side' }]), allow(), DEFAULT]],
    [0, 'policy all is the default', [deploy([{}], { [POLICY_LABEL]: '' }), DEFAULT]],
    [1, 'names the policy "web", but the files have no such policy', [deploy(), DEFAULT]],
    [
      1,
      'in the namespace of the workload',
      [exampleDeployment(undefined, { namespace: 'a' }), examplePolicy(ALL, {}, { namespace: 'b' })],
    ],
    [1, 'no policy applies to this workload', [deploy([{}], {}), allow()]],
    [0, 'the workload is exempt', [deploy([{}], { [REQUIRE_POLICY_LABEL]: 'exempt' })]],
    [
      0,
      'binds this workload automatically',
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

describe('with several policies', () => {
  const only = (executables: object) => ({ rulesByContainer: {}, defaultRules: { executables } });
  const forAll = (executables: object) =>
    examplePolicy({}, { ...only(executables), binding: { allPods: true } }, { name: 'wide' });
  const cluster = (spec: object = {}) => ({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'base' },
    spec: { mode: 'protect', executables: ALL, ...spec },
  });
  const noA = { executables: { ...ALL, denied: ['/usr/bin/a'] } };
  const byTeam = cluster({ ...noA, namespaceSelector: { matchLabels: { team: 'a' } } });
  const namespace = (team: string) => ({
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'shop', labels: { team } },
  });
  const mounted = (...readOnly: readonly boolean[]) =>
    deploy([
      {
        command: ['/v0/x'],
        volumeMounts: readOnly.map((each, n) => ({ name: 'v', mountPath: `/v${n}`, readOnly: each })),
      },
    ]);
  const filled = (emptyDir: object | null | undefined, source: object = {}, length = 1) => {
    const volumeMounts = Array.from({ length }, (_, n) => ({ name: 'v', mountPath: `/v${length - 1 - n}` }));
    const { metadata, spec } = exampleTemplate([{ command: ['/v0/x'], volumeMounts }]);
    const initContainers = [{ ...exampleTemplate().spec.containers[0], name: 'copy', volumeMounts }];
    return exampleDeployment({
      metadata,
      spec: { ...spec, initContainers, volumes: [{ name: 'v', emptyDir, ...source }] },
    });
  };
  const initFiles = examplePolicy({}, only({ initFiles: 'Allow', ...ALL }));
  const readOnly = examplePolicy({ readOnlyVolumes: 'Allow', ...ALL });
  const extending = examplePolicy(
    {},
    {
      ...only({ allowed: ['/usr/bin/a'] }),
      rulesByContainer: { app: { extendsDefault: true, executables: { allowed: ['/usr/bin/b'] } } },
    },
  );

  it.each<[number, string, Objects]>([
    [0, '0 warnings', [deploy([probe('b')]), extending]],
    [0, '/v0/x is allowed', [mounted(true), readOnly]],
    [1, '/v0/x is started and not allowed', [mounted(true, false), readOnly]],
    [0, '/v0/x is allowed', [filled({}), initFiles]],
    [0, '/v0/x is allowed', [filled(undefined), initFiles]],
    [1, '/v0/x is started and not allowed', [filled(null, { hostPath: { path: '/v' } }), initFiles]],
    [0, ' 0 warnings', [filled({}), initFiles]],
    [
      0,
      '/v0/x: this file is on a volume',
      [filled({}), examplePolicy({}, only({ allowed: ['/v0/x'], ...ALL }))],
    ],
    [0, '/v0/x is allowed', [filled({}, {}, 32), initFiles]],
    [1, '/v0/x: initFiles covers at most 32 mounts', [filled({}, {}, 33), initFiles]],
    [1, '/v0/x is started and not allowed', [filled({ medium: 'Memory' }), initFiles]],
    [1, '/usr/bin/a is started and denied', [deploy(), examplePolicy(noA.executables)]],
    [0, '/bin/sh denies nothing', [deploy(), examplePolicy({ ...ALL, denied: ['/bin/sh', '/absent'] })]],
    [1, 'not allowed by policy wide', [deploy(), allow(), forAll({ allowed: ['/usr/bin/b'] })]],
    [0, 'side: policy wide has rules', [deploy([{}, { name: 'side' }]), allow(), forAll(ALL)]],
    [0, 'cluster policy base applies to all pods', [deploy([{ name: undefined }], {}), cluster()]],
    [1, 'denied by cluster policy base', [deploy(), allow(), cluster(noA)]],
    [1, '/v0/x is started and not allowed by cluster policy base', [mounted(true), readOnly, cluster()]],
    [
      0,
      '/v0/x is allowed',
      [
        mounted(true),
        readOnly,
        cluster({
          exceptions: [{ namespace: 'shop', container: 'app', executables: { allowed: ['/v0/x'] } }],
        }),
      ],
    ],
    [1, 'denied by cluster policy base', [deploy(), allow(), byTeam, namespace('a')]],
    [0, 'applies to no workload', [deploy(), allow(), byTeam, namespace('b')]],
    [0, 'add the Namespace shop to the files', [deploy(), allow(), byTeam]],
    [1, 'unknown kind "ClusterPolicy"', [deploy(), allow(), { ...cluster(), kind: 'ClusterPolicy' }]],
  ])('exits with %i: %s', async (expected, message, objects) => {
    const { code, stdout, stderr } = await check(objects, '-n shop');
    expect([code, stdout + stderr]).toEqual([expected, expect.stringContaining(message)]);
  });

  const scripts = { allowed: ['/usr/bin/a'], allowedInScripts: ['/usr/bin/dash'] };
  const openShell = { ...scripts, drift: 'Deny', allowedCommands: [{ command: ['bash'] }] };
  const denying = (...denied: readonly string[]) => cluster({ executables: { ...ALL, denied } });
  const excepting = (executables: object) => cluster({ exceptions: [{ namespace: 'shop', executables }] });

  it.each<[number, string, Objects]>([
    [1, '/bin/find of the cluster policy denies nothing', [allow(), denying('/bin/find')]],
    [1, 'the resolved path, so list /usr/bin/f*', [allow(), denying('/bin/f*')]],
    [1, '/bin/x* denies nothing', [examplePolicy({ ...ALL, denied: ['/bin/x*'] })]],
    [1, '/bin/su of the cluster policy denies nothing', [allow(), excepting({ denied: ['/bin/su'] })]],
    [
      1,
      '/usr/bin/sh of the cluster policy restricts nothing',
      [allow(), excepting({ allowedInScripts: ['/usr/bin/sh'] })],
    ],
    [
      0,
      '0 warnings',
      [allow(), denying('/bin/find', '/usr/bin/find', '/bin/su', '/usr/bin/s*', '/bin/absent')],
    ],
    [1, 'gives kubectl exec a shell', [examplePolicy(openShell)]],
    [1, 'gives kubectl exec a shell', [allow(), excepting(openShell)]],
    [1, 'to prevent that, set drift: Deny', [examplePolicy(scripts)]],
  ])(
    'exits with %i under --strict, with a workload and with an image: %s',
    async (expected, message, policies) => {
      for (const { code, stdout } of [
        await check([deploy(), ...policies], '-n shop --strict'),
        await run(`-f ${writeManifests(...policies)} --image ${await image()} -n shop --strict`),
      ])
        expect([code, stdout]).toEqual([expected, expect.stringContaining(message)]);
    },
  );

  it('checks an image against a cluster policy', async () => {
    const { code, stdout } = await run(
      `-f ${writeManifests(cluster(noA))} --image ${await image()} --strict`,
    );
    expect([code, stdout]).toEqual([1, expect.stringContaining('/usr/bin/a is started and denied')]);
  });
});

describe('with --strict', () => {
  const start = (...command: readonly string[]) => deploy([{ command }]);
  const cron = { allowed: ['/usr/bin/cron'] };
  const acknowledged = (lines: string) =>
    examplePolicy(cron, {}, { annotations: { [GAPS_ANNOTATION]: lines } });
  const copying = start('sh', '-c', 'cp /bin/b /tmp/b && /tmp/b');
  const changing = start('sh', '-c', 'chmod 755 /bin/b; b');
  const mounted = deploy([probe('gpu-status')]);

  it.each<[number, string, Objects, string?]>([
    [
      1,
      'FAIL  app: /usr/bin/cron: this program is a process supervisor',
      [start('cron'), examplePolicy(cron)],
    ],
    [1, 'FAIL  app: /usr/bin/cron', [start('cron'), acknowledged('side: /usr/bin/cron')]],
    [0, '0 warnings, 0 skipped', [start('cron'), examplePolicy(ALL)]],
    [1, 'foreignRoot: Allow', [start('nsenter', '-at1', 'x'), examplePolicy(ALL)]],
    [0, '0 warnings', [start('nsenter', '-at1', 'x'), examplePolicy({ ...ALL, foreignRoot: 'Allow' })]],
    [1, '/tmp/b is started and not allowed', [copying, examplePolicy({ imageFiles: 'All' })]],
    [0, '/tmp/b is allowed', [copying, examplePolicy({ imageFiles: 'All', allowed: ['/tmp/b'] })]],
    [1, 'entrypoint creates it', [copying, examplePolicy({ ...ALL, allowed: ['/tmp/b'] })]],
    [1, 'entrypoint changes it', [changing, examplePolicy(ALL)]],
    [0, '/usr/local/bin/gpu-status is ignored', [mounted, allow()], '--ignore /usr/local/bin/gpu-status'],
    [0, 'is ignored', [mounted, allow('/usr/local/bin/gpu-status')], '--ignore /usr/local'],
    [1, '"gpu-status" is not an executable', [mounted, allow()], '--ignore /usr/local'],
    [
      0,
      'skip  this object has no pod template',
      [deploy(), allow(), { apiVersion: 'example.org/v1', kind: 'Queue' }],
    ],
  ])('exits with %i: %s', async (expected, message, objects, flags = '') => {
    const { code, stdout } = await check(objects, `--strict ${flags}`);
    expect([code, stdout]).toEqual([expected, expect.stringContaining(message)]);
  });

  it('passes with the annotation that it prints', async () => {
    const { stdout } = await check([start('cron'), examplePolicy(cron)], '--strict');
    const annotations: unknown = parse(/^ +runtimeenforcer.*\n(?: {4}.*\n)+/m.exec(stdout)?.[0] ?? '');
    expect((await check([start('cron'), examplePolicy(cron, {}, { annotations })], '--strict')).code).toBe(0);
  });

  it('checks the other workloads despite a container without a name', async () => {
    const { stdout } = await check([deploy([{ name: undefined }]), deploy(), allow()]);
    expect(stdout).toMatch(/FAIL {2}a container has no name.*\/usr\/bin\/a is allowed/s);
  });
});

describe('with --image', () => {
  it('passes over ignored paths', async () => {
    const line = `-f ${writeManifests(allow('/data/x'))} --image ${await image()}`;
    expect((await run(line)).code).toBe(1);
    expect((await run(`${line} --ignore /data/`)).code).toBe(0);
  });

  it('refuses a container that a learned policy does not name', async () => {
    const line = `-f ${writeManifests(LEARNED)} --image ${await image()}`;
    expect((await run(`${line} -c ap`)).stderr).toContain('has no rules for container "ap"');
    expect((await run(`${line} -c app`)).code).toBe(0);
  });

  it('replaces the image of one container', async () => {
    const objects = [deploy([{ image: 'placeholder' }, { name: 'side' }]), allow(), DEFAULT];
    expect((await check(objects, `--image ${await image()}`)).stderr).toContain(
      '--container with one of: app, side',
    );
    expect((await check(objects, `--image ${await image()} -c app`)).code).toBe(0);
  });
});
