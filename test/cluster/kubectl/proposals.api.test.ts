import { PROMOTE_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { CHAINS, learnChain, podSpecOf } from '@runtime-enforcer/api/testing/learned-chains';
import type { Task } from '@runtime-enforcer/controller/watches';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import {
  type ClusterContents,
  createClusterContents,
  startPromotion,
} from '../../harness/plugin/cluster-contents.ts';
import { type PluginRunner, createPluginRunner } from '../../harness/plugin/plugin-runner.ts';

const NAMESPACE = 'learned';

let plane: ControlPlane;
let shell: PluginRunner;
let cluster: ClusterContents;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  cluster = await createClusterContents(plane.admin.client, NAMESPACE);
  shell = await createPluginRunner(plane, NAMESPACE);
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

const policyMode = async (name: string) =>
  (await cluster.get(WORKLOAD_POLICIES, name))?.['spec'] as { readonly mode: string } | undefined;

const observation = (path: string, more: object = {}) => ({
  containerName: 'app',
  executablePath: path,
  count: 5,
  firstSeen: '2026-01-01T00:00:00Z',
  lastSeen: '2026-01-02T00:00:00Z',
  origins: ['entrypoint'],
  pods: ['web-0'],
  nodes: ['node-1'],
  ...more,
});

describe('promote with a controller', () => {
  let promotion: Task;
  beforeAll(() => {
    promotion = startPromotion(plane.admin.client);
  });
  afterAll(async () => await promotion.stop());

  it.each([
    [[], /"deploy-y+-[0-9a-f]{10}"/],
    [['--name', 'short'], /"short"/],
  ])('promotes a long name with %j, once', async (flags, created) => {
    const name = `deploy-${'y'.repeat(60 + flags.length)}`;
    await cluster.proposal(name, { app: ['/a'] });
    const { code, stdout } = await shell.plugin(['promote', name, ...flags]);
    expect([code, stdout.split('\n')[1]]).toEqual([0, expect.stringMatching(created)]);
    expect((await shell.plugin(['promote', name])).stdout).toContain('is already promoted');
  });

  it('creates a policy with conditions from the callers and the probes of the workload', async () => {
    const { status = { observations: [] } } = learnChain(CHAINS.postgres);
    const app = status.observations.map(({ executablePath }) => executablePath);
    await cluster.proposal('deploy-db', { app }, { status: { observations: status.observations } });
    const refused = await shell.plugin('promote deploy-db --restrict');
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining("the workload's pod spec")]);
    await cluster.deployment('db');
    const patch = JSON.stringify({ spec: { template: { spec: podSpecOf(CHAINS.postgres) } } });
    await shell.kubectl(['patch', 'deployment', 'db', '-p', patch]);
    expect(await shell.plugin('promote deploy-db --restrict')).toMatchObject({ code: 0 });
    expect(await cluster.get(WORKLOAD_POLICIES, 'deploy-db')).toHaveProperty(
      'spec.rulesByContainer.app.executables',
      expect.objectContaining({
        allowed: ['/pg/postgres'],
        allowedInScripts: expect.arrayContaining(['/bin/dash', '/bin/env']) as unknown,
        allowedCommands: [{ command: CHAINS.postgres.probe }],
        allowedShellCommands: ['locale -a'],
        shells: 'Deny',
        drift: 'Deny',
      }),
    );
  });

  it('creates a policy in monitor mode and waits for it', async () => {
    await cluster.proposal('deploy-first', { app: ['/usr/bin/ls'] });
    const { code, stdout, stderr } = await shell.plugin('proposal promote deploy-first');
    // A slow promotion prints progress.
    expect(stderr.replace(/^Waiting: .*\n/m, '')).toMatch(
      /^container app has no observations\n.*learning did not see this container start.*\nThis policy checks only paths.*\nNext, bind the workload: .* deployment\/first deploy-first -n learned\n$/,
    );
    expect(stdout).toBe(
      'Promoted WorkloadPolicyProposal "deploy-first" in namespace "learned" to WorkloadPolicy in "monitor" mode.\n' +
        'WorkloadPolicy "deploy-first" in namespace "learned" has been created.\n',
    );
    expect(code).toBe(0);
    expect(await policyMode('deploy-first')).toMatchObject({
      mode: 'monitor',
      rulesByContainer: { app: { executables: { allowed: ['/usr/bin/ls'] } } },
    });
  });

  it('promotes several proposals to protect mode from the top level', async () => {
    await cluster.proposal('deploy-a', { app: ['/a'] });
    await cluster.proposal('deploy-b', { app: ['/b'] });
    const { code, stdout } = await shell.plugin('promote deploy-a wpp/deploy-b --mode protect');
    expect(code).toBe(0);
    expect(stdout.match(/has been created/g)).toHaveLength(2);
    expect(await policyMode('deploy-a')).toMatchObject({ mode: 'protect' });
    expect(await policyMode('deploy-b')).toMatchObject({ mode: 'protect' });
  });

  it('selects proposals with -l and --all', async () => {
    await cluster.proposal('deploy-x', { app: ['/a'] }, { metadata: { labels: { team: 'x' } } });
    await cluster.proposal('deploy-y', { app: ['/a'] }, { metadata: { labels: { team: 'y' } } });
    expect((await shell.plugin('promote -l team=x')).code).toBe(0);
    expect(await policyMode('deploy-x')).toBeDefined();
    expect(await policyMode('deploy-y')).toBeUndefined();
    expect((await shell.plugin('promote --all')).code).toBe(0);
    expect(await policyMode('deploy-y')).toBeDefined();
  });

  it('reports a proposal that is already promoted', async () => {
    const { code, stdout } = await shell.plugin('promote deploy-first');
    expect(code).toBe(0);
    expect(stdout).toContain('is already promoted to WorkloadPolicy');
    const otherwise = await shell.plugin('promote deploy-first --mode protect');
    expect(otherwise.stderr).toContain('is in "monitor" mode');
    expect(otherwise.code).toBe(1);
    const [, remedy = 'false'] = /^to change the mode: (.*)$/m.exec(otherwise.stderr) ?? [];
    expect((await shell.command(remedy)).code).toBe(0);
    expect((await shell.plugin('promote deploy-first --mode protect')).code).toBe(0);
  });

  it('reports why the promotion failed', async () => {
    await cluster.policy('deploy-taken', { app: ['/mine'] });
    await cluster.proposal('deploy-taken', { app: ['/learned'] });
    const { code, stderr } = await shell.plugin('promote deploy-taken --timeout 2m');
    expect(code).toBe(1);
    expect(stderr).toContain('error: policy promotion failed: ');
    expect(stderr).toContain('kubectl describe wpp deploy-taken');
  });
});

