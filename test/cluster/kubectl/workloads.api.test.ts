import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AGENT_COMPONENT, CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { createEventRecorder } from '@runtime-enforcer/kube/event-recorder';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import {
  type ClusterContents,
  createClusterContents,
  DEPLOYMENTS,
  PODS,
  startPromotion,
  violationStatus,
} from '../../harness/plugin/cluster-contents.ts';
import { createDoctorRunner, type Finding } from '../../harness/plugin/doctor-findings.ts';
import { type PluginRunner, createPluginRunner } from '../../harness/plugin/plugin-runner.ts';

const NAMESPACE = 'bound';

let plane: ControlPlane;
let shell: PluginRunner;
let cluster: ClusterContents;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  cluster = await createClusterContents(plane.admin.client, NAMESPACE);
  shell = await createPluginRunner(plane, NAMESPACE);
  await cluster.policy(
    'web',
    { app: ['/usr/bin/ls', '/app/server'] },
    { spec: { mode: 'protect' }, status: { ...violationStatus([]), observedGeneration: 1 } },
  );
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

function ownedBy(apiVersion: string, kind: string, name: string) {
  return { ownerReferences: [{ apiVersion, kind, name, uid: `uid-${name}`, controller: true }] };
}

const templateLabels = async (name: string) => {
  const deployment = (await cluster.get(DEPLOYMENTS, name)) as unknown as {
    readonly spec: {
      readonly template: { readonly metadata: { readonly labels: Readonly<Record<string, string>> } };
    };
  };
  return deployment.spec.template.metadata.labels;
};

describe('bind and unbind', () => {
  it('describe the effect, then label the template', async () => {
    await cluster.deployment('web', { containers: ['app', 'sidecar'] });
    const unattended = await shell.plugin('bind deployment/web web');
    expect(unattended.code).toBe(1);
    expect(unattended.stderr).toContain('confirmation requires a terminal');
    expect(await templateLabels('web')).toEqual({ app: 'web' });

    const { code, stdout, stderr } = await shell.plugin('bind deploy/web web --yes');
    expect(stderr).toBe(
      'warning: container sidecar is not in policy web and stays unrestricted\n' +
        'This will bind Deployment "web" in namespace "bound" to "web".\n' +
        "The workload's 3 pods are replaced (RollingUpdate).\n",
    );
    expect(stdout).toBe('Bound Deployment "web" in namespace "bound" to "web".\n');
    expect(code).toBe(0);
    expect(await templateLabels('web')).toEqual({ app: 'web', [POLICY_LABEL]: 'web' });
    expect((await shell.plugin('bind deployment/web web')).stdout).toContain('is already bound to "web"');

    expect((await shell.plugin('unbind deployment/web --dry-run=server')).stdout).toContain('Would unbind');
    expect(await templateLabels('web')).toHaveProperty([POLICY_LABEL]);
    expect((await shell.plugin('unbind deployment/web -y')).code).toBe(0);
    expect(await templateLabels('web')).toEqual({ app: 'web' });
    expect((await shell.plugin('unbind deployment/web')).stdout).toContain('is not bound to a policy');
  });

  it.each<[string, string, number, string]>([
    [
      'a policy that does not exist',
      'bind deployment/lone nothing -y',
      1,
      'workloadpolicy "nothing" not found',
    ],
    ['a workload that does not exist', 'bind deployment/nothing web -y', 1, 'deployment "nothing" not found'],
    ['a pod', 'bind pod/x web', 2, 'existing pod cannot be changed'],
    ['an unknown type', 'bind configmap/x web', 2, 'unknown workload type'],
    ['a name without a kind', 'bind lone web', 2, 'expected TYPE/NAME'],
  ])('refuse %s', async (_, args, expected, text) => {
    if ((await cluster.get(DEPLOYMENTS, 'lone')) === undefined) await cluster.deployment('lone');
    const { code, stderr } = await shell.plugin(args);
    expect(stderr).toContain(text);
    expect(code).toBe(expected);
  });
});

