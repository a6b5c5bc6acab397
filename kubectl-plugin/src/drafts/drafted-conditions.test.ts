import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { programs } from '../testing/container-starts.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import {
  BASE_FILES,
  exampleDeployment,
  examplePolicy,
  exampleTemplate,
  writeImage,
  writeManifests,
  writeTestFile,
} from '../testing/image-example.ts';

const FILES = {
  start: '#!/usr/bin/env bash\nchown app /data\nexec gosu app "$@"',
  'usr/bin/npm': '#!/usr/bin/env node',
  'package.json': '{"scripts":{"start":"node server.js"}}',
  'app.py': '#!/usr/bin/python3\nimport os\nos.system("b")',
  'quiet.py': '#!/usr/bin/python3',
  'box/sh': { symlink: '/usr/bin/busybox' },
  'box/httpd': { symlink: '/usr/bin/busybox' },
};
const probe = (...command: readonly string[]) => ({ readinessProbe: { exec: { command } } });
const deploy = (container: object, name = 'web') =>
  exampleDeployment(exampleTemplate([{ ...container }]), { name });

async function run(command: string, ...files: readonly string[]) {
  const defaults = { entrypoint: ['/start'], command: ['a'] };
  const image = await writeImage(
    [BASE_FILES, programs('busybox chown cp gzip sleep supervisord tar'), FILES],
    defaults,
  );
  const inputs = files.map((file) => `-f ${file}`).join(' ');
  return await createFakeCluster().run(`${command} ${inputs} --image-src file --image-archive ${image}`);
}

/** Asserts that `check` accepts the draft, unless it lacks `drift: Deny`. Paths lack `/usr/bin/`. */
async function draft(...containers: readonly object[]) {
  const manifests = writeManifests(...containers.map((each, index) => deploy(each, `web-${index}`)));
  const { stdout, stderr } = await run('generate workload --restrict', manifests);
  const checked = await run('check --strict', manifests, writeTestFile('policy.yaml', stdout));
  const failures = stdout.includes(' drift: Deny\n')
    ? []
    : [expect.stringContaining('to prevent that, set drift: Deny')];
  expect([checked.code, checked.stdout.match(/FAIL.*/g) ?? []]).toEqual([failures.length, failures]);
  const { spec } = parse(stdout.replaceAll('/usr/bin/', '')) as {
    spec: { rulesByContainer: { app: { executables: Record<string, unknown> } } };
  };
  return { stdout, stderr, rules: spec.rulesByContainer.app.executables };
}

describe('generate workload --restrict', () => {
  it('lists a probe that is too long by its first arguments, and says what stays open', async () => {
    const manifests = writeManifests(deploy(probe('bash', '-c', 'b\n'.repeat(600))));
    const { code, stdout, stderr } = await run('generate workload --restrict', manifests);
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/command: \[bash, "-c"\]\n +moreArguments: true/),
    ]);
    expect(stderr).toContain(
      'the command of its readinessProbe is too long for the policy to compare in full, so kubectl exec may run every command',
    );
  });

  it('lists a variable that the kubelet does not expand as it is, without a warning', async () => {
    const { rules } = await draft({ ...probe('b', '$(DB_USER)'), envFrom: [{ secretRef: { name: 'db' } }] });
    expect(rules['allowedCommands']).toEqual([{ command: ['b', '$(DB_USER)'] }]);
  });

  it('lists the backup hooks of the annotations, and check demands them', async () => {
    const annotations = { 'pre.hook.backup.velero.io/command': '["/usr/bin/b", "--freeze"]' };
    const template = exampleTemplate([{}]);
    const manifests = writeManifests(
      exampleDeployment({ ...template, metadata: { ...template.metadata, annotations } }),
    );
    const { stdout } = await run('generate workload --restrict', manifests);
    expect(stdout).toContain('command: [/usr/bin/b, "--freeze"]');
    const without = writeTestFile('policy.yaml', (await draft({})).stdout);
    expect((await run('check', manifests, without)).stdout).toContain('pre.hook.backup.velero.io/command');
  });

  it('has the shell through which tar starts its compressor', async () => {
    const { rules } = await draft({ command: ['bash', '-ec', 'tar -czf /backup/a.tgz /etc; exec a'] });
    expect(rules['allowedInScripts']).toEqual(expect.arrayContaining(['dash', 'gzip', 'tar']));
  });

  it('names a script that stays open because an argument has its name', async () => {
    const { stderr } = await run(
      'generate workload --restrict',
      writeManifests(deploy({ command: ['a', '/start'] })),
    );
    expect(stderr).toContain(
      'the application can still start the script /start, because /usr/bin/a may start it',
    );
  });

  it('restricts what start-up, probes and hooks need, with their interpreters', async () => {
    const { stdout, stderr } = await draft({
      ...probe('sh', '-c', 'b "$(PORT)", # c'),
      env: [{ name: 'PORT', value: '80' }],
      lifecycle: { preStop: { exec: { command: ['a', 'true', '5'] } } },
    });
    expect(stderr).toBe('');
    expect(stdout.slice(stdout.indexOf('        allowed:'))).toBe(`        allowed:
          - /usr/bin/a # entrypoint, /start:3; preStop
        allowedInScripts:
          - /start # entrypoint
          - /usr/bin/b # readinessProbe
          - /usr/bin/bash # entrypoint, /start:1
          - /usr/bin/chown # entrypoint, /start:2
          - /usr/bin/dash # readinessProbe
          - /usr/bin/env # interpreter
          - /usr/bin/gosu # entrypoint, /start:3
        allowedCommands:
          - command: [sh, "-c", "b \\"80\\", # c"]
          - command: [a, "true", "5"]
        unlistedCommands: Deny
        drift: Deny
        libraries: Allow
`);
  });

  it('lists the script of npm start for anyone', async () => {
    expect((await draft({ command: ['npm', 'start'] })).rules).toMatchObject({
      allowed: ['node'],
      allowedInScripts: ['dash', 'env', 'npm'],
      allowedCommands: [{ command: ['sh', '-c', 'node server.js'], startedBy: 'Anyone' }],
    });
  });

  it("never restricts the application's interpreter, even if only a probe starts it", async () => {
    const { rules } = await draft({ command: ['/quiet.py'], ...probe('python3', '-V') });
    expect(rules).toMatchObject({ allowed: ['python3'], allowedInScripts: ['/quiet.py'] });
  });

  it('drafts one list for the workloads that share it', async () => {
    const { rules } = await draft({ command: ['a'], ...probe('b') }, { command: ['b'], ...probe('c') });
    expect(rules).toMatchObject({
      allowed: ['a', 'b'],
      allowedInScripts: ['c'],
      allowedCommands: [{ command: ['b'] }, { command: ['c'] }],
    });
  });

  it.each([
    [
      ['/app.py'],
      '/app.py:3: the application can still start the shell /usr/bin/dash, because /usr/bin/python3',
    ],
    [['npm', 'start', '--', '-x'], 'can still start the shell /usr/bin/dash'],
    [
      ['/box/sh', '-c', '/box/httpd'],
      'can still start the shell /usr/bin/busybox, because it also runs as /box/httpd',
    ],
    [
      ['sh', '-c', 'while true; do sleep 1; done'],
      'The main process counts as one of the restricted programs',
    ],
    [
      ['sh', '-c', 'cp /usr/bin/a /a; /a'],
      'this command writes /a, so the generated policy does not set drift: Deny',
    ],
  ])('warns about what stays open with %j', async (command, warning) => {
    expect((await draft({ command })).stderr).toContain(warning);
  });

  it.each([
    [0, '', 'To prevent that, move the command into a script'],
    [2, ' --all', '--restrict and --all cannot be combined'],
  ])('exits with %i for a long probe%s', async (code, flag, message) => {
    const manifest = writeManifests(deploy(probe('b', 'x'.repeat(600), 'y'.repeat(600))));
    const result = await run(`generate workload --restrict${flag}`, manifest);
    expect([result.code, result.stderr]).toEqual([code, expect.stringContaining(message)]);
  });
});

