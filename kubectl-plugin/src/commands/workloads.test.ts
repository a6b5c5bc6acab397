import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toAgentFacts } from '../cluster/agent-standings.ts';
import { expect, it } from 'vitest';
import { toComponents } from '../cluster/components.ts';
import { PODS, POLICIES, PROPOSALS } from '../cluster/objects.ts';
import { parseWorkload } from '../cluster/workloads.ts';
import { componentPod } from '../testing/component-pod.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

const RULES = { rulesByContainer: { app: { executables: { allowed: ['/app'] } } } };
const VIOLATION = {
  id: 0,
  podName: 'cart-0',
  workloadKind: 'Deployment',
  workloadName: 'cart',
  containerName: 'app',
  nodeName: 'node-1',
  executablePath: '/bin/sh',
  action: 'protect',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};

function createShop() {
  const cluster = createFakeCluster();
  const putPolicy = (name: string, mode: string, violations: object[] = []) =>
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name },
      spec: { mode, ...RULES },
      status: { phase: 'Ready', observedGeneration: 1, violations },
    });
  const putWorkload = (name: string, policy = '', namespace = 'shop') => {
    const template = {
      metadata: { labels: policy ? { [POLICY_LABEL]: policy } : {} },
      spec: { containers: [{ name: 'app' }] },
    };
    cluster.put(parseWorkload('deploy/any').resource, {
      metadata: { name, namespace, labels: { app: name } },
      spec: { template },
    });
  };
  cluster.put(PODS, componentPod('agent'));
  cluster.written = (object) => {
    const { generation = 1 } = object.metadata;
    const status = { phase: 'Ready', observedGeneration: generation };
    if (object.kind === 'WorkloadPolicy')
      cluster.put(POLICIES, { ...object, metadata: { ...object.metadata, generation }, status });
  };
  putPolicy('cart', 'protect', [VIOLATION]);
  putWorkload('cart', 'cart');
  putPolicy('deploy-search', 'monitor');
  putWorkload('search');
  cluster.put(PROPOSALS, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicyProposal',
    metadata: { name: 'deploy-web' },
    spec: RULES,
  });
  putWorkload('web');
  putWorkload('ledger', '', 'bank');
  return cluster;
}

const cellsOf = (text: string) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => line.split(/ {3,}/));

it('agrees with `violations` and `explain` on a violation for which the agent has guessed another workload', async () => {
  const cluster = createFakeCluster();
  const labels = { app: 'db', [POLICY_LABEL]: 'db' };
  const spec = { containers: [{ name: 'app' }] };
  cluster.put(parseWorkload('sts/db').resource, {
    metadata: { name: 'db' },
    spec: { selector: { matchLabels: { app: 'db' } }, template: { metadata: { labels }, spec } },
  });
  const ownerReferences = [
    { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db', uid: '', controller: true },
  ];
  // `explain` takes the newest pod for the workload, and the violation is from the other pod.
  for (const [index, name] of ['db-0', 'db-1'].entries())
    cluster.put(PODS, {
      metadata: { name, labels, ownerReferences, creationTimestamp: `2025-01-0${index + 1}T00:00:00Z` },
      spec: { ...spec, nodeName: 'node-1' },
    });
  const guessed = { podName: 'db-0', workloadKind: 'Pod', workloadName: 'db-0' };
  const violation = { ...VIOLATION, ...guessed, executablePath: '/opt/tool', fileState: 'Created' };
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'db' },
    spec: { mode: 'protect', defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } },
    status: { phase: 'Ready', observedGeneration: 1, violations: [violation] },
  });
  const [titles = [], cells = []] = cellsOf((await cluster.run('workloads')).stdout);
  expect.soft(cells[titles.indexOf('VIOLATIONS')]).toBe('1');
  expect.soft((await cluster.run('violations --workload sts/db')).stdout).toContain('/opt/tool');
  expect.soft((await cluster.run('explain sts/db /opt/tool')).code).toBe(3);
});

it('lists the least protected workloads first', async () => {
  expect(cellsOf((await createShop().run('workloads -A')).stdout)).toEqual([
    ['NAMESPACE', 'KIND', 'NAME', 'PODS', 'STATE', 'POLICIES', 'VIOLATIONS', 'NEXT STEP', 'SHELL'],
    [
      'bank',
      'Deployment',
      'ledger',
      '0',
      'without a policy',
      '<none>',
      '0',
      'protect namespace bank',
      'allowed',
    ],
    [
      'shop',
      'Deployment',
      'search',
      '0',
      'without a policy',
      '<none>',
      '0',
      'bind deployment/search deploy-search -n shop',
      'allowed',
    ],
    [
      'shop',
      'Deployment',
      'web',
      '0',
      'learning',
      '<none>',
      '0',
      'proposal review deploy-web -n shop',
      'allowed',
    ],
    [
      'shop',
      'Deployment',
      'cart',
      '0',
      'protected',
      'cart',
      '1',
      'violations --workload deployment/cart -n shop',
      'denied',
    ],
    ['runtime-enforcer', 'Pod', 'agent-node-1', '1', 'exempt', '<none>', '0', '<none>', 'allowed'],
  ]);
});

