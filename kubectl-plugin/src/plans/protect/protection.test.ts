import { toPolicyCopy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import { learnChain, parseExecs } from '@runtime-enforcer/api/testing/learned-chains';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { GUARD_BINDINGS } from '../../cluster/components.ts';
import { CLUSTER_POLICIES, clusterPolicyOf, PODS, POLICIES, PROPOSALS } from '../../cluster/objects.ts';
import { componentPod } from '../../testing/component-pod.ts';
import { createFakeCluster } from '../../testing/fake-cluster.ts';

const CLAIMS = { group: '', version: 'v1', plural: 'persistentvolumeclaims' };
const [BEFORE, BEGUN, AFTER] = ['2026-01-01T00:00:00Z', '2026-01-02T00:00:00Z', '2026-01-03T00:00:00Z'];
const SHELLS = { shells: 'Deny' };
const WEB = { namespace: 'shop', workload: { kind: 'Deployment', name: 'web' } };
const ADOPT = 'protect cluster --mode protect --no-wait';

/** A cluster policy with its copies in the namespace `shop`, all created at `BEGUN`. */
function createScene(spec: object, { metadata = {}, violations = [] as object[] } = {}) {
  const cluster = createFakeCluster();
  cluster.put(NAMESPACES, { metadata: { name: 'shop' } });
  const put = (fields: object) =>
    cluster.put(CLUSTER_POLICIES, {
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'only-images', creationTimestamp: BEGUN, ...metadata },
      spec: { mode: 'protect', executables: { imageFiles: 'All', drift: 'Deny' }, ...fields },
    });
  put(spec);
  const policy = () =>
    clusterPolicyOf(cluster.get(CLUSTER_POLICIES, 'only-images') ?? { metadata: { name: '' } });
  for (const copy of [toPolicyCopy(policy(), 'shop'), toTrialPolicy(policy(), 'shop')]) {
    if (copy === undefined) continue;
    const object = workloadPolicyObject(copy);
    cluster.put(POLICIES, {
      ...object,
      metadata: { ...(object['metadata'] as object), creationTimestamp: BEGUN },
      status: { violations },
    });
  }
  function putPod(name: string, creationTimestamp: string, claimCreated?: string): void {
    const volumes =
      claimCreated === undefined ? [] : [{ name: 'data', persistentVolumeClaim: { claimName: name } }];
    const volumeMounts = volumes.map(() => ({ name: 'data', mountPath: '/data' }));
    cluster.put(PODS, {
      metadata: { name, creationTimestamp },
      spec: { containers: [{ name: 'app', volumeMounts }], volumes },
      status: { phase: 'Succeeded' },
    });
    if (claimCreated !== undefined)
      cluster.put(CLAIMS, { metadata: { name, creationTimestamp: claimCreated } });
  }
  return { cluster, put, putPod, spec: () => policy().spec };
}

describe.each([
  ['protect mode', { mode: 'monitor' }],
  ['an adoption', { trial: { executables: SHELLS } }],
])('the preview of %s', (_, spec) => {
  it('names the workloads that have not started under the rules, or not on an empty volume', async () => {
    const { cluster, putPod } = createScene(spec);
    putPod('old', BEFORE);
    putPod('new', AFTER);
    putPod('filled', AFTER, BEFORE);
    putPod('empty', AFTER, AFTER);
    const { stderr } = await cluster.run(ADOPT);
    expect(stderr).toMatch(
      /no pod has started under the current rules, .* in 1 workload:\n {2}Pod shop\/old: /,
    );
    expect(stderr).toMatch(/no first start on an empty persistent volume.*: Pod shop\/filled\n/);
  });

  it('does not count a start while further rules have not reached the copy', async () => {
    const { cluster, putPod } = createScene(spec);
    putPod('web', AFTER);
    await cluster.run('protect cluster --deny /usr/bin/apt --no-wait');
    expect((await cluster.run(ADOPT)).stderr).toMatch(
      /0 are ready for protect mode[^]*Pod shop\/web: the controller has not copied the latest change/,
    );
  });
});