describe('check', () => {
  const RULES = {
    allowed: ['/usr/bin/a', '/usr/bin/b', '/usr/bin/tini', '/usr/bin/python3', '/app.py'],
    allowedInScripts: [
      '/start',
      ...['bash', 'chown', 'dash', 'env', 'gosu'].map((name) => `/usr/bin/${name}`),
    ],
    allowedCommands: [{ command: ['sh', '-c', 'b'] }],
    drift: 'Deny',
  };
  const ANYONE = { allowedCommands: [{ command: ['sh', '-c', '--', 'b'], startedBy: 'Anyone' }] };
  const DENY = { unlistedCommands: 'Deny' };

  it.each<[number, string, object, object?, string?]>([
    [0, '0 failed, 0 warnings', probe('sh', '-c', 'b')],
    [0, '0 failed, 0 warnings', probe('b', '-v')],
    [
      1,
      '/usr/bin/dash is denied by a rule on callers and arguments (readinessProbe): to allow it, add this entry to allowedCommands: ["sh","-c","b -v"]',
      probe('sh', '-c', 'b -v'),
    ],
    [
      1,
      '(preStop): to allow it, add this entry to allowedCommands: ["b"]',
      { lifecycle: { preStop: { exec: { command: ['b'] } } } },
      DENY,
    ],
    [
      1,
      'is started and not allowed (readinessProbe); it also is denied by a rule on callers and arguments',
      probe('c'),
      DENY,
    ],
    [
      1,
      'to allow it, add this entry to allowedCommands: ["/gpu/smi"]',
      probe('/gpu/smi'),
      DENY,
      ' --ignore /gpu',
    ],
    [
      1,
      '/start is denied by a rule on callers and arguments (entrypoint): its caller /usr/bin/tini is not in allowedInScripts',
      { command: ['tini', '--', '/start', 'a'] },
    ],
    [
      1,
      '/usr/bin/bash is denied by a rule on callers and arguments (entrypoint, /start:1): its caller /usr/bin/env',
      {},
      { allowedInScripts: RULES.allowedInScripts.filter((path) => path !== '/usr/bin/env') },
    ],
    [
      0,
      '/usr/bin/dash may be denied by a rule on callers and arguments (entrypoint, /app.py:3)',
      { command: ['/app.py'] },
    ],
    [0, '0 failed, 0 warnings', { command: ['/app.py'] }, ANYONE],
    [0, 'this program is a process supervisor', { command: ['supervisord'] }, { imageFiles: 'All' }],
    [1, '/bin/sh leads through a symbolic link', { command: ['a'] }, { allowedInScripts: ['/bin/sh'] }],
  ])('exits with %i: %s', async (code, message, container, rules = {}, flags = '') => {
    const manifests = writeManifests(deploy(container), examplePolicy({ ...RULES, ...rules }));
    const result = await run(`check${flags}`, manifests);
    expect([result.code, result.stdout]).toEqual([code, expect.stringContaining(message)]);
  });
});
