import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it } from 'vitest';
import { CHART } from '../../../tools/host/repository.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { helm, IMAGE_REPOSITORY, RELEASE } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { NODE_NAME } from '../../harness/whole-cluster/node-files.ts';

const IMAGE = `${IMAGE_REPOSITORY}/agent:${PRODUCT_VERSION}`;
const started = useCluster('shop');

async function checkNodes(options: string) {
  const command = `kubectl runtime-enforcer doctor --nodes ${options} 2>&1`;
  return await started().cluster.user.command(command, { limitMs: STARTS_MS });
}

async function expectNothingLeft(): Promise<void> {
  await eventually(
    'the pods and namespaces of the check are deleted',
    async () => {
      const names = await started().tenant.kubectl('get namespaces,pods -A -o name');
      return names.includes('runtime-enforcer-check') ? undefined : true;
    },
    STARTS_MS,
  );
}

it('passes a node before the installation', async () => {
  const { code, stdout } = await checkNodes(`--image ${IMAGE}`);
  expect(stdout).toContain('1 of 1 node can run the agent.\nNo problems found.');
  expect(code).toBe(0);
  await expectNothingLeft();
});

it('names an image that is not on the node', async () => {
  const { code, stdout } = await checkNodes('-n shop --image localhost/runtime-enforcer/agent:missing');
  expect(stdout).toContain(`node ${NODE_NAME}: The node could not be checked. The image`);
  expect(stdout).toContain('no registry serves that name');
  expect(code).toBe(3);
  await expectNothingLeft();
});

it('needs no securityfs, and names what a node lacks', async () => {
  await started().cluster.node.read('umount', '/sys/kernel/security', '/sys/fs/bpf');
  const { code, stdout } = await checkNodes(`--image ${IMAGE}`);
  expect(stdout).toMatch(/^error +node \S+: bpffs: No BPF file system is mounted/m);
  expect(stdout).toContain('securityfs is not mounted');
  expect(stdout).toContain('0 of 1 node can run the agent.\n1 problem found.');
  expect(code).toBe(3);
});

it('reports the error of a namespace that refuses its pods', async () => {
  await started().tenant.kubectl('label namespace shop pod-security.kubernetes.io/enforce=baseline');
  const { code, stdout } = await checkNodes(`-n shop --image ${IMAGE}`);
  expect(stdout).toContain('violates PodSecurity');
  expect(code).toBe(1);
});

it('doctor names the images of an installation that are not on the node', async () => {
  const { cluster } = started();
  const values = 'certificates.mode=generated,telemetry.collectorStrategy=none,controller.image.tag=missing';
  await helm(cluster, 'install', RELEASE, CHART, '--create-namespace', '--set', values);
  const { repair } = await createDoctorRunner(cluster.user).found(
    'The image localhost/runtime-enforcer/controller:missing is not on the node, and no registry serves',
  );
  expect(repair).toMatch(/^npm run images -- --push .* && helm upgrade /);
});