it('shows how far each allow-list has come under a policy for all pods, and omits a finished Job', async () => {
  const cluster = createShop();
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'all' },
    spec: {
      mode: 'protect',
      binding: { allPods: true },
      defaultRules: { executables: { imageFiles: 'All' } },
    },
    status: { phase: 'Ready', observedGeneration: 1 },
  });
  cluster.put(parseWorkload('job/any').resource, { metadata: { name: 'once' } });
  cluster.put(PROPOSALS, { ...cluster.get(PROPOSALS, 'deploy-web'), metadata: { name: 'job-once' } });
  expect(
    cellsOf((await cluster.run('workloads')).stdout).map((cells) => [
      cells[1],
      cells[3],
      ...cells.slice(-3, -1),
    ]),
  ).toEqual([
    ['NAME', 'STATE', 'NEXT STEP', 'OWN ALLOW-LIST'],
    ['cart', 'protected', 'violations --workload deployment/cart -n shop', 'protect'],
    ['search', 'protected', 'bind deployment/search deploy-search -n shop', 'unbound'],
    ['web', 'protected', '<none>', 'learning'],
  ]);
});

it('calls no workload protected after the product was uninstalled', async () => {
  const cluster = createShop();
  cluster.put(PODS, {
    ...componentPod('agent'),
    metadata: { ...componentPod('agent').metadata, labels: {} },
  });
  const { stdout, stderr } = await cluster.run('workloads -o csv');
  expect(stdout).toContain('cart,0,unknown');
  expect(stderr).toContain('no agent and no controller');
  expect((await cluster.run('policy list')).stderr).toContain('no agent and no controller');
  expect((await createShop().run('policy list')).stderr).toBe('');
});

it('calls no workload protected while its agent is terminating, although that is still ready', async () => {
  const cluster = createShop();
  const agent = componentPod('agent');
  const terminating = {
    ...agent,
    metadata: { ...agent.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' },
  };
  cluster.put(PODS, terminating);
  const uninstalled = await cluster.run('workloads -o csv');
  expect(uninstalled.stdout).not.toContain(',protected');
  expect(uninstalled.stderr).toContain('no agent and no controller');

  const agents = [terminating, componentPod('agent', { nodeName: 'another' })];
  expect(toAgentFacts(toComponents(agents, [])).agentNodes).toEqual(new Set(['another']));
});

it.each([
  ['search', ['withoutPolicy', 'monitored', 'protected']],
  // The policy for the whole namespace is switched only after a week, which safe-steps.test.ts lets pass.
  ['ledger', ['withoutPolicy', 'monitored', 'monitored']],
])('has next steps that lead %s through the states %j', async (workload, expected) => {
  const cluster = createShop();
  const states = [];
  for (const _ of expected) {
    const rows = JSON.parse((await cluster.run('workloads -A -o json')).stdout) as Record<string, string>[];
    const { state, nextStep = '' } = rows.find(({ name }) => name === workload) ?? {};
    states.push(state);
    if (nextStep !== '')
      await cluster.run(nextStep.startsWith('protect') ? `${nextStep} --no-wait` : nextStep, 'y');
  }
  expect(states).toEqual(expected);
});

it.each([
  ['--state without-policy,learning', 'search web'],
  ['--policy cart', 'cart'],
  ['-l app=web', 'web'],
  ['--with-violations', 'cart'],
])('filters with %s', async (flags, names) => {
  expect((await createShop().run(`workloads ${flags} -o jsonpath={[*].name}`)).stdout).toBe(names);
});

it('keeps a formula as text in CSV', async () => {
  const cluster = createFakeCluster();
  const ownerReferences = [{ kind: '=HYPERLINK("x")', name: '@a;=1', controller: true }];
  const spec = { containers: [{ name: 'app' }] };
  cluster.put(PODS, { metadata: { name: '-SUM(A1)' }, spec });
  // No object can have this kind or name, so the owner is not shown at all.
  cluster.put(PODS, { metadata: { name: 'odd', ownerReferences }, spec });
  expect((await cluster.run('workloads -o csv')).stdout.split('\n')).toEqual([
    'NAMESPACE,KIND,NAME,PODS,STATE,POLICIES,VIOLATIONS,NEXT STEP,NOTE,OWN ALLOW-LIST,SHELL',
    `shop,Pod,'-SUM(A1),1,without a policy,,0,protect namespace shop,,none,allowed`,
    'shop,Pod,odd,1,without a policy,,0,protect namespace shop,,none,allowed',
    '',
  ]);
});
