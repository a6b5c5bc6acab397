import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { CHART } from '../../../tools/host/repository.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { noteState } from '../../harness/whole-cluster/diagnosis.ts';
import { helm, IMAGE_REPOSITORY, NAMESPACE, RELEASE } from '../../harness/whole-cluster/installation.ts';
import { createKubectlUser, STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { given } from '../../harness/whole-cluster/whole-cluster.ts';
import { createDemo, createKindCluster, type KindCluster } from './kind-cluster.ts';
import { moveControlPlane, type MovedCluster } from './moved-cluster.ts';
import { CONTROL_PLANE, HOOK_FILE, KUBERNETES, LOAD_VARIABLE, WORKER } from './names.ts';

const NODES = [CONTROL_PLANE, WORKER];
const SEEN = { timeout: STARTS_MS, interval: 3_000 };
const CREATION_MS = 1_500_000;
const STARTUP_TAINT = 'runtimeenforcer.kubewarden.io/agent-not-ready';
const AGENT_IMAGE = `${IMAGE_REPOSITORY}/agent:${PRODUCT_VERSION}`;
const WITHHELD_IMAGE = `${IMAGE_REPOSITORY}/agent:withheld`;
const AGENT_OF_WORKER = `-l app.kubernetes.io/component=agent --field-selector spec.nodeName=${WORKER}`;
/** A pod that first starts a program that its image does not have. */
const DROPPER = {
  restartPolicy: 'Never',
  containers: [
    { name: 'app', image: TOOLBOX_IMAGE, command: ['sh', '-c', 'cp /usr/bin/id /tmp/id; /tmp/id; exit 0'] },
  ],
};
const DEMO_IMAGE = 'docker.io/library/busybox:stable';

const cleanUp = new AsyncDisposableStack();
let cluster: KindCluster;
beforeAll(async () => {
  cluster = await createKindCluster(cleanUp);
}, CREATION_MS);
afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') await noteState(cluster, task.name, []);
});
afterAll(() => cleanUp.disposeAsync());

const operator = () => createKubectlUser(cluster, NAMESPACE);
const tenant = () => createKubectlUser(cluster, 'shop');
const onWorker = (script: string) => cluster.shell(`podman exec ${WORKER} sh -ec '${script}'`);

async function nodeIsReady(name: string): Promise<void> {
  for (const state of ['create', 'condition=Ready'])
    await operator().kubectl(`wait node/${name} --for=${state} ${STARTS}`);
}

/** Runs {@link DROPPER} without the scheduler, and returns its log. */
async function runDropper(name: string, nodeName: string): Promise<string> {
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { ...DROPPER, nodeName } };
  await tenant().kubectl('create -f -', JSON.stringify(pod));
  await tenant().kubectl(`wait pod/${name} --for=jsonpath={.status.phase}=Succeeded ${STARTS}`);
  return await tenant().kubectl(`logs ${name}`);
}

it(
  'the demo reuses the cluster, builds and loads the images, and passes both nodes',
  { timeout: CREATION_MS },
  async () => {
    const printed: string[] = [];
    const demo = createDemo(cluster, (line) => void printed.push(line));
    await demo.createOrReuseCluster();
    await demo.buildImages();
    await demo.loadImages();
    await demo.checkNodes();
    expect(printed.join('\n')).toMatch(/^note: 2 nodes .* bpffs: .* helm install mounts it/m);
    expect(printed.filter((line) => !line.startsWith('note: 2 nodes'))).toEqual([]);
  },
);

it('loads all images with the command that npm run images prints', async () => {
  await cluster.shell(given(LOAD_VARIABLE));
  expect(await onWorker('ctr -n k8s.io images list -q')).toContain(`${IMAGE_REPOSITORY}/debugger:`);
});