describe('promote without a controller', () => {
  it.each(['server', 'client'])('changes nothing in a dry run by the %s', async (how) => {
    await cluster.proposal(`deploy-dry-${how}`, { app: ['/a'] });
    const { code, stdout } = await shell.plugin(`promote deploy-dry-${how} --mode protect --dry-run=${how}`);
    expect(code).toBe(0);
    expect(stdout).toBe(
      `WorkloadPolicyProposal "deploy-dry-${how}" in namespace "learned" can be promoted to WorkloadPolicy in ` +
        '"protect" mode. Run again without --dry-run to do it.\n',
    );
    const proposal = await cluster.get(WORKLOAD_POLICY_PROPOSALS, `deploy-dry-${how}`);
    expect(proposal?.metadata.labels).toBeUndefined();
  });

  it('defaults --dry-run to server', async () => {
    await cluster.proposal('deploy-bare', { app: ['/a'] });
    const { code, stdout } = await shell.plugin('promote --dry-run deploy-bare');
    expect(stdout).toContain('can be promoted');
    expect(code).toBe(0);
  });

  it('times out and keeps the label', async () => {
    await cluster.proposal('deploy-alone', { app: ['/a'] });
    const { code, stderr } = await shell.plugin('promote deploy-alone --timeout 10s');
    expect(code).toBe(1);
    expect(stderr).toContain('Waiting: the controller has not created WorkloadPolicy "deploy-alone" yet.\n');
    expect(stderr).toContain('policy promotion did not complete successfully');
    const proposal = await cluster.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-alone');
    expect(proposal?.metadata.labels?.[PROMOTE_LABEL]).toBe('monitor');
    const again = await shell.plugin('promote deploy-alone --mode protect --timeout 1s');
    expect(again.stderr).toContain('timed out waiting for the WorkloadPolicy');
    expect(again.code).toBe(1);
    const relabelled = await cluster.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-alone');
    expect(relabelled?.metadata.labels?.[PROMOTE_LABEL]).toBe('protect');
  });

  it('returns at once with --wait=false', async () => {
    await cluster.proposal('deploy-quick', { app: ['/a'] });
    expect(await shell.plugin('promote deploy-quick --wait=false')).toMatchObject({ code: 0 });
  });

  it.each<[string, string, number, string]>([
    [
      'a name that does not exist',
      'promote nothing',
      1,
      'workloadpolicyproposal "nothing" not found in namespace "learned"',
    ],
    ['a mode that does not exist', 'promote x --mode block', 2, 'expected "monitor" or "protect"'],
    ['no name at all', 'promote', 2, 'select the proposals in exactly one way'],
    ['a name with --all', 'promote x --all', 2, 'select the proposals in exactly one way'],
    ['another kind', 'promote deployment/x', 2, 'is not a proposal'],
    ['an invalid name', 'promote X_Y', 2, 'invalid proposal name'],
    ['an invalid --dry-run', 'promote x --dry-run=maybe', 2, 'expected "none", "client" or "server"'],
  ])('refuses %s', async (_, args, expected, text) => {
    const { code, stderr, stdout } = await shell.plugin(args);
    expect(stderr).toContain(text);
    expect(stdout).toBe('');
    expect(code).toBe(expected);
  });

  it('rejects a name that is too long for a label before writing', async () => {
    const name = `deploy-${'x'.repeat(60)}`;
    await cluster.proposal(name, { app: ['/a'] });
    const { code, stderr } = await shell.plugin(['promote', name, '--name', name]);
    expect(code).toBe(1);
    expect(stderr).toContain('has 67 characters; expected at most 63');
    expect((await cluster.get(WORKLOAD_POLICY_PROPOSALS, name))?.metadata.labels).toBeUndefined();
  });

  it('continues after a failed proposal', async () => {
    await cluster.proposal('deploy-good', { app: ['/a'] });
    const { code, stderr, stdout } = await shell.plugin('promote nothing deploy-good --no-wait');
    expect(code).toBe(1);
    expect(stderr).toContain('"nothing" not found');
    expect(stdout).toContain('Promoted WorkloadPolicyProposal "deploy-good"');
  });
});

