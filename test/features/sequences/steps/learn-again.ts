import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { PROPOSALS } from '../../../../kubectl-plugin/src/cluster/objects.ts';
import { APPLICATIONS, CONTAINER } from '../applications.ts';
import { deletedPrograms, readProposal } from '../proposals.ts';
import type { StepKind } from '../world.ts';

/** An agent reports the repeats of a program up to 30 seconds later. */
const UNTIL_DELETED = ['1s', '4s', '40s'];

/** The pods of an application run a program of their own. Then a user deletes them and the proposal, to learn afresh. */
export const LEARN_AGAIN: StepKind = {
  weight: 2,
  async run(world, random) {
    const { cluster } = world;
    const application = random.pick(APPLICATIONS);
    const instances = world.instances([application]);
    if (instances.length === 0 || readProposal(cluster, application) === undefined) return;

    const path = `/usr/bin/earlier-${world.history.length}`;
    const duration = random.pick(UNTIL_DELETED);
    world.note(`deploy/${application.name} starts ${path} twice, and ${duration} pass`);
    for (const pause of ['4s', duration]) {
      for (const instance of instances) world.exec(instance, { path, facts: { fileState: 'Image' } });
      await cluster.advance(pause);
    }

    const proposal = readProposal(cluster, application);
    const listed: readonly string[] =
      proposal?.spec.rulesByContainer.get(CONTAINER)?.executables.allowed ?? [];
    // What an agent could not write yet is learned by the next proposal.
    if (proposal === undefined || !listed.includes(path)) return;
    world.note(`the proposal and the pods of deploy/${application.name} are deleted`);
    cluster.api.remove(objectPath({ resource: PROPOSALS, ...proposal.metadata }));
    for (const { pod } of world.instances([application])) pod.delete();
    // An agent repeats a write whose response is lost. Only its observation shows that it has got the response.
    const observed = proposal.status?.observations.find(({ executablePath }) => executablePath === path);
    const isConfirmed = instances.every(({ pod }) => observed?.nodes.includes(pod.node.name));
    if (isConfirmed || !world.isDisturbed) world.state(deletedPrograms).add(path);
  },
};
