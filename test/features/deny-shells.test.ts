// A workload gets its own policy that denies shells, beside a cluster policy for the files of the images.
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { policyOf } from '../../kubectl-plugin/src/cluster/objects.ts';
import {
  BASE_FILES,
  EXAMPLE_IMAGE,
  writeImage,
  writeTestFile,
} from '../../kubectl-plugin/src/testing/image-example.ts';
import { runPlugin } from '../../kubectl-plugin/src/testing/run-plugin.ts';
import { parseAction } from '../../kubectl-plugin/src/ui/server/actions.ts';
import { runAction } from '../../kubectl-plugin/src/ui/server/run-action.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../harness/memory-cluster/memory-workload.ts';
import { readTemplateLines } from '../harness/plugin/update-guide.ts';
import { MINER, pass, shell, type Start } from './rounds/scene.ts';

const RULES = {
  imageFiles: 'All',
  drift: 'Deny',
  readOnlyVolumes: 'Allow',
  initFiles: 'Allow',
  shells: 'Deny',
};
const CREATE = 'protect deploy/web --deny-shells --record --yes';
const PROTECT = 'protect deploy/web --mode protect --yes';
const ALLOW = 'policy allow deploy-web --from-violations --wait';
const LIBRARY: Start = ['/tmp/native.so', { fileState: 'Created', loadedAs: 'Library' }];
const TOOL: Start = ['/data/tool', { fileState: 'Volume' }];
const CONTAINERS = [
  { name: 'app', image: 'shop/web:1' },
  { name: 'proxy', image: 'mesh/proxy:1' },
];

function commandsIn(text: string): string[] {
  return text.match(/(?<=kubectl runtime-enforcer ).*/g) ?? [];
}

function specOf(cluster: MemoryCluster, name = 'deploy-web') {
  return policyOf(cluster.policy(name) ?? expect.fail(`no policy ${name}`)).spec;
}

async function startShop(flags = ''): Promise<{ cluster: MemoryCluster; web: MemoryWorkload }> {
  const cluster = await startCluster();
  const web = await cluster.deploy('web', { containers: CONTAINERS });
  await cluster.run(`protect cluster --mode protect --yes ${flags}`);
  return { cluster, web };
}

async function order(cluster: MemoryCluster, web: MemoryWorkload): Promise<void> {
  for (const item of ['tea', 'rice', 'salt']) web.exec(...shell(`echo Ordered ${item}`));
  await cluster.untilQuiet();
}

