import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { AGENT_COMPONENT, CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import { EVENTS } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { parseWorkload } from '../cluster/workloads.ts';
import { componentPod } from '../testing/component-pod.ts';
import { type FakeCluster, createFakeCluster } from '../testing/fake-cluster.ts';

const LABELS = { [POLICY_LABEL]: 'web' };
const CONTAINERS = [{ name: 'app' }, { name: 'side' }];
const DROPPED = { fileState: 'Created', reason: 'Changed' };
const IMAGE_ONLY = { imageFiles: 'All', drift: 'Deny' };

function record(id: number, executablePath: string, more: object = {}) {
  const place = { podName: 'web-0', containerName: 'app', nodeName: 'node-1' };
  const workload = { workloadKind: 'StatefulSet', workloadName: 'web' };
  return {
    id,
    executablePath,
    action: 'protect',
    lastObservedTimestamp: '2026-01-01T00:00:00Z',
    ...place,
    ...workload,
    ...more,
  };
}

/** A cluster whose node confirms each change at once. */
function createShop(status: object = {}, executables: object = { allowed: ['/app/server'] }): FakeCluster {
  const cluster = createFakeCluster();
  cluster.written = (policy) =>
    cluster.put(POLICIES, {
      ...policy,
      status: { phase: 'Ready', observedGeneration: policy.metadata['generation'], ...status },
    });
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'protect', unlistedContainers: 'deny', rulesByContainer: { app: { executables } } },
    status: { phase: 'Ready', observedGeneration: 1, ...status },
  });
  cluster.put(parseWorkload('sts/web').resource, {
    metadata: { name: 'web' },
    spec: { template: { metadata: { labels: LABELS }, spec: { containers: CONTAINERS } } },
  });
  cluster.put(PODS, {
    metadata: {
      name: 'web-0',
      labels: LABELS,
      ownerReferences: [{ kind: 'StatefulSet', name: 'web', controller: true }],
    },
    spec: { nodeName: 'node-1', containers: CONTAINERS },
  });
  cluster.put(PODS, componentPod('agent'));
  return cluster;
}

/** Without the command that saves the evidence. */
const commandsIn = (text: string) =>
  Array.from(text.matchAll(/kubectl runtime-enforcer (?!violations -n)(.*)/g), ([, line = '']) => line);

describe('what the node has confirmed', () => {
  it('comes first', async () => {
    const { stdout, code } = await createShop().run('explain web-0 /opt/tool');
    expect(stdout).toMatch(/^Denied: \/opt\/tool does not start/);
    expect(code).toBe(3);
  });

  it('is "not confirmed" while the agent or the controller restarts', async () => {
    for (const component of ['agent', 'controller'] as const) {
      const cluster = createShop();
      cluster.put(PODS, componentPod(component, { isReady: false }));
      const { stdout, code } = await cluster.run('explain web-0 /opt/tool');
      expect(stdout).toMatch(new RegExp(`^Not confirmed: no ${component} is ready.* /opt/tool is denied.\n`));
      expect(code).toBe(3);
      expect((await cluster.run('workloads --state not-confirmed')).stdout).toMatch(/web +1 +not confirmed/);
    }
  });

  it('runs on an overridden node, and says how to end that', async () => {
    const message = 'nothing is denied on the node: it was set to monitor with agent override';
    const cluster = createShop({
      phase: 'Failed',
      nodesWithIssues: { 'node-1': { code: 'Failed', message } },
    });
    const { stdout, stderr } = await cluster.run('explain web-0 /opt/tool');
    expect(stdout).toMatch(
      /^Runs: \/opt\/tool is only reported as a violation. Nothing is denied on the node/,
    );
    expect(stderr).toContain('agent override --mode clear');
  });

  it.each([CONTAINER_EVENT.notEnforceable, CONTAINER_EVENT.unchecked, CONTAINER_EVENT.unenforced])(
    'is no denial in a container with a %s Event',
    async (reason) => {
      const cluster = createShop();
      const message = 'Container app runs unchecked.';
      const involvedObject = { namespace: 'shop', name: 'web-0', fieldPath: 'spec.containers{app}' };
      cluster.put(EVENTS, {
        metadata: { name: 'web-0.1' },
        source: { component: AGENT_COMPONENT, host: 'node-1' },
        involvedObject,
        reason,
        message,
      });
      // The agent of another node can neither hide the Event, nor replace it.
      for (const other of [CONTAINER_EVENT.notEnforceable, CONTAINER_EVENT.bound]) {
        cluster.put(EVENTS, {
          metadata: { name: `web-0.${other.toLowerCase()}` },
          source: { component: AGENT_COMPONENT, host: 'node-2' },
          involvedObject,
          reason: other,
          message: 'Forged.',
          lastTimestamp: '2999-01-01T00:00:00Z',
        });
      }
      const { code, stdout } = await cluster.run('explain web-0 /bin/sh -c app');
      expect(stdout).toContain(`Runs: /bin/sh is not checked. ${message}`);
      expect(code).toBe(0);
      const json = await cluster.run('explain web-0 /bin/sh -c app -o json');
      expect(JSON.parse(json.stdout)).toMatchObject({ answer: 'runs', outcome: 'unenforced' });
      expect((await cluster.run('explain web-0 /bin/sh -c side')).code).toBe(3);
    },
  );
});