describe('explain', () => {
  beforeAll(async () => {
    await cluster.pod('web-0', { labels: { [POLICY_LABEL]: 'web' }, containers: ['app', 'side'] });
    await cluster.pod('free', {});
    await cluster.agent('agent', 'node-1');
  });

  it.each<[string, number, string]>([
    ['explain web-0 /usr/bin/ls', 0, '/usr/bin/ls is allowed.'],
    ['explain web-0 /usr/bin/ps', 3, 'Denied: /usr/bin/ps does not start'],
    ['explain pod/web-0 /usr/bin/ps -c side', 0, '/usr/bin/ps is not restricted.'],
    ['explain free /usr/bin/ps -o wide', 0, 'no: nothing is checked in this container'],
  ])('%s', async (args, expected, text) => {
    const { code, stdout } = await shell.plugin(args);
    expect(stdout).toContain(text);
    expect(code).toBe(expected);
  });

  it('prints the decision steps, similar paths and the command to allow the exec', async () => {
    const linked = await shell.plugin('explain web-0 /bin/ls -c app -o wide');
    expect(linked.stdout).toBe(
      'Runs: /usr/bin/ls is allowed, if /bin/ls is a link to it.\n\n' +
        'Does pod web-0 name a policy in its label? yes: web, in mode protect\n' +
        'Does the policy name container app? yes, with 2 allowed paths\n' +
        'Is /usr/bin/ls an allowed path? yes\n',
    );
    expect(linked.stderr).toContain('in many images /bin/ls is a link to /usr/bin/ls');
    const other = await shell.plugin('explain web-0 /usr/bin/ps');
    expect(other.stderr).toContain('Defaulted container app out of: app, side');
    expect(other.stderr).toContain('kubectl runtime-enforcer policy allow web app /usr/bin/ps -n bound');
    expect((await shell.plugin('explain web-0 ls')).stderr).toContain('does not start with "/"');
    expect((await shell.plugin('explain web-0 /x -c nope')).stderr).toContain(
      'container "nope" not found in pod "web-0"',
    );
  });

  it('confirms nothing without an agent', async () => {
    await cluster.remove(PODS, 'agent');
    const { code, stdout } = await shell.plugin('explain web-0 /usr/bin/ps -c app');
    expect(stdout).toMatch(/^Not confirmed: .* no agent .* \/usr\/bin\/ps is denied\.\n/);
    expect(code).toBe(3);
  });
});

describe('protection status', () => {
  beforeAll(async () => {
    const labels = { [POLICY_LABEL]: 'web' };
    await cluster.pod('job-a-1', { labels, metadata: ownedBy('batch/v1', 'Job', 'same') });
    await cluster.pod('same-0', { labels, metadata: ownedBy('apps/v1', 'StatefulSet', 'same') });
    await cluster.pod('same-1', { labels, metadata: ownedBy('apps/v1', 'StatefulSet', 'same') });
    await cluster.pod('lost', { labels: { [POLICY_LABEL]: 'absent' } });
  });

  it('has a row for each workload and policy', async () => {
    const { stdout } = await shell.plugin('policy show protection');
    expect(stdout.split('\n').map((line) => line.split(/ {2,}/))).toEqual([
      ['WORKLOAD', 'KIND', 'POLICY', 'MODE', 'STATUS'],
      ['bound/lost', 'Pod', 'absent', 'Unknown', 'Missing'],
      ['bound/same', 'Job', 'web', 'Protect', 'Ready'],
      ['bound/same', 'StatefulSet', 'web', 'Protect', 'Ready'],
      ['bound/web-0', 'Pod', 'web', 'Protect', 'Ready'],
      [''],
    ]);
    const data: unknown = JSON.parse((await shell.plugin('policy show protection -A -o json')).stdout);
    expect(data).toContainEqual({
      workload: 'bound/same',
      kind: 'Job',
      policy: 'web',
      mode: 'Protect',
      status: 'Ready',
    });
    const none = await shell.plugin('policy show protection -n default');
    expect(none).toMatchObject({ code: 0, stdout: '' });
    expect(none.stderr).toContain('No workloads protected by a policy');
    expect((await shell.plugin('policy show protection -n default -o json')).stdout).toBe('[]\n');
    const refused = await shell.plugin('policy show protection -o xml');
    expect(refused.stderr).toContain('invalid output "xml", expected "table", "json"');
    expect(refused.code).toBe(2);
  });

  it('is shown as a summary and for each pod', async () => {
    const { code, stdout } = await shell.plugin('status');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^Kubernetes: v1\.\d+/m);
    expect(stdout).toContain('Agents:     0 ready on 0 nodes\n');
    expect(stdout).toContain('Namespace:  bound\n');
    const pods = await shell.plugin('status --pods');
    expect(pods.stdout).toMatch(/bound +lost +node-1 +absent +<none> +no: the policy does not exist\n/);
    expect(pods.stdout).toMatch(
      /bound +web-0 +node-1 +web +protect +not confirmed: the cluster has no agent/,
    );
    const elsewhere = await shell.plugin('status --pods -n default');
    expect(elsewhere).toMatchObject({ code: 0, stdout: '' });
    expect((await shell.plugin('status --pods -n default -A')).stdout).toBe(pods.stdout);

    const recorder = createEventRecorder({
      client: plane.admin.client,
      component: AGENT_COMPONENT,
      host: 'node-1',
    });
    const subject = { apiVersion: 'v1', kind: 'Pod', namespace: 'bound', name: 'web-0' };
    const message = 'Container app runs unchecked: it has a kernel of its own.';
    recorder.record({ subject, type: 'Warning', reason: CONTAINER_EVENT.notEnforceable, message });
    await recorder.flush();
    const reported = await shell.plugin('status --pods');
    expect(reported.stdout).toContain(`no: ${message}`);
  });
});

