import type { ListedWorkload } from '../../../../kubectl-plugin/src/forecast/listed-workload.ts';
import type { WorkloadState } from '../../../../kubectl-plugin/src/model/workload-row.ts';
import { APPLICATIONS, EXECS } from '../applications.ts';
import type { Check, Instance } from '../world.ts';

/** `workloads` calls a workload protected only if the maps deny in all of its pods. Undisturbed, it knows every state. */
export const checkWorkloads: Check = async (world) => {
  const { code, stdout, stderr } = await world.cluster.tryRun('workloads -A -o json', {
    skewMs: world.skewMs,
  });
  if (code !== 0) {
    if (!world.isDisturbed) world.report('"workloads" fails', stderr);
    return;
  }
  const rows = JSON.parse(stdout) as readonly ListedWorkload[];
  for (const application of APPLICATIONS) {
    const row = rows.find(
      ({ namespace, name }) => namespace === application.namespace && name === application.name,
    );
    const states = world.instances([application]).map(stateInMaps);
    const listed = row?.state === 'learning' ? 'withoutPolicy' : row?.state;
    const isWrong =
      (!world.isDisturbed || listed === 'protected') && states.some((state) => state !== listed);
    if (isWrong)
      world.report('"workloads" contradicts the maps', `maps: ${states.join(', ')}`, JSON.stringify(row));
  }
};

/** No sequence allows the miner, so its verdict shows the mode. A trial decides nothing. */
function stateInMaps({ pod }: Instance): WorkloadState {
  const { verdict, byRole } = pod.decide(EXECS.miner.path, EXECS.miner.facts);
  if (verdict === 'denied') return 'protected';
  return byRole.keys().some((role) => role !== 'trial') ? 'monitored' : 'withoutPolicy';
}