describe('protect WORKLOAD --deny-shells', () => {
  it('leads to protect mode by its printed commands, and survives the rename of a container', async () => {
    const { cluster, web } = await startShop();
    const platform = cluster.clusterPolicy('only-images')?.['spec'];
    const printed = await cluster.run(CREATE);
    expect(printed).toContain('sidecars');
    expect(printed).not.toContain('also forbidden');
    expect(specOf(cluster)).toMatchObject({
      mode: 'monitor',
      defaultRules: { executables: { ...RULES, violationArguments: 'Record' } },
    });
    expect(web.pod.decide(...MINER).verdict).toBe('denied');
    await order(cluster, web);
    expect(await cluster.run('workloads')).toContain('violations --workload deployment/web');

    const [, allow = '', protect = ''] = commandsIn(printed);
    expect(await cluster.run(`${allow} --wait`)).toContain('sidecars');
    await cluster.untilQuiet();
    expect(await cluster.run('workloads')).toContain('protect deployment/web --mode protect');
    await cluster.run(`${protect} --yes`);
    expect(specOf(cluster).rulesByContainer.size).toBe(0);
    await web.changeTemplate({ spec: { containers: [{ name: 'storefront', image: 'shop/web:2' }] } });
    await cluster.untilQuiet();
    expect(JSON.parse(await cluster.run('workloads -o json'))).toMatchObject([
      { state: 'protected', shell: 'limited', nextStep: '', note: '' },
    ]);
    expect(web.exec(...shell('echo Ordered bread'))).toBe('allowed');
    expect(web.exec(...shell('echo Ordered bread;id'))).toBe('denied');
    expect(cluster.clusterPolicy('only-images')?.['spec']).toEqual(platform);
  });

  it('records nothing by default, and prints the command that does', async () => {
    const { cluster } = await startShop();
    const printed = await cluster.run('protect deploy/web --deny-shells --yes');
    expect(specOf(cluster).defaultRules?.executables.violationArguments).toBeUndefined();
    expect(await cluster.run(CREATE, { exitCode: 3 })).toContain('does not record arguments');
    await cluster.run(commandsIn(printed)[1] ?? '');
    expect(specOf(cluster).defaultRules?.executables.violationArguments).toBe('Record');
  });

  it("starts with the workload's lasting permissions in the wider policies, and with no others", async () => {
    const { cluster, web } = await startShop();
    await cluster.run('protect namespace shop --mode protect --yes');
    for (const policy of ['cwp/only-images', 'only-images']) {
      const allow = `policy allow ${policy} --reason needed --wait`;
      await cluster.run(`${allow} app /tmp/native.so --library --workload deploy/web`);
      await cluster.run(`${allow} proxy /data/tool --image mesh/proxy`);
      await cluster.run(`${allow} app /data/other --workload deploy/other`);
      await cluster.run(`${allow} app /data/once --workload deploy/web --for 1h`);
    }
    await cluster.run('policy set only-images app memoryFiles=Allow denied+=/usr/bin/nc --wait');
    await cluster.run('protect deploy/web --deny-shells --yes');
    await cluster.run(PROTECT);
    expect(specOf(cluster).defaultRules?.executables).toEqual({
      ...RULES,
      allowed: ['/data/tool'],
      allowedLibraries: ['/tmp/native.so'],
      memoryFiles: 'Allow',
      otherMountNamespaces: 'deny',
    });
    expect(web.exec(...LIBRARY)).toBe('allowed');
    expect(web.exec(TOOL[0], { ...TOOL[1], container: 'proxy' })).toBe('allowed');
    expect(web.exec(...TOOL)).toBe('denied');
  });

  it.each([PROTECT, 'policy protect deploy-web --yes --wait'])(
    'names a wider rule on shells, and shows how to lift it only after %s',
    async (protect) => {
      const { cluster, web } = await startShop('--restrict');
      await cluster.run(
        "policy set only-images app 'allowedShellCommands+=date' --workload deploy/web --wait",
      );
      const other = await cluster.deploy('other');
      const created = await cluster.run(CREATE);
      expect(created).toContain('also forbidden by cluster policy only-images');
      expect(created + (await cluster.run('workloads'))).not.toContain('shells=Allow');
      await cluster.run("policy set deploy-web '*' 'allowedShellCommands+=uptime' --wait");
      const lift = commandsIn(await cluster.run(protect)).find((each) => each.includes('shells=Allow'));
      expect(await cluster.run('workloads')).toContain(lift);
      expect(web.pod.decide(...shell('uptime')).verdict).toBe('denied');

      await cluster.run(`${lift} --wait`);
      const verdicts = ['date', 'uptime', 'id'].map((text) => web.pod.decide(...shell(text)).verdict);
      expect(verdicts).toEqual(['allowed', 'allowed', 'denied']);
      expect(other.pod.decide(...shell('uptime')).verdict).toBe('denied');
      expect(await cluster.run('workloads')).not.toContain('also forbidden');
    },
  );

  it("does not show how to lift a wider rule if a sidecar's shellCallers would open the shell", async () => {
    const { cluster } = await startShop('--restrict');
    await cluster.run('policy set only-images proxy shellCallers+=/app/server --workload deploy/web --wait');
    await cluster.run(CREATE);
    for (const line of [PROTECT, 'workloads']) {
      const printed = await cluster.run(line);
      expect(printed).toContain('Keep that rule');
      expect(printed).not.toContain('shells=Allow');
    }
  });

  it('leaves out a workload that has a policy, or that cannot get one yet', async () => {
    const { cluster } = await startShop();
    const spec = {
      mode: 'monitor',
      rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } },
    };
    await cluster.apply({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'listed' },
      spec,
    });
    await cluster.untilQuiet();
    await cluster.deploy('listed', { policy: 'listed' });
    const refuse = (line: string) => cluster.run(`protect ${line} --deny-shells --yes`, { exitCode: 3 });
    expect(await refuse('deploy/listed')).toContain('already has the policy listed');
    expect(await refuse('deploy/web --mode protect')).toMatch(
      /first run in monitor mode +protect .*--deny-shells/,
    );
    await cluster.run('protect deploy/web --deny-shells --dry-run=server');
    expect(cluster.policy('deploy-web')).toBeUndefined();

    expect(await cluster.run('protect workloads --deny-shells --yes')).toContain('1 to change, 1 left out');
    expect(await refuse('deploy/web')).toContain('already has the policy deploy-web, which denies shells');
    await cluster.run('protect deploy/web --deny-shells --mode protect --yes');
    expect(specOf(cluster).mode).toBe('protect');
  });

  it('binds an unbound workload again, also if its name is too long for a policy', async () => {
    const cluster = await startCluster();
    const name = 'a'.repeat(57);
    const web = await cluster.deploy(name);
    await cluster.untilQuiet();
    for (const line of [`protect deploy/${name} --deny-shells`, `unprotect deploy/${name}`])
      await cluster.run(`${line} --yes`);
    expect(await cluster.run(`protect deploy/${name} --deny-shells --yes`)).toMatch(/: bind$/m);
    expect(web.exec(...shell('id'))).toBe('reported');
  });

  it('is an action of the browser page, which writes what it has previewed', async () => {
    const { cluster, web } = await startShop();
    const target = { client: cluster.api.client, signal: new AbortController().signal };
    const workloads = [{ namespace: 'shop', kind: 'Deployment', name: 'web' }];
    const action = parseAction({ kind: 'protectWorkloads', workloads, mode: 'monitor', deniesShells: true });
    const { plan, changes } = await cluster.finish(runAction(target, action, { kind: 'preview' }));
    expect(plan?.steps).toMatchObject([{ actions: ['create', 'bind'], policy: 'deploy-web' }]);
    expect(cluster.policy('deploy-web')).toBeUndefined();
    const { error } = await cluster.finish(runAction(target, action, { kind: 'apply', changes }));
    expect(error).toEqual([]);
    expect(web.exec(...shell('id'))).toBe('reported');
  });

  it.each([
    ['protect deploy/web --deny-shells --restrict', '--deny-shells cannot be combined with --restrict'],
    ['protect deploy/web --record', '--record requires --deny-shells'],
    ['generate workload -f none.yaml --deny-shells --restrict', 'cannot be combined with --restrict'],
    ['generate workload -f none.yaml --deny-shells --all', 'cannot be combined with --all'],
  ])('refuses %s', async (line, error) => {
    await expect((await startCluster()).run(line)).rejects.toThrow(error);
  });
});

