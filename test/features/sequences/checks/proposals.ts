import { APPLICATIONS } from '../applications.ts';
import { deletedPrograms, readProposal } from '../proposals.ts';
import type { Check } from '../world.ts';

/** A proposal that is learned again inherits nothing, however late the agents report the earlier pods. */
export const checkProposals: Check = (world) => {
  const deleted = world.state(deletedPrograms);
  for (const application of APPLICATIONS) {
    for (const observation of readProposal(world.cluster, application)?.status?.observations ?? []) {
      if (deleted.has(observation.executablePath))
        world.report('a proposal counts an earlier pod', JSON.stringify(observation));
    }
  }
};