describe('an adoption', () => {
  it('names the violations of each workload, and the exceptions that it adopts', async () => {
    const violations = ['api', 'cart'].map((workloadName, id) => ({
      id,
      workloadName,
      workloadKind: 'Deployment',
      podName: `${workloadName}-0`,
      containerName: 'app',
      nodeName: 'node-1',
      executablePath: '/usr/bin/dash',
      caller: '/app',
      reason: 'Caller',
      fileState: 'Image',
      action: 'monitor',
      occurrences: id + 2,
      lastObservedTimestamp: AFTER,
    }));
    const exceptions = [{ ...WEB, executables: { allowed: ['/data/tool'] } }];
    const { stderr } = await createScene(
      { trial: { executables: SHELLS, exceptions } },
      { violations },
    ).cluster.run(ADOPT);
    expect(stderr).toContain(
      '  Deployment shop/api (not found): container app starts /usr/bin/dash, seen 2 times\n',
    );
    expect(stderr).toContain(
      '  Deployment shop/cart (not found): container app starts /usr/bin/dash, seen 3 times\n',
    );
    expect(stderr).toMatch(/Deployment web in namespace shop: .*\/data\/tool/);
    expect(stderr).toContain('Adopting the trial deletes its violations');
    expect(stderr.match(/violations -A .*-o yaml$/gm)).toEqual([
      'violations -A -o yaml',
      'violations -A --acknowledged -o yaml',
    ]);
  });

  it('offers no wider exception to a workload whose texts are listed', async () => {
    const listed = {
      ...WEB,
      executables: { allowedCommands: [{ command: ['sh', '-c', 'date'], startedBy: 'Anyone' }] },
    };
    const offers = [];
    for (const exceptions of [[], [listed]]) {
      const { cluster } = createScene({ trial: { executables: SHELLS, exceptions } });
      const execs = parseExecs('FirstProgram /app\n/app /bin/dash');
      cluster.put(PROPOSALS, workloadPolicyProposalObject(learnChain({ execs, running: ['/app'] })));
      offers.push(
        (await cluster.run(`${ADOPT} --restrict --allow-learned`)).stderr.includes('may start any shell'),
      );
    }
    expect(offers).toEqual([true, false]);
  });

  it.each(['monitor', 'protect'])(
    'refuses an exception with mode: %s, which the trial has not tried',
    async (mode) => {
      const { cluster, spec } = createScene({
        trial: { executables: SHELLS, exceptions: [{ namespace: 'shop', mode }] },
      });
      const before = spec();
      const { code, stderr } = await cluster.run(ADOPT);
      expect([code, spec()]).toEqual([1, before]);
      expect(stderr).toContain('executables: {shells: Allow}');
    },
  );

  it('keeps an exception with an end out of the spec, where a sync would remove it', async () => {
    const exceptions = [{ ...WEB, until: '2100-01-01T00:00:00Z', executables: { allowed: ['/data/tool'] } }];
    const { cluster, spec } = createScene({ trial: { executables: SHELLS, exceptions } });
    await cluster.run(ADOPT);
    expect(spec().exceptions).toMatchObject(exceptions);
    expect(JSON.stringify(cluster.get(CLUSTER_POLICIES, 'only-images')?.['spec'])).not.toContain(
      '/data/tool',
    );
  });

  it('does not adopt what was added to the trial after the preview', async () => {
    const { cluster, put, spec } = createScene({ trial: { executables: SHELLS } });
    cluster.conflict = () => put({ trial: { executables: { ...SHELLS, denied: ['/app'] } } });
    expect((await cluster.run(ADOPT)).stderr).toContain(
      'was changed or removed after the preview, so it was not adopted',
    );
    expect(spec().executables.shells).toBeUndefined();
  });

  it('prints the file instead, where Helm 3 could keep the rules without their exceptions', async () => {
    const trial = { executables: SHELLS, exceptions: [{ ...WEB, executables: { shellCallers: ['/app'] } }] };
    const metadata = { annotations: { 'meta.helm.sh/release-name': 'policies' } };
    const { cluster, spec } = createScene({ trial }, { metadata });
    const before = spec();
    const { code, stdout } = await cluster.run(ADOPT);
    expect([code, spec()]).toEqual([1, before]);
    expect(stdout).toMatch(/^apiVersion: .*shellCallers:.*shells: Deny\n/s);
    expect(stdout).not.toMatch(/trial|helm/);
  });

  const HELM = { 'f:metadata': { 'f:annotations': { 'f:meta.helm.sh/release-name': {} } } };
  const RULES = { 'f:spec': { 'f:executables': {} } };
  const WRITERS = {
    'Helm 3': { manager: 'helm', operation: 'Update', fieldsV1: HELM },
    'Helm 4': { manager: 'helm', operation: 'Apply', fieldsV1: { ...HELM, ...RULES } },
    'kubectl apply': { manager: 'kubectl-client-side-apply', operation: 'Update', fieldsV1: RULES },
    'a server-side apply': { manager: 'ci', operation: 'Apply', fieldsV1: RULES },
    'Argo CD': { manager: 'argocd-controller', operation: 'Update', fieldsV1: RULES },
  };
  it.each([
    ['kubectl apply', 'Helm 3'],
    ['a server-side apply', 'Helm 3'],
    ['kubectl apply', 'Helm 4'],
    ['Helm 3', 'Helm 4'],
    ['Helm 3', 'kubectl apply'],
    ['Helm 3', 'a server-side apply'],
    ['Helm 3', 'Argo CD'],
  ] as const)('goes by the later tool if a policy has moved from %s to %s', async (earlier, later) => {
    const trial = { executables: SHELLS, exceptions: [{ ...WEB, executables: { shellCallers: ['/app'] } }] };
    const annotations = {
      'meta.helm.sh/release-name': 'policies',
      'kubectl.kubernetes.io/last-applied-configuration':
        '{"kind":"ClusterWorkloadPolicy","spec":{"executables":{"imageFiles":"All"}}}',
    };
    const managedFields = [
      { ...WRITERS[later], time: '2026-01-02T00:00:00Z' },
      { ...WRITERS[earlier], time: '2026-01-01T00:00:00Z' },
    ];
    const { cluster, spec } = createScene({ trial }, { metadata: { annotations, managedFields } });
    const { stderr } = await cluster.run(ADOPT);
    expect([spec().executables.shells, stderr.includes('could keep these rules')]).toEqual(
      later === 'Helm 3' ? [undefined, true] : ['Deny', false],
    );
  });
});

