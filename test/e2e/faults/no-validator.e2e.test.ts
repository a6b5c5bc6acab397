import { setTimeout as delay } from 'node:timers/promises';
import { beforeAll, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import {
  FORBIDDEN_LOOP_PATHS,
  createForbiddenLoopPod,
  type LoopCounts,
  loopCounts,
  startForbiddenLoop,
} from '../../harness/whole-cluster/forbidden-loop.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { NODE_FAULTS } from '../../harness/whole-cluster/node-faults.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { type KubectlUser, STARTS } from '../../harness/whole-cluster/kubectl-user.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { agentMetrics, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';

const TENANTS = 'shop';
const LOOP = 'loop';
const POLICY = 'loop';
/** Time for execs that were in flight during binding to be counted. */
const IN_FLIGHT_MS = 8_000;
const LOOKED_AT_MS = 8_000;

const started = useCluster(TENANTS);
let cluster: WholeCluster;
let tenant: KubectlUser;
let operator: KubectlUser;

/** Debian's containerd has no NRI validator, so it starts containers while no agent is connected. */
beforeAll(async () => {
  ({ cluster, operator, tenant } = started());
  await install(cluster);
  await tenant.kubectl(
    'apply -f -',
    JSON.stringify(createPolicyObject(POLICY, { main: FORBIDDEN_LOOP_PATHS })),
  );
  await startForbiddenLoop(tenant, LOOP, POLICY);
  await note('| fault, without the validator | attempts | ran | of a pod started meanwhile | ran |');
});

/** Returns a pod's counts, and asserts that its further attempts are denied. */
async function isChecked(pod: string): Promise<LoopCounts> {
  const { attempts, passed } = await loopCounts(tenant, pod);
  await delay(LOOKED_AT_MS);
  const later = await eventually(`pod ${pod} tries on`, async () => {
    const counts = await loopCounts(tenant, pod);
    return counts.attempts > attempts ? counts : undefined;
  });
  expect(later.passed, `forbidden execs that ran in pod ${pod}`).toBe(passed);
  return later;
}

async function boundLate(): Promise<number> {
  const metrics = await agentMetrics(operator);
  return Number(/^runtime_enforcer_containers_bound_late_total (\d+)$/m.exec(metrics)?.[1]);
}

it.each(NODE_FAULTS)(
  'enforces every pod after recovery and reports those that ran unchecked: $fault',
  async ({ fault, newPod, endsPods, happen }) => {
    await happen({ cluster, operator, tenant, pod: LOOP }, async () => {
      await tenant.kubectl('apply -f -', createForbiddenLoopPod(newPod, POLICY));
    });
    await tenant.kubectl(`wait --for=condition=Ready pod/${newPod} ${STARTS}`);
    await waitForAgent(operator);
    await delay(IN_FLIGHT_MS);
    const old = await isChecked(LOOP);
    const other = await isChecked(newPod);
    await note(`| ${[fault, old.attempts, old.passed, other.attempts, other.passed].join(' | ')} |`);
    if (endsPods !== true) expect(old.passed, 'forbidden execs that ran in an already bound pod').toBe(0);
    if (other.passed > 0) {
      expect(await boundLate()).toBeGreaterThan(0);
      expect(await tenant.kubectl(`get events --field-selector involvedObject.name=${newPod}`)).toContain(
        'ContainerBoundLate',
      );
    }
    await tenant.kubectl(`delete pod ${newPod} --wait=false`);
  },
);
