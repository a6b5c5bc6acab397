import type { ExecDecision } from '@runtime-enforcer/kubectl-plugin/explain/exec-decision';
import { APPLICATIONS, EXECS } from '../applications.ts';
import type { Check } from '../world.ts';

/** `explain` confirms nothing for a pod on a lost node, also if the pod is being deleted and its policies are ready. */
export const checkLostPods: Check = async (world, random) => {
  const { cluster } = world;
  const lost = new Set<unknown>(cluster.nodes.filter(({ isLost }) => isLost).map(({ name }) => name));
  const namespaces = new Set(APPLICATIONS.map(({ namespace }) => namespace));
  const pods = [...namespaces]
    .flatMap((each) => cluster.pods(each))
    .filter(({ object }) => lost.has(object.spec.nodeName));
  if (pods.length === 0) return;
  const { name, namespace = '' } = random.pick(pods).object.metadata;
  const { stdout } = await cluster.tryRun(`explain ${name} ${EXECS.miner.path} -n ${namespace} -o json`);
  if (stdout !== '' && (JSON.parse(stdout) as ExecDecision).answer !== 'notConfirmed')
    world.report('"explain" confirms a pod of a lost node', name, stdout);
};
