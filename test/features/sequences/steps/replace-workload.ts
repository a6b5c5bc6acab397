import { SITE_NAMESPACE } from '../applications.ts';
import { createSiteStep, SITE_POLICY } from '../site.ts';

/** The site is replaced by a Deployment with another name, whose template may lack the policy label. */
export const REPLACE_WORKLOAD = createSiteStep(1, async (world, site, random) => {
  const name = `site-${world.history.length}`;
  const label = random.pick([{}, { policy: SITE_POLICY }]);
  world.note(`the site is replaced by ${name}, ${'policy' in label ? 'with' : 'without'} the policy label`);
  const { workload: previous, containers } = site;
  site.workload = await world.cluster.deploy(name, { namespace: SITE_NAMESPACE, containers, ...label });
  await previous.delete();
});