describe('with the control plane on the host', () => {
  let moved: MovedCluster;
  beforeAll(async () => {
    moved = await moveControlPlane(cluster, cleanUp);
    cluster = moved;
    await moved.join(CONTROL_PLANE);
    await nodeIsReady(CONTROL_PLANE);
  });

  it.each(['at first', 'again'])('the demo installs with no value for kind, and denies: %s', async () => {
    await cluster.shell(
      `podman exec ${CONTROL_PLANE} ctr -n k8s.io images tag --force ${TOOLBOX_IMAGE} ${DEMO_IMAGE}`,
    );
    const demo = createDemo(cluster);
    await demo.checkNodes();
    await demo.install();
    await demo.denyDroppedProgram();
    await expect
      .poll(() => createKubectlUser(cluster, 'demo').plugin('violations'), SEEN)
      .toMatch(/protect .*\/tmp\/miner/);
  });

  it("starts a protected container, and neither denies nor reports the node's OCI hook", async () => {
    const user = createKubectlUser(cluster, 'demo');
    await user.kubectl('rollout restart deployment/tools');
    await user.kubectl(`rollout status deployment/tools ${STARTS}`);
    const script = `cat ${HOOK_FILE}; cp /usr/bin/id /tmp/id; /tmp/id`;
    const { text } = await user.exec('deployment/tools', 'sh', '-c', script);
    expect(text).toContain(KUBERNETES);
    const paths = async () => {
      const listed = await user.plugin('violations -o jsonpath={range[*]}{.executablePath};{end}');
      return new Set(listed.trim().split(';').filter(Boolean));
    };
    await expect.poll(paths, SEEN).toEqual(new Set(['/tmp/miner', '/tmp/id']));
  });

  it('keeps a Job off a new, tainted node until its late agent denies the first forbidden exec', async () => {
    await createKubectlUser(cluster, 'demo').kubectl('delete deployment tools');
    await tenant().kubectl('create namespace shop');
    await helm(
      cluster,
      'upgrade',
      RELEASE,
      CHART,
      '--reuse-values',
      '--set',
      'startupTaint.enabled=true',
      '--wait',
    );
    const spec = { ...DROPPER, nodeSelector: { 'kubernetes.io/hostname': WORKER } };
    const job = {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name: 'first' },
      spec: { template: { spec } },
    };
    await tenant().kubectl('create -f -', JSON.stringify(job));
    await onWorker(`ctr -n k8s.io images tag ${AGENT_IMAGE} ${WITHHELD_IMAGE}
      ctr -n k8s.io images remove ${AGENT_IMAGE}`);
    await moved.join(WORKER, `--register-with-taints=${STARTUP_TAINT}:NoSchedule`);
    await nodeIsReady(WORKER);

    // Only the taint closes the window: a pod that bypasses the scheduler runs unchecked.
    expect(await runDropper('unscheduled', WORKER)).toContain('uid=0');
    const taints = () => operator().kubectl(`get node ${WORKER} -o jsonpath={.spec.taints[*].key}`);
    await expect.poll(taints, SEEN).toBe(STARTUP_TAINT);
    const placement =
      'get pods -l job-name=first -o jsonpath={.items[*].status.phase},{.items[*].spec.nodeName}';
    expect(await tenant().kubectl(placement)).toBe('Pending,');

    await onWorker(`ctr -n k8s.io images tag ${WITHHELD_IMAGE} ${AGENT_IMAGE}`);
    // A new pod does not wait for the back-off of the failed pulls.
    await operator().kubectl(`delete pods ${AGENT_OF_WORKER}`);
    await tenant().kubectl(`wait job/first --for=condition=Complete ${STARTS}`);
    expect(await tenant().kubectl(placement)).toBe(`Succeeded,${WORKER}`);
    expect(await tenant().kubectl('logs job/first')).toMatch(/^[^\n]*\/tmp\/id: Operation not permitted\n$/);
    expect(await taints()).toBe('');
  });

  it('denies an exec on each node, and counts it once for that node', async () => {
    for (const node of NODES) expect(await runDropper(`on-${node}`, node)).toMatch(/not permitted/);
    const records = async () => {
      const fields = '{.podName},{.nodeName},{.action},{.occurrences},{.executablePath};';
      const text = await tenant().plugin(`violations -o jsonpath={range[*]}${fields}{end}`);
      return text.split(';').filter((line) => line.startsWith('on-'));
    };
    const expected = NODES.map((node) => `on-${node},${node},protect,1,/tmp/id`);
    await expect.poll(async () => (await records()).toSorted(), SEEN).toEqual(expected);
    // Both agents see every exec of the kernel. A later record of each shows that none of the other node is on its way.
    for (const node of NODES) await runDropper(`later-${node}`, node);
    for (const node of NODES)
      await expect.poll(() => tenant().plugin('violations'), SEEN).toContain(`later-${node}`);
    expect((await records()).toSorted()).toEqual(expected);
  });
});