describe('the printed policy allow', () => {
  const twice = [record(0, '/tmp/id', { ...DROPPED, loadedAs: 'Library' }), record(1, '/tmp/id', DROPPED)];

  it.each<[string, object, object | undefined, string]>([
    ['web-0 /opt/tool -c app', {}, undefined, 'web app /opt/tool -n shop'],
    ['web-0 /opt/tool -c side', {}, undefined, 'web side /opt/tool -n shop --add-container'],
    [
      'sts/web /bin/cat',
      { violations: [record(0, '/usr/bin/cat')] },
      undefined,
      'web app /usr/bin/cat -n shop',
    ],
    [
      'web-0 /tmp/id',
      { violations: twice },
      IMAGE_ONLY,
      'web --from-violations --id 1 --allow-drift -n shop',
    ],
    ['web-0 /tmp/id --library', { violations: twice }, IMAGE_ONLY, 'web app /tmp/id --library -n shop'],
  ])('lets %s run', async (operands, status, executables, expected) => {
    const cluster = createShop(status, executables);
    const commands = commandsIn((await cluster.run(`explain ${operands}`)).stderr);
    expect(commands).toEqual([`policy allow ${expected}`]);
    expect((await cluster.run(commands.join())).code).toBe(0);
    expect((await cluster.run(`explain ${operands}`)).stdout).toMatch(/^Runs: \S+ is allowed.\n/);
  });
});

it('explains the violations of a pod that no longer exists', async () => {
  const paths = ['/app/owned', '/app/moded'];
  const violations = paths.map((path, id) => record(id, path, { ...DROPPED, fileState: 'Modified' }));
  const cluster = createShop({ violations }, IMAGE_ONLY);
  cluster.remove(PODS, 'web-0');
  for (const path of paths) {
    const { stderr } = await cluster.run(`explain web-0 ${path}`);
    expect(stderr).toContain('pod web-0 no longer exists');
    await cluster.run(commandsIn(stderr).join());
    expect((await cluster.run(`explain web-0 ${path}`)).stdout).toMatch(/^Runs: /);
  }
  expect((await cluster.run('explain web-1 /app/owned')).stderr).toContain('not found');
});

it("knows the workload of a deleted pod from its violation, and so the pod's exceptions", async () => {
  const cluster = createShop({ violations: [record(2, '/tmp/miner', DROPPED)] }, IMAGE_ONLY);
  await cluster.run('policy set web app allowed+=/tmp/miner allowedDrift+=/tmp/miner --workload sts/web');
  cluster.remove(PODS, 'web-0');
  expect((await cluster.run('explain web-0 /tmp/miner')).stdout).toMatch(/^Runs: /);
});

it.each(['Rollout', 'rollout', 'rollouts.argoproj.io'])('explains a deleted %s', async (type) => {
  const cluster = createShop({ violations: [record(0, '/usr/bin/id', { workloadKind: 'Rollout' })] });
  const ownerReferences = [
    { apiVersion: 'argoproj.io/v1alpha1', kind: 'Rollout', name: 'cart', controller: true },
  ];
  cluster.put(PODS, { metadata: { name: 'cart-0', ownerReferences }, spec: { containers: CONTAINERS } });
  cluster.remove(PODS, 'web-0');
  const { code, stderr } = await cluster.run(`explain ${type}/web /usr/bin/id`);
  expect([code, stderr]).toEqual([3, expect.stringContaining(`${type}/web no longer exists`)]);
  expect((await cluster.run(`explain ${type}/other /usr/bin/id`)).stderr).toContain('not found');
});

