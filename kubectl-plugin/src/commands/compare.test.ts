import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it, onTestFinished } from 'vitest';
import { CLUSTER_POLICIES, POLICIES } from '../cluster/objects.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { writeManifests } from '../testing/image-example.ts';

const policy = (namespace: string, spec: object = {}) => ({
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'queue', namespace },
  spec: { mode: 'protect', rulesByContainer: { main: { executables: { allowed: ['/queue'] } } }, ...spec },
});
const clusterPolicy = (spec: object = {}) => ({
  apiVersion: API_VERSION,
  kind: 'ClusterWorkloadPolicy',
  metadata: { name: 'base' },
  spec: { mode: 'protect', executables: { imageFiles: 'All' }, ...spec },
});

it('names with -A the policies of other namespaces and the cluster policies that the files lack', async () => {
  const cluster = createFakeCluster();
  for (const namespace of ['mail', 'news']) cluster.put(POLICIES, policy(namespace));
  cluster.put(CLUSTER_POLICIES, clusterPolicy());
  const line = `policy diff -f ${writeManifests(policy('mail'))}`;
  const { code, stdout } = await cluster.run(`${line} -A -o json`);
  expect([code, JSON.parse(stdout)]).toEqual([
    3,
    ['ClusterWorkloadPolicy base', 'WorkloadPolicy news/queue'].map((name) => ({
      policy: name,
      difference: 'only in the cluster',
      lines: [],
    })),
  ]);
  expect(await cluster.run(line)).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('add -A') as string,
  });
  expect((await cluster.run(`${line} -A queue`)).code).toBe(2);
});

it.each(['other', 'clusterworkloadpolicy/other'])(
  'names the cluster policy that a file has instead of %s',
  async (name) => {
    const cluster = createFakeCluster();
    cluster.put(CLUSTER_POLICIES, clusterPolicy());
    const file = writeManifests(clusterPolicy());
    const { code, stderr } = await cluster.run(`policy diff ${name} -f ${file}`);
    expect(code).toBe(1);
    expect(stderr).toContain('contains no cluster policy named "other", only ClusterWorkloadPolicy "base"');
    expect(stderr).toContain('leave out the name');
    expect((await cluster.run(`policy diff -f ${file}`)).code).toBe(0);
  },
);

it('compares a policy with a pipe, which can be read only once', async () => {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, policy('mail'));
  const changed = policy('mail', { rulesByContainer: { main: { executables: { allowed: ['/other'] } } } });
  // The shell keeps open the pipe that it would pass to the plugin for `-f <(cat FILE)`.
  const script = 'exec 3< <(cat "$0"); echo ready; read';
  const shell = spawn('bash', ['-c', script, writeManifests(changed)]);
  onTestFinished(() => void shell.stdin.end());
  await once(shell.stdout, 'data');

  const { code, stdout } = await cluster.run(`policy diff queue -f /proc/${shell.pid}/fd/3`);
  expect([code, stdout]).toEqual([3, expect.stringContaining('/other')]);
});

const rules = (executables: object) => ({ executables });
const commands = (...lines: readonly string[]) =>
  rules({ allowedCommands: lines.map((line) => ({ command: line.split(' ') })) });
const exceptions = (...all: readonly object[]) => ({
  exceptions: all.map((each) => ({ namespace: 'mail', ...each })),
});
const selector = (...keys: readonly string[]) => ({
  namespaceSelector: { matchExpressions: keys.map((key) => ({ key, operator: 'In', values: keys })) },
});

it.each<[number, string, object, object]>([
  [0, 'the order of paths', rules({ denied: ['/y', '/x'] }), rules({ denied: ['/x', '/y'] })],
  [0, 'an empty list', rules({ allowed: [], drift: 'Deny' }), rules({ drift: 'Deny' })],
  [0, 'the order of commands', commands('a', 'b'), commands('b', 'a')],
  [
    0,
    'the default of a command',
    commands('a'),
    rules({ allowedCommands: [{ command: ['a'], moreArguments: false }] }),
  ],
  [0, 'the order of a selector', selector('a', 'b'), selector('b', 'a')],
  [0, 'an empty selector', {}, { namespaceSelector: { matchLabels: {} } }],
  [
    0,
    'the order in an exception',
    exceptions(rules({ allowed: ['/y', '/x'] })),
    exceptions(rules({ allowed: ['/x', '/y'] })),
  ],
  [3, 'the order of arguments', commands('a b'), commands('b a')],
  [3, 'a repeated argument', commands('a a'), commands('a')],
  [
    3,
    'the order of exceptions',
    exceptions({ mode: 'monitor' }, { mode: 'protect' }),
    exceptions({ mode: 'protect' }, { mode: 'monitor' }),
  ],
])('exits with %i if cluster policies differ in %s', async (code, _, stored, written) => {
  const cluster = createFakeCluster();
  cluster.put(CLUSTER_POLICIES, clusterPolicy(stored));
  expect((await cluster.run(`policy diff -f ${writeManifests(clusterPolicy(written))}`)).code).toBe(code);
});

it.each<[number, object]>([
  [0, { rulesByContainer: { main: rules({ allowed: ['/queue'], denied: [] }) } }],
  [3, { rulesByContainer: { main: rules({ allowed: ['/queue'] }), side: {} } }],
  [3, { defaultRules: {} }],
])('exits with %i for a policy with %j', async (code, written) => {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, policy('mail'));
  expect((await cluster.run(`policy diff -f ${writeManifests(policy('mail', written))}`)).code).toBe(code);
});