describe('viewing proposals', () => {
  beforeAll(async () => {
    await cluster.proposal(
      'deploy-web',
      { app: ['/app/server', '/bin/sh', '/usr/bin/id'] },
      {
        metadata: { ownerReferences: [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: 'u' }] },
        status: {
          observations: [observation('/app/server'), observation('/usr/bin/id', { origins: ['exec'] })],
        },
      },
    );
  });

  it('lists them', async () => {
    const { code, stdout } = await shell.plugin('proposal list deploy-web');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^NAME +WORKLOAD +CONTAINERS +PATHS +PROMOTE +LOOK AT +AGE\n/);
    expect(stdout).toMatch(
      /\ndeploy-web +Deployment\/web +app +3 +<none> +.*only from kubectl exec.* +\d+s\n$/,
    );
  });

  it('prints the same objects as kubectl get', async () => {
    for (const format of ['json', 'name']) {
      const ours = await shell.plugin(`proposal list deploy-web -o ${format}`);
      const theirs = await shell.kubectl(['get', 'wpp', 'deploy-web', '-o', format]);
      if (format === 'name') expect(ours.stdout).toBe(theirs.stdout);
      else expect(JSON.parse(ours.stdout)).toEqual(JSON.parse(theirs.stdout));
    }
    const template = 'jsonpath={.spec.rulesByContainer.app.executables.allowed[*]}{"\\n"}';
    const ours = await shell.plugin(['proposal', 'list', 'deploy-web', '-o', template]);
    const theirs = await shell.kubectl(['get', 'wpp', 'deploy-web', '-o', template]);
    expect(ours.stdout).toBe(theirs.stdout);
  });

  it('reviews the evidence, and warns', async () => {
    const { code, stdout, stderr } = await shell.plugin('proposal review deploy-web');
    expect(code).toBe(3);
    expect(stdout).toMatch(/app .* dangerous, no evidence +\/bin\/sh\n/);
    expect(stdout).toMatch(/app .* only from kubectl exec +\/usr\/bin\/id\n/);
    expect(stdout).toMatch(/app .* - +\/app\/server\n/);
    expect(stderr).toContain(
      'The review has a warning for 2 of 3 paths. Before you promote the proposal, check that the workload needs the marked programs.',
    );
    const wide = await shell.plugin('proposal review deploy-web -o wide');
    expect(wide.stderr).toMatch(/\/bin\/sh starts any program that it is given \(https:/);
  });

  it('warns before it promotes', async () => {
    const { stdout } = await shell.plugin('promote deploy-web --dry-run=client');
    expect(stdout).toContain(
      'has a warning for 2 of 3 paths. To see the warnings: kubectl runtime-enforcer proposal review deploy-web',
    );
  });

  it('compares with a policy', async () => {
    await cluster.policy('web', { app: ['/app/server', '/app/old'], side: ['/s'] });
    const ours = await shell.plugin('policy diff web deploy-web');
    expect(ours.code).toBe(3);
    expect(ours.stdout).toBe(
      '--- wp/web\n+++ wpp/deploy-web\napp (1 path in both)\n- /app/old\n+ /bin/sh\n+ /usr/bin/id\n' +
        'side (container removed)\n- /s\n',
    );
  });

  it('shows the promoted-from label', async () => {
    const { stdout } = await shell.plugin('policy list deploy-first -o json');
    expect(
      (JSON.parse(stdout) as { metadata: { labels: Record<string, string> } }).metadata.labels,
    ).toMatchObject({
      [PROMOTED_FROM_LABEL]: 'deploy-first',
    });
  });
});