describe('a denied dropped program', () => {
  const user = (runAsUser: number) => ({ securityContext: { runAsUser } });
  it.each<[string, object, string]>([
    ['/tmp/a b', {}, '--profile=general -n shop -- sleep 3600'],
    ['/tmp/a b', {}, "-- cat '/proc/1/root/tmp/a b' > web-0.app.file"],
    ['/tmp/miner', user(1000), '--profile=restricted'],
    ['/tmp/miner', { ...user(1000), containers: [{ name: 'app', ...user(0) }] }, '--profile=general'],
    [
      '/tmp/miner',
      { ...user(1000), containers: [], initContainers: [{ name: 'app', ...user(0) }] },
      '--profile=general',
    ],
    ['/tmp/miner', { shareProcessNamespace: true }, 'cannot read this file'],
    ['/tmp/miner', { hostPID: true }, 'cannot read this file'],
    ['/tmp/miner (deleted)', {}, 'cannot read this file'],
    [String.raw`/tmp/a\x01`, {}, 'cannot read this file'],
  ])('%s in a pod with %j is saved by: %s', async (path, spec, expected) => {
    const cluster = createShop({ violations: [record(2, path, DROPPED)] }, IMAGE_ONLY);
    await cluster.run('policy set web evidence imageFiles=All --add-container');
    cluster.put(PODS, { metadata: { name: 'web-0' }, spec: { containers: [{ name: 'app' }], ...spec } });
    expect((await cluster.run('violations')).stderr).toContain(expected);
  });

  it('gets no recipe from violations, which leads to explain, also after its pod was deleted', async () => {
    const runner = record(1, '/ro/runner', { fileState: 'Volume', readOnlyVolume: true, reason: 'Unlisted' });
    const cluster = createShop({ violations: [record(2, '/tmp/miner', DROPPED), runner] }, IMAGE_ONLY);
    const commands = commandsIn((await cluster.run('violations')).stderr);
    expect(commands).toEqual([
      'policy allow web --from-violations --id 1 -n shop',
      'explain sts/web /tmp/miner -c app -n shop',
    ]);
    cluster.remove(PODS, 'web-0');
    const { stdout, stderr } = await cluster.run(commands[1] ?? '');
    expect(stdout).toMatch(/^Denied: /);
    expect(stderr.replaceAll(/\s+/g, ' ')).toContain(
      'with the risk that /tmp/miner may run after the container has written it',
    );
  });
});

it("judges an image by its name in the pod's spec, and names that image in the remedy", async () => {
  const [original, mirror] = ['example.org/vault-agent', 'mirror.example/hub/vault-agent'];
  const cluster = createShop();
  const call = { reason: 'Caller', caller: '/bin/vault', fileState: 'Image', origin: 'entrypoint' };
  const place = { podName: 'vault', workloadKind: 'Pod', workloadName: 'vault', image: `${mirror}:1` };
  const status = { phase: 'Ready', observedGeneration: 1 };
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: {
      mode: 'protect',
      binding: { allPods: true },
      defaultRules: { executables: { ...IMAGE_ONLY, shells: 'Deny' } },
      exceptions: [{ image: original, executables: { shellCallers: ['/bin/vault'] } }],
    },
    status: { ...status, violations: [record(0, '/usr/bin/dash', { ...call, ...place })] },
  });
  cluster.put(PODS, {
    metadata: { name: 'vault' },
    spec: { nodeName: 'node-1', containers: [{ name: 'app', image: `${mirror}:1` }] },
    status: { containerStatuses: [{ name: 'app', image: `${original}:1` }] },
  });
  const { stdout, stderr } = await cluster.run('explain vault /usr/bin/dash -o wide');
  expect(stdout).toMatch(/^Denied: /);
  expect(stdout).toContain(`the name in its status, ${original}:1, differs`);
  expect(commandsIn(stderr)).toEqual([
    expect.stringContaining(`violationArguments=Record --image ${mirror} `),
  ]);
  const question = 'explain vault /usr/bin/dash --caller /bin/vault -- sh -c date';
  const [allowing = ''] = commandsIn((await cluster.run(question)).stderr);
  const [words = '', reason = ''] = allowing.split(/ '|'$/);
  expect((await cluster.run([...words.split(' '), reason])).code).toBe(0);
  expect(cluster.get(POLICIES, 'web')?.['spec']).toMatchObject({
    exceptions: [{}, { image: mirror, reason: 'runs these commands' }],
  });
  expect((await cluster.run(question)).stdout).toMatch(/^Runs: /);
});

