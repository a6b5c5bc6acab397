import { beforeAll, expect, it } from 'vitest';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import {
  FORBIDDEN_LOOP_PATHS,
  createForbiddenLoopPod,
  expectEnforcedFromNow,
  startForbiddenLoop,
} from '../../harness/whole-cluster/forbidden-loop.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { NODE_FAULTS } from '../../harness/whole-cluster/node-faults.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { type KubectlUser, STARTS } from '../../harness/whole-cluster/kubectl-user.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { boundLateCount, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';

const TENANTS = 'shop';
const LOOP = 'loop';
const POLICY = 'loop';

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

it.each(NODE_FAULTS)(
  'enforces every pod after recovery and reports those that ran unchecked: $fault',
  async ({ fault, newPod, endsPods, keepsAgent, happen }) => {
    await happen({ cluster, operator, tenant, pod: LOOP }, async () => {
      await tenant.kubectl('apply -f -', createForbiddenLoopPod(newPod, POLICY));
    });
    await tenant.kubectl(`wait --for=condition=Ready pod/${newPod} ${STARTS}`);
    await waitForAgent(operator);
    const [old, other] = await Promise.all([
      expectEnforcedFromNow(tenant, LOOP),
      expectEnforcedFromNow(tenant, newPod),
    ]);
    await note(`| ${[fault, old.attempts, old.passed, other.attempts, other.passed].join(' | ')} |`);
    if (endsPods !== true) expect(old.passed, 'forbidden execs that ran in an already bound pod').toBe(0);
    if (keepsAgent === true) expect(other.passed, 'forbidden execs that ran in a new pod').toBe(0);
    if (other.passed > 0) {
      expect(await boundLateCount(operator)).toBeGreaterThan(0);
      expect(await tenant.kubectl(`get events --field-selector involvedObject.name=${newPod}`)).toContain(
        'ContainerBoundLate',
      );
    }
    await tenant.kubectl(`delete pod ${newPod} --wait=false`);
  },
);