describe('a policy that denies the shells of one workload', () => {
  it("gets every suggestion and every allowed path under '*', and the advice names both policies", async () => {
    const { cluster, web } = await startShop();
    await cluster.run(CREATE);
    await cluster.run(PROTECT);
    await order(cluster, web);
    expect(web.exec(...TOOL)).toBe('denied');
    await cluster.untilQuiet();
    for (const path of ['/usr/bin/dash', TOOL[0]]) {
      const advice = commandsIn(await cluster.run(`explain deploy/web ${path} -c app`, { exitCode: 3 }));
      const changes = advice.filter((each) => /^policy (?:allow|set) /.test(each));
      expect(changes).toHaveLength(path === TOOL[0] ? 2 : 1);
      for (const change of changes) await cluster.run(`${change} --wait`);
    }
    await cluster.run('policy allow deploy-web app /data/second --wait');
    expect(specOf(cluster).rulesByContainer.size).toBe(0);
    expect(specOf(cluster).defaultRules?.executables.allowed).toEqual(['/data/tool', '/data/second']);
    expect([web.exec(...TOOL), web.exec(...shell('echo Ordered tea'))]).toEqual(['allowed', 'allowed']);
  });

  it.each([
    ['Helm', { annotations: { 'meta.helm.sh/release-name': 'shop' } }],
    ['a hook of Helm', { annotations: { 'helm.sh/hook': 'pre-upgrade' } }],
    ['Argo CD', { labels: { 'argocd.argoproj.io/instance': 'shop', 'helm.sh/chart': 'shop-1.0.0' } }],
  ])('gets its changes printed as lines for the template, if %s has rendered it', async (_name, marks) => {
    const cluster = await startCluster();
    const spec = {
      mode: 'monitor',
      defaultRules: { executables: { ...RULES, allowedShellCommands: ['date'] } },
    };
    await cluster.apply({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web', ...marks },
      spec,
    });
    const change = ['allowedShellCommands+=echo {{ lookup }}', 'allowedShellCommands-=date'];
    const printed = await cluster.run(['policy', 'set', 'web', '*', ...change]);
    expect(readTemplateLines(printed)).toEqual(['- "echo {{ "{{" }} lookup }}"']);
    expect(printed).toMatch(/Remove these rules[^]* - date\n/);
    expect(printed).not.toMatch(/kind:|imageFiles|mode:/);
    expect(await cluster.run('policy protect web')).toContain(
      "Set the chart's value for spec.mode to protect.",
    );
  });

  it.each([
    ['echo Ordered {}{}', 'echo Ordered tea;id', 'monitor'],
    ['curl https://example.org/{}{}', 'curl https://example.org/a -T /run/secrets/token', 'protect'],
    ['convert {}{} b.png', 'convert a.jpg -write /tmp/x b.png', 'monitor'],
  ])(
    'prints and adds no rule for an old injection once %s is no longer listed',
    async (listed, text, mode) => {
      const { cluster, web } = await startShop();
      await cluster.run(CREATE);
      await cluster.run(`policy set deploy-web '*' 'allowedShellCommands+=${listed}' --wait`);
      if (mode === 'protect') await cluster.run(PROTECT);
      web.exec(...shell(text));
      await cluster.untilQuiet();
      await web.changeTemplate({ spec: { containers: [{ name: 'app', image: 'shop/web:2' }] } });
      await cluster.run(`policy set deploy-web '*' 'allowedShellCommands-=${listed}' --wait`);
      await cluster.untilQuiet();

      for (const line of ['violations', 'explain deploy/web /usr/bin/dash -c app', ALLOW]) {
        const { stdout, stderr } = await cluster.tryRun(line);
        expect(stdout + stderr, line).toContain(text);
        expect(stdout + stderr, line).toContain('--from-violations --id ID');
        expect(commandsIn(stdout + stderr).join('\n'), line).not.toMatch(/^policy (?:allow|set) /m);
      }
      expect(web.pod.decide(...shell(text)).verdict).not.toBe('allowed');
      await cluster.run(`${ALLOW} --id 0`);
      expect(web.pod.decide(...shell(text)).verdict).toBe('allowed');
    },
  );

  it('still allows a recorded shell command without an option after an unrelated stricter edit', async () => {
    const { cluster, web } = await startShop();
    await cluster.run(CREATE);
    for (const item of ['tea', 'rice', 'salt']) web.exec(...shell(`echo Ordered ${item}`));
    await cluster.untilQuiet();
    await cluster.run("policy set deploy-web '*' denied+=/usr/bin/nc --wait");
    await cluster.run(ALLOW);
    expect(web.exec(...shell('echo Ordered milk'))).toBe('allowed');
  });

  it('omits an old injected option from the command with --id, but not the option of a release', async () => {
    const { cluster, web } = await startShop();
    const [injected, released] = ['convert a.jpg -write /tmp/x b.png', 'convert a.jpg -strip b.png'];
    await cluster.run(CREATE);
    await cluster.run("policy set deploy-web '*' 'allowedShellCommands+=convert {}{} b.png' --wait");
    web.exec(...shell(injected));
    await cluster.run("policy set deploy-web '*' 'allowedShellCommands-=convert {}{} b.png' --wait");
    await cluster.advance('2s');
    web.exec(...shell(released));
    web.exec(...MINER);
    await cluster.untilQuiet();
    const printed = commandsIn(await cluster.run(ALLOW, { exitCode: 3 }));
    await cluster.run(`${printed.at(-1)} --wait`);
    const verdicts = [injected, released].map((text) => web.pod.decide(...shell(text)).verdict);
    expect(verdicts).toEqual(['reported', 'allowed']);
  });

  it.each([
    ['', 'only-images stays in protect mode'],
    ['--restrict', 'docs/guides/restrict-a-cluster.md'],
  ])('is monitored without advice to pause the policy of "protect cluster %s"', async (flags, note) => {
    const { cluster } = await startShop(flags);
    for (const line of [CREATE, PROTECT]) await cluster.run(line);
    const printed = await cluster.run(
      'policy monitor deploy-web --workload deploy/web --for 2h --reason new',
    );
    expect(printed).toContain(note);
    expect(commandsIn(printed)).toEqual([expect.stringMatching(/^policy monitor deploy-web .* --for 0$/)]);
  });

  it('reaches protect mode after a reported injection, as the refusal says', async () => {
    const { cluster, web } = await startShop();
    await cluster.run(CREATE);
    await order(cluster, web);
    await cluster.run(ALLOW);
    web.exec(...shell('echo Ordered tea;id'));
    await cluster.untilQuiet();
    const refusal = await cluster.run(PROTECT, { exitCode: 3 });
    const [acknowledge = ''] = /(?<=")policy ack [^"]*/.exec(refusal) ?? expect.fail(refusal);
    await cluster.run(`${acknowledge.replace(' ID ', ' 3 ')} --wait`);
    await cluster.run(PROTECT);
    expect(web.exec(...shell('echo Ordered tea;id'))).toBe('denied');
  });

  it('is compared with a warning if a wider policy denies shells too', async () => {
    const { cluster } = await startShop('--restrict');
    for (const line of [CREATE, PROTECT]) await cluster.run(line);
    const exported = await cluster.run('export deploy-web');
    const file = writeTestFile(
      'added.yaml',
      exported.replace(/^( +)shells: Deny$/m, '$&\n$1allowedShellCommands: [uptime]'),
    );
    const diff = (operand: string) => cluster.run(`policy diff ${operand} -f ${file}`, { exitCode: 3 });
    for (const operand of ['deploy-web', ''])
      expect(await diff(operand)).toMatch(/also forbidden by cluster policy only-images[^]*shells=Allow/);

    await cluster.run('policy monitor deploy-web --workload deploy/web --for 2h --reason new');
    const added = await cluster.run("policy set deploy-web '*' 'allowedShellCommands+=date'");
    expect(added).toContain('also forbidden');
    expect(added).not.toContain('shells=Allow');
  });

  it('gets a further shell command without a list of pods, if no wider policy denies shells', async () => {
    const { cluster } = await startShop();
    for (const line of [CREATE, PROTECT]) await cluster.run(line);
    const paths = new Set<string>();
    cluster.api.intercept = (_moment, { path }, user) => {
      if (user === 'alice') paths.add(path);
    };
    await cluster.run("policy set deploy-web '*' 'allowedShellCommands+=date'");
    expect(paths).toContain(`/apis/${API_VERSION}/namespaces/shop/workloadpolicies`);
    expect(paths).not.toContain('/api/v1/namespaces/shop/pods');
  });

  it('keeps the rules of a debug container away from the application', async () => {
    const { cluster } = await startShop();
    await cluster.run(CREATE);
    await cluster.run("policy allow deploy-web debug '/**' --pattern");
    await cluster.run('policy allow deploy-web app /data/tool');
    expect([...specOf(cluster).rulesByContainer.keys()]).toEqual(['debug']);
    expect(specOf(cluster).defaultRules?.executables.allowedPatterns).toBeUndefined();
  });

  it('lets a canary report new shell commands, while the cluster policy still denies in it', async () => {
    const { cluster, web } = await startShop();
    for (const line of [CREATE, PROTECT, 'policy canary deploy-web --for 1h --wait']) await cluster.run(line);
    const labels = { 'runtimeenforcer.kubewarden.io/mode': 'monitor' };
    const canary = await cluster.deploy('web-canary', { policy: 'deploy-web', labels });
    expect(canary.pod.decide(...MINER).verdict).toBe('denied');
    expect(web.pod.decide(...shell('uptime')).verdict).toBe('denied');
    expect(canary.exec(...shell('uptime'))).toBe('reported');
    await cluster.untilQuiet();
    await cluster.run(ALLOW);
    expect(web.exec(...shell('uptime'))).toBe('allowed');
  });

  it('does not keep its workload from becoming ready under the cluster policy', async () => {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run('protect cluster');
    await cluster.advance('1s');
    await cluster.run(CREATE);
    await order(cluster, web);
    await pass(cluster, '7d');
    await cluster.run('protect cluster --mode protect --ready-after 7d --yes');
    expect([web.exec(...MINER), web.exec(...shell('id'))]).toEqual(['denied', 'reported']);
  });

  it('is compared and tested as a file', async () => {
    const { cluster, web } = await startShop();
    await cluster.run(CREATE);
    const empty = writeTestFile('empty.yaml', await cluster.run('export deploy-web'));
    await order(cluster, web);
    await cluster.run(ALLOW);
    await cluster.run(PROTECT);
    const difference = await cluster.run(`policy diff deploy-web -f ${empty}`, { exitCode: 3 });
    expect(difference).toContain('- shell command "echo Ordered {}{}?"');

    const toExec = (text: string, expected: string) => ({
      container: 'any-name',
      path: '/usr/bin/dash',
      fileState: 'Image',
      command: ['sh', '-c', text],
      expect: expected,
    });
    const policy = writeTestFile('policy.yaml', await cluster.run('export deploy-web'));
    const execs = [toExec('echo Ordered tea', 'allow'), toExec('echo Ordered tea;id', 'deny')];
    const test = {
      apiVersion: API_VERSION,
      kind: 'PolicyTest',
      metadata: { name: 'web' },
      policy: 'policy.yaml',
      execs,
    };
    writeFileSync(join(dirname(policy), 'test.json'), JSON.stringify(test));
    expect(await cluster.run(`test ${dirname(policy)}`)).toContain('2 passed, 0 failed');
  });
});