it("names the pods that still exist, and answers the alert's command after the workload was deleted", async () => {
  const violations = ['web-0', 'web-1', 'web-2'].map((podName, id) =>
    record(id, '/tmp/miner', { ...DROPPED, podName }),
  );
  const cluster = createShop({ violations }, IMAGE_ONLY);
  cluster.put(PODS, { ...cluster.get(PODS, 'web-0'), metadata: { name: 'web-2', labels: LABELS } });
  const alert = 'explain statefulset/web /tmp/miner -n shop -c app --changed';
  for (const line of [alert, 'violations']) {
    const [, pods = ''] = /kubectl delete pod (.*) -n shop/.exec((await cluster.run(line)).stderr) ?? [];
    expect(pods.split(' ').toSorted()).toEqual(['web-0', 'web-2']);
  }
  for (const name of ['web-0', 'web-2']) cluster.remove(PODS, name);
  cluster.remove(parseWorkload('sts/web').resource, 'web');
  const { code, stdout, stderr } = await cluster.run(alert);
  expect([code, stdout]).toEqual([3, expect.stringContaining('denied 3 times')]);
  expect(stderr).toMatch(/The pods in which it was started have ended.*\n.* > violations\.json/);
  expect((await cluster.run('explain statefulset/other /tmp/miner')).code).toBe(1);
});

it.each([
  ['2025-12-31T00:00:00Z', /^Denied: /],
  ['2026-01-02T00:00:00Z', /^Not confirmed: init containers have run since/],
])('judges a changed file on a volume whose init container started at %s', async (startedAt, verdict) => {
  const violations = [record(0, '/plugins/aws', { fileState: 'Volume', initFile: 'Changed' })];
  const cluster = createShop({ violations }, { ...IMAGE_ONLY, initFiles: 'Allow' });
  const volumeMounts = [{ name: 'plugins', mountPath: '/plugins' }];
  cluster.put(PODS, {
    metadata: { name: 'web-0', labels: LABELS },
    spec: {
      nodeName: 'node-1',
      initContainers: [{ name: 'copy', volumeMounts }],
      containers: [{ name: 'app', volumeMounts }],
      volumes: [{ name: 'plugins', emptyDir: {} }],
    },
    status: { initContainerStatuses: [{ name: 'copy', state: { terminated: { startedAt } } }] },
  });
  const { stdout, stderr } = await cluster.run('explain web-0 /plugins/aws');
  expect(stdout).toMatch(verdict);
  expect(stderr).toContain('replace the pod');
});

it.each([
  ['containerStatuses', 'app', 1, true],
  ['initContainerStatuses', 'app', 1, true],
  ['containerStatuses', 'app', 0, false],
  ['containerStatuses', 'side', 1, false],
])('saves the previous log only after a restart: %s, %s, %i', async (list, name, restartCount, isSaved) => {
  const cluster = createShop({ violations: [record(0, '/tmp/miner', DROPPED)] }, IMAGE_ONLY);
  cluster.put(PODS, { ...cluster.get(PODS, 'web-0'), status: { [list]: [{ name, restartCount }] } });
  const current = 'kubectl logs web-0 -c app --timestamps -n shop > web-0.app.log';
  const previous = 'kubectl logs web-0 -c app --timestamps --previous -n shop > web-0.app.previous.log';
  for (const line of ['explain web-0 /tmp/miner', 'violations']) {
    const { stderr } = await cluster.run(line);
    expect(stderr.match(/kubectl logs .*/g)).toEqual(isSaved ? [current, previous] : [current]);
  }
});
