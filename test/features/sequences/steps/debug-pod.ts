import { createSiteStep } from '../site.ts';

/** A user adds a debug container to a pod of the site, and leaves it running. */
export const DEBUG_POD = createSiteStep(2, async (world, { workload }, random) => {
  const pod = random.pick(workload.pods);
  world.note(`kubectl debug ${pod.name}`);
  await pod.debug(`debugger-${world.history.length}`);
});
