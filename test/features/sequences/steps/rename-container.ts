import { CONTAINER } from '../applications.ts';
import { createSiteStep, SITE_CONTAINER } from '../site.ts';

/** A new version renames the site's container, or restores the old name. Its rollout may stall beside the old pod. */
export const RENAME_CONTAINER = createSiteStep(2, async (world, site, random) => {
  const name = site.containers[0]?.name === CONTAINER ? 'storefront' : CONTAINER;
  const stalls = random.below(3) === 0;
  world.note(`the container of the site is renamed to ${name}${stalls ? ', and the rollout stalls' : ''}`);
  site.containers = site.containers.with(0, { ...SITE_CONTAINER, name });
  const readinessGates = stalls ? [{ conditionType: 'example.org/ready' }] : null;
  await site.workload.changeTemplate({ spec: { containers: site.containers, readinessGates } });
});