describe('doctor', () => {
  const diagnose = async (): Promise<readonly Finding[]> => await createDoctorRunner(shell).diagnose();
  const about = async (check: string, subject: string) =>
    (await diagnose()).find((finding) => finding.check === check && finding.subject.includes(subject));

  it('reports missing components and exits with 3', async () => {
    const { code, stdout } = await shell.plugin('doctor');
    expect(code).toBe(3);
    expect(stdout).toContain('Runtime Enforcer is not installed');
    expect(stdout).toMatch(/\d+ problems found\.\n$/);
  });

  it('finds and repairs a misplaced label', async () => {
    await cluster.deployment('wrong', { labels: { [POLICY_LABEL]: 'web' } });
    const finding = await about('misplaced-labels', 'bound/wrong');
    expect(finding?.repair).toBe('kubectl runtime-enforcer bind deployment/wrong web -n bound');
    const words = finding?.repair?.split(' ').slice(2) ?? [];
    expect((await shell.plugin([...words, '--yes'])).code).toBe(0);
    expect(await about('misplaced-labels', 'bound/wrong')).toBeUndefined();
  });

  it('finds and deletes an unused policy', async () => {
    await cluster.policy('unused', { app: [] });
    const finding = await about('unused-policies', 'bound/unused');
    expect(finding?.severity).toBe('note');
    expect((await shell.kubectl(finding?.repair?.split(' ').slice(1) ?? [])).code).toBe(0);
    expect(await cluster.get(WORKLOAD_POLICIES, 'unused')).toBeUndefined();
    expect(await about('unused-policies', 'bound/unused')).toBeUndefined();
  });

  it('repairs a pod with a missing policy by promotion or deletion', async () => {
    const promotion = startPromotion(plane.admin.client);
    try {
      await cluster.proposal('absent', { app: ['/app/server'] });
      const proposed = await about('unbound-pods', 'bound/lost');
      expect(proposed?.severity).toBe('error');
      expect(proposed?.repair).toBe('kubectl runtime-enforcer promote absent -n bound');
      expect((await shell.command(proposed?.repair ?? 'false')).code).toBe(0);
      expect((await diagnose()).map(({ message }) => message)).not.toContainEqual(
        expect.stringContaining('Policy "absent" is not enforced: the policy does not exist'),
      );
    } finally {
      await promotion.stop();
      await cluster.remove(WORKLOAD_POLICIES, 'absent');
    }
    const alone = await about('unbound-pods', 'bound/lost');
    expect(alone?.repair).toBe('kubectl delete pod lost -n bound');
    expect((await shell.command(`${alone?.repair ?? 'false'} --grace-period=0 --force`)).code).toBe(0);
    expect(await about('unbound-pods', 'bound/lost')).toBeUndefined();
  });

  it('repairs a workload with a missing policy by unbinding it', async () => {
    const hash = { 'pod-template-hash': 'abcdef' };
    await cluster.deployment('astray', { template: { [POLICY_LABEL]: 'absent' } });
    await cluster.pod('astray-abcdef-x2x4l', {
      labels: { [POLICY_LABEL]: 'absent', ...hash },
      metadata: ownedBy('apps/v1', 'ReplicaSet', 'astray-abcdef'),
    });
    const finding = await about('unbound-pods', 'bound/astray-abcdef-x2x4l');
    expect(finding?.repair).toBe('kubectl runtime-enforcer unbind deployment/astray -n bound');
    expect((await shell.command(`${finding?.repair ?? 'false'} --yes`)).code).toBe(0);
    expect(await templateLabels('astray')).toEqual({ app: 'astray' });
    // This cluster has no Deployment controller to replace the pod.
    await cluster.remove(PODS, 'astray-abcdef-x2x4l');
    expect(await about('unbound-pods', 'bound/astray')).toBeUndefined();
  });

  it('reports a failed policy', async () => {
    const nodesWithIssues = { 'node-9': { code: 'Failed', message: 'a table is full' } };
    const status = { phase: 'Failed', totalNodes: 1, failedNodes: 1, nodesWithIssues };
    await cluster.policy('failed', { app: [] }, { status });
    const finding = await about('policies', 'bound/failed');
    expect(finding).toMatchObject({
      severity: 'error',
      message:
        'The policy failed to load on some nodes (node-9: Failed a table is full). To see the state of each node:',
    });
    expect((await shell.command(finding?.repair ?? 'false')).stdout).toContain('a table is full');
    await cluster.remove(WORKLOAD_POLICIES, 'failed');
    expect(await about('policies', 'bound/failed')).toBeUndefined();
  });

  it('reports a failed promotion until the conflict is resolved', async () => {
    const promotion = startPromotion(plane.admin.client);
    try {
      await cluster.policy('deploy-taken', { app: ['/mine'] });
      await cluster.proposal('deploy-taken', { app: ['/learned'] });
      expect((await shell.plugin('promote deploy-taken --timeout 2m')).code).toBe(1);
      const finding = await about('promotions', 'bound/deploy-taken');
      expect(finding?.severity).toBe('error');
      expect((await shell.command(finding?.repair ?? 'false')).stdout).toContain('PromotionFailed');
      await cluster.remove(WORKLOAD_POLICIES, 'deploy-taken');
      await eventually('the proposal is promoted', async () =>
        (await cluster.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-taken')) === undefined ? true : undefined,
      );
      expect(await about('promotions', 'bound/deploy-taken')).toBeUndefined();
    } finally {
      await promotion.stop();
    }
  });
});

describe('test', () => {
  const policy = {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', namespace: 'shop' },
    spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
  };
  const testOf = (expected: string) => ({
    apiVersion: API_VERSION,
    kind: 'PolicyTest',
    metadata: { name: 'web' },
    policy: 'web.yaml',
    execs: [
      { container: 'app', path: '/app/server', expect: 'allow' },
      { container: 'app', path: '/bin/sh', expect: expected },
    ],
  });
  const directoryOf = async (name: string, files: Readonly<Record<string, object>>): Promise<string> => {
    const directory = join(shell.directory, name);
    await mkdir(directory, { recursive: true });
    for (const [file, document] of Object.entries(files))
      await writeFile(join(directory, file), JSON.stringify(document));
    return directory;
  };

  it('reports failed expectations without a cluster', async () => {
    const env = { KUBECONFIG: '/nonexistent' };
    const good = await directoryOf('good', { 'web.yaml': policy, 'web-test.yaml': testOf('deny') });
    expect(await shell.plugin(`test ${good}`, { env })).toMatchObject({ code: 0, stderr: '' });
    const bad = await directoryOf('bad', { 'web.yaml': policy, 'web-test.yaml': testOf('allow') });
    const report = join(shell.directory, 'report.xml');
    const failed = await shell.plugin(`test ${bad} --junit ${report}`, { env });
    expect(failed.code).toBe(3);
    expect(failed.stdout).toContain('/bin/sh');
    const xml = await readFile(report, 'utf8');
    expect(xml).toContain('<testsuite');
    expect(xml).toContain('failures="1"');
  });

  it('fails if there are no tests', async () => {
    const empty = await directoryOf('empty', { 'web.yaml': policy });
    const { code, stderr } = await shell.plugin(`test ${empty}`);
    expect(stderr).toContain('no policy tests found');
    expect(code).toBe(1);
  });
});
