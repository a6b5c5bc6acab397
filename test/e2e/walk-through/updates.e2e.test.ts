import { MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import { assert, beforeAll, expect, it } from 'vitest';
import { narration } from '../../harness/runner/narration.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { pageSections, playSection } from '../../harness/whole-cluster/page-player.ts';
import { type KubectlUser, STARTS } from '../../harness/whole-cluster/kubectl-user.ts';
import { WEB_REPOSITORY } from '../../harness/whole-cluster/web-images.ts';
import { CAT, LS, SHELL, SLEEP } from '../../harness/whole-cluster/workload.ts';

const started = useCluster('shop');
let tenant: KubectlUser;

beforeAll(async () => {
  ({ tenant } = started());
  await install(started().cluster, { telemetry: { collectorStrategy: 'none' } });
});

async function deploy(kind: string, name: string, spec: object, labels: object = {}): Promise<void> {
  const template = { metadata: { labels: { app: name, ...labels } }, spec };
  const workload = {
    apiVersion: 'apps/v1',
    kind,
    metadata: { name },
    spec: { selector: { matchLabels: { app: name } }, template },
  };
  await tenant.kubectl('apply -f -', JSON.stringify(workload));
  await tenant.kubectl(`rollout status ${kind}/${name} ${STARTS}`);
}

/** Rolls out another image, another checkout and another probe script. */
async function rollOut(version: string, revision: string, labels: object = {}): Promise<void> {
  const data = { 'ready.sh': `#!/bin/sh\n# ${revision}\n[ -f /tmp/ready ]\n` };
  await tenant.kubectl(
    'apply -f -',
    JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'health' }, data }),
  );
  const checkout = {
    name: 'checkout',
    image: TOOLBOX_IMAGE,
    command: [
      SHELL,
      '-c',
      `/usr/bin/mkdir /git/${revision} && /usr/bin/cp /usr/local/bin/greet /git/${revision}/nightly`,
    ],
    volumeMounts: [{ name: 'git', mountPath: '/git' }],
  };
  const app = {
    name: 'app',
    image: `${WEB_REPOSITORY}:${version}`,
    securityContext: { runAsUser: 1000 },
    env: [{ name: 'REVISION', value: revision }],
    readinessProbe: { exec: { command: ['/health/ready.sh'] }, timeoutSeconds: 60 },
    livenessProbe: { exec: { command: ['ls'] }, initialDelaySeconds: 9_999 },
    volumeMounts: [
      { name: 'git', mountPath: '/git', readOnly: true },
      { name: 'health', mountPath: '/health' },
    ],
  };
  const volumes = [
    { name: 'git', emptyDir: {} },
    { name: 'health', configMap: { name: 'health', defaultMode: 0o755 } },
  ];
  await deploy('Deployment', 'web', { initContainers: [checkout], containers: [app], volumes }, labels);
}

async function proposalWhen(
  name: string,
  holds: (proposal: WorkloadPolicyProposal) => boolean,
): Promise<WorkloadPolicyProposal> {
  return await tenant.until('wpp', name, (object) => {
    const parsed = parseWorkloadPolicyProposal(object);
    return parsed.ok && holds(parsed.value) ? parsed.value : undefined;
  });
}

async function newestPod(app: string): Promise<string> {
  const names = await tenant.kubectl(`get pods -l app=${app} --sort-by=.metadata.creationTimestamp -o name`);
  return names.trim().split('\n').at(-1) ?? '';
}

/** Returns the paths of all violations. A denied exec marks the end: the agent reports in order. */
async function violationsUpToMark(app: string, policy: string): Promise<readonly string[]> {
  expect((await tenant.exec(await newestPod(app), CAT)).text).toMatch(/operation not permitted/i);
  return await tenant.until('wp', policy, (object) => {
    const paths = statusOf(object).violations.map(({ executablePath }) => executablePath);
    return paths.includes(CAT) ? paths : undefined;
  });
}