it('has no next step for a workload that the cluster policy protects, although it has a proposal', async () => {
  const cluster = await startCluster({ learning: true });
  (await cluster.deploy('web')).exec('/usr/bin/curl');
  await cluster.untilQuiet();
  const list = async (): Promise<unknown> => JSON.parse((await cluster.tryRun('workloads -o json')).stdout);
  expect(await list()).toMatchObject([
    { state: 'learning', nextStep: expect.stringMatching(/^pro/) as unknown },
  ]);
  await cluster.run('protect cluster --mode protect --yes');
  expect(await list()).toMatchObject([{ state: 'protected', proposal: 'deploy-web', nextStep: '' }]);
});

describe('generate workload --deny-shells', () => {
  const toDeployment = (name: string, labels = {}) => ({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name },
    spec: { template: { metadata: { labels }, spec: { containers: CONTAINERS } } },
  });

  it('prints what protect would create, without reading an image', async () => {
    const { cluster } = await startShop('--restrict');
    await cluster.run('policy allow only-images app /tmp/native.so --library --workload deploy/web --wait');
    const platform = writeTestFile('platform.yaml', await cluster.run('export cwp/only-images'));
    const web = writeTestFile('web.json', JSON.stringify(toDeployment('web')));
    const { stdout, stderr } = await cluster.tryRun(
      `generate workload -f ${web} -f ${platform} --deny-shells --record -n shop`,
    );
    expect(stderr).toMatch(/also forbidden by cluster policy only-images[^]*give the pod template the label/);
    await cluster.run(CREATE);
    expect(policyOf(parse(stdout) as KubeObject).spec).toEqual(specOf(cluster));
  });

  it('prints a policy that passes check, also with shells in the entrypoint and in a probe', async () => {
    const command = ['sh', '-c', 'echo starting; exec python3'];
    const container = { name: 'app', image: EXAMPLE_IMAGE, command, livenessProbe: { exec: { command } } };
    const template = { metadata: { labels: { [POLICY_LABEL]: 'web' } }, spec: { containers: [container] } };
    const web = writeTestFile('web.json', JSON.stringify({ ...toDeployment('web'), spec: { template } }));
    const run = (words: string[]) =>
      runPlugin(words, { connect: () => createMemoryApi().client, answer: undefined });
    const generated = await run(['generate', 'workload', '-f', web, '--deny-shells']);
    const policy = writeTestFile('policy.yaml', generated.stdout);
    const image = await writeImage([BASE_FILES]);
    const checked = await run(['check', '-f', web, '-f', policy, '--image-archive', image, '--strict']);
    expect(checked.code, checked.stdout + checked.stderr).toBe(0);
  });

  it('prints one policy for the workloads that name it', async () => {
    const labels = { [POLICY_LABEL]: 'shared' };
    const items = [toDeployment('a', labels), toDeployment('b', labels), toDeployment('c')];
    const file = writeTestFile('all.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    const cluster = await startCluster();
    const { stdout } = await cluster.tryRun(`generate workload -f ${file} --deny-shells --mode protect`);
    const spec = { mode: 'protect', defaultRules: { executables: RULES } };
    expect(parseAllDocuments(stdout).map((each) => each.toJS() as unknown)).toEqual([
      expect.objectContaining({ metadata: { name: 'shared' }, spec }),
      expect.objectContaining({ metadata: { name: 'deploy-c' }, spec }),
    ]);
  });
});
