import { expect, it } from 'vitest';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { helm, install, RELEASE } from '../../harness/whole-cluster/installation.ts';
import { STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { collectorCount, podsOf, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import { CAT, createBoundPod, LOOP_PATHS, SLEEP } from '../../harness/whole-cluster/workload.ts';

const POLICY = 'storefront';

const started = useCluster('shop');

function countOf(metric: string, labels: Readonly<Record<string, string>> = {}): Promise<number> {
  return collectorCount(started().operator, metric, { policy_name: POLICY, ...labels });
}

it('is installed by helm, beside the controller and the agent', async () => {
  const { cluster, operator } = started();
  await install(cluster);
  await waitForAgent(operator);
  expect((await operator.kubectl('get pods -o name')).trim().split('\n')).toHaveLength(3);
});

it('counts a violation that the agent sends, and logs it once', async () => {
  const { operator, tenant } = started();
  const policy = createPolicyObject(POLICY, { main: LOOP_PATHS }, { mode: 'monitor' });
  await tenant.kubectl('apply -f -', JSON.stringify(policy));
  await tenant.kubectl('apply -f -', createBoundPod('web', POLICY, `exec ${SLEEP} 3600`));
  await tenant.kubectl(`wait --for=condition=Ready pod/web ${STARTS}`);
  expect((await tenant.exec('pod/web', CAT, '/etc/passwd')).code).toBe(0);
  await tenant.kubectl(`wait --for=jsonpath={.status.violationCount}=1 workloadpolicy/${POLICY} ${STARTS}`);

  await expect.poll(() => countOf('runtime_enforcer_violations_total', { action: 'monitor' })).toBe(1);
  const log = await operator.kubectl('logs -l app.kubernetes.io/component=otel-collector --tail=-1');
  expect(log.split('\n').filter((line) => line.includes(POLICY) && line.includes(CAT))).toHaveLength(1);
});

it('counts an acknowledgement that the controller sends', async () => {
  await started().tenant.plugin(`policy ack ${POLICY} 0 --reason looked-at`);
  await expect.poll(() => countOf('runtime_enforcer_acknowledge_total')).toBe(1);
});

it('is removed with the release', async () => {
  const { cluster, operator } = started();
  await helm(cluster, 'uninstall', RELEASE, '--wait', '--timeout', '5m');
  await expect.poll(() => podsOf(operator, 'otel-collector'), { timeout: STARTS_MS }).toEqual([]);
});