it('learns two versions with their images and probes, but no debug container', async () => {
  await rollOut('1.0.1', '3f9a1c2e');
  const pod = await newestPod('web');
  await tenant.kubectl(`debug ${pod} --image=${TOOLBOX_IMAGE} --profile=baseline -- /usr/bin/id`);
  await tenant.kubectl(
    `wait ${pod} --for=jsonpath={.status.ephemeralContainerStatuses[0].state.terminated.exitCode}=0 ${STARTS}`,
  );
  await rollOut('1.0.2', 'b07d44e1');
  const { spec, status } = await proposalWhen('deploy-web', (proposal) =>
    (proposal.status?.observations ?? []).some(
      ({ executablePath }) => executablePath === '/git/b07d44e1/nightly',
    ),
  );
  expect([...spec.rulesByContainer.keys()].sort()).toEqual(['app', 'checkout']);
  const observed = (path: string) =>
    status?.observations.find(({ executablePath }) => executablePath === path);
  expect(observed('/opt/engine-1.0.1/run')?.images).toEqual([`${WEB_REPOSITORY}:1.0.1`]);
  expect(observed('/opt/start')?.firstProcess).toBe(true);
  expect(status?.hookCommands?.[0]?.commands).toEqual([
    { command: '/health/ready.sh', executablePath: '/health/ready.sh' },
    { command: 'ls', executablePath: LS },
  ]);
});

it('protects a third version, checkout and probe script without a violation', async () => {
  await tenant.plugin('promote deploy-web --mode protect --patterns --hook-commands');
  const executables = {
    allowed: ['/health/ready.sh', '/opt/start', LS, SLEEP],
    allowedPatterns: ['/git/*/nightly', '/opt/engine-*/run'],
  };
  expect(await tenant.get('wp', 'deploy-web')).toMatchObject({
    spec: { rulesByContainer: { app: { executables } } },
  });
  await rollOut('1.0.3', '55c0ffee', { [POLICY_LABEL]: 'deploy-web' });
  expect(await violationsUpToMark('web', 'deploy-web')).toEqual([CAT]);
  expect(await tenant.refusal(`label ${await newestPod('web')} ${MODE_LABEL}=monitor`)).toContain(
    'immutable',
  );
});

it('follows the guide for a canary', async () => {
  const sections = await pageSections('guides/update-an-image.md');
  const section = sections.find(({ title }) => title.startsWith('A canary'));
  assert(section);
  // The violation of the previous test can add columns, such as CALLER, before the last column of `violations`.
  const withColumns = (line: string): string => line.replace(/(CONTAINER|app) {3,}(?=\S+$)/, '$1 … ');
  const parts = section.parts.map((part) =>
    typeof part === 'string' ? part : { ...part, expected: part.expected.map(withColumns) },
  );
  // A rollback needs no change of the policy.
  for (const action of ['undo', 'status'])
    parts.push({ command: `kubectl -n shop rollout ${action} deployment/web`, expected: [] });
  await playSection(
    started().cluster,
    { ...section, parts },
    narration(() => undefined),
  );
});

it('reports a running program that a stricter policy does not allow, but not the interpreter of a script', async () => {
  await tenant.plugin('policy monitor deploy-web --wait');
  await tenant.plugin('policy protect deploy-web --wait');
  await tenant.plugin(`policy deny deploy-web app ${SLEEP}`);
  const found = await tenant.until('wp', 'deploy-web', (object) => {
    const paths = statusOf(object).violations.map(
      ({ executablePath, origin = '' }) => `${executablePath} ${origin}`,
    );
    return paths.includes(`${SLEEP} snapshot`) ? new Set(paths) : undefined;
  });
  expect(found).toEqual(new Set([`${CAT} exec`, `${SLEEP} snapshot`]));
});

it("learns and protects a DaemonSet that runs the host's programs", async () => {
  const command = [SHELL, '-c', `/usr/bin/nsenter -t 1 -m /usr/bin/uname && exec ${SLEEP} 9999`];
  const container = { name: 'tool', image: TOOLBOX_IMAGE, command, securityContext: { privileged: true } };
  const spec = { hostPID: true, terminationGracePeriodSeconds: 0, containers: [container] };
  await deploy('DaemonSet', 'tool', spec);
  await proposalWhen('ds-tool', (proposal) => {
    const rules = proposal.spec.rulesByContainer.get('tool')?.executables;
    return rules?.foreignRoot === 'Allow' && rules.allowed.length === 3;
  });
  expect(await tenant.refusal('runtime-enforcer proposal review ds-tool')).toMatch(
    /dangerous.*\/proc\/1\/root\/usr\/bin\/uname/,
  );
  await tenant.plugin('promote ds-tool --mode protect --name host-tool');
  await deploy('DaemonSet', 'tool', spec, { [POLICY_LABEL]: 'host-tool' });
  expect(await violationsUpToMark('tool', 'host-tool')).toEqual([CAT]);
});