describe('without a controller', () => {
  function createOutage() {
    const scene = createScene({});
    scene.cluster.put(PODS, componentPod('controller', { isReady: false }));
    const labels = { 'app.kubernetes.io/part-of': 'runtime-enforcer' };
    scene.cluster.api.put(`/apis/${GUARD_BINDINGS.group}/v1/${GUARD_BINDINGS.plural}/guard-managed-policy`, {
      metadata: { labels },
    });
    return scene;
  }

  it.each([
    ['unprotect cluster --mode monitor', 'Successfully set'],
    ['unprotect cluster', 'Successfully deleted'],
  ])('"%s" says what it has written, and prints the step that stops the denials', async (line, report) => {
    const { code, stdout, stderr } = await createOutage().cluster.run(line);
    expect([code, stdout]).toEqual([1, expect.stringContaining(report)]);
    expect(stderr).toMatch(
      /still denies.*binding guard-managed-policy\n.*cluster-policy=only-images .*kubectl patch/s,
    );
    expect(stderr).not.toContain('delete workloadpolicies');
  });

  it('opens a namespace, and does not wait for a confirmation that cannot come', async () => {
    const { code, stdout, stderr } = await createOutage().cluster.run(
      'unprotect namespace shop --for 1h --reason outage',
    );
    expect([code, stdout, stderr]).toEqual([
      0,
      expect.stringContaining('Switched'),
      expect.stringContaining('the plugin cannot confirm that they have done so'),
    ]);
  });
});
