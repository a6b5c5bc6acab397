import type { ListedWorkload } from '../../../../kubectl-plugin/src/forecast/listed-workload.ts';
import { APPLICATIONS, CLUSTER_POLICY } from '../applications.ts';
import { reportCommand, runChecked } from '../checked-command.ts';
import { listPolicies } from '../intent.ts';
import type { StepKind } from '../world.ts';

/** For the plugin, a policy has a field of a later release. Its workloads are not confirmed, and break glass works. */
export const UNREADABLE_POLICY: StepKind = {
  weight: 3,
  async run(world, random) {
    const { cluster } = world;
    const names = listPolicies(cluster).map(({ metadata }) => metadata.name);
    const unreadable = random.pick([CLUSTER_POLICY, ...names]);
    const laterField = { policies: [unreadable], within: random.pick([[], [], ['binding']]) };
    world.note(
      `the plugin cannot read ${['spec', ...laterField.within].join('.')} of the policies named ${unreadable}`,
    );

    if (!world.isDisturbed) {
      const list = async (options: object) =>
        JSON.parse(
          (await cluster.tryRun('workloads -A -o json', options)).stdout,
        ) as readonly ListedWorkload[];
      const rows = await list({ laterField });
      for (const { namespace, name, policies } of await list({})) {
        // A trial decides nothing.
        const isCovered = policies.some((each) => each.name === unreadable && each.role !== 'trial');
        const row = rows.find((each) => each.namespace === namespace && each.name === name);
        if (isCovered && row?.state !== 'unknown')
          world.report('"workloads" judges a workload whose policy it cannot read', JSON.stringify(row));
      }
    }

    const { namespace, name } = random.pick(APPLICATIONS);
    const scope = random.pick([`deploy/${name} -n ${namespace}`, `namespace ${namespace}`]);
    for (const end of random.pick([['1h --reason test'], ['1h --reason test', '0'], ['0']])) {
      const run = await runChecked(world, `unprotect ${scope} --for ${end}`.split(' '), 'y', laterField);
      if (run.code !== 0 && !world.isDisturbed) reportCommand(world, run, 'fails for an unreadable policy');
    }
  },
};
