import { recordOf } from '../../../../kubectl-plugin/src/base/kube-types.ts';
import { listPolicies } from '../intent.ts';
import { listRunningPods } from '../running-pods.ts';
import type { StepKind } from '../world.ts';

/** Longer than the controller needs to notice that an agent is silent. */
const UNTIL_NOTICED = '90s';

/** A node is unreachable until the next repair. Kubernetes may delete its pods, and then every policy is ready without it. */
export const LOSE_NODE: StepKind = {
  weight: 1,
  async run(world, random) {
    const { cluster, isDisturbed: wasDisturbed } = world;
    const node = random.pick(cluster.nodes);
    if (node.isLost) return;
    world.note(`${node.name} is lost`);
    node.lose();
    world.disturb(() => node.reconnect());
    if (wasDisturbed || random.pick([true, false])) return;

    world.note(`the pods of ${node.name} are deleted`);
    for (const { pod } of listRunningPods(world)) if (pod.node === node) pod.delete();
    await cluster.advance(UNTIL_NOTICED);
    for (const { metadata, status } of listPolicies(cluster)) {
      if (recordOf(status)['phase'] !== 'Ready')
        world.report('a lost node holds back a policy', metadata.name, JSON.stringify(status));
    }
  },
};
