import { toPolicyFor } from '../../../harness/memory-cluster/container-policy.ts';
import { MESH_LABEL, MESH_SIDECAR } from '../../../harness/memory-cluster/workload-objects.ts';
import { CONTAINER, SITE_NAMESPACE } from '../applications.ts';
import { createSiteStep, SITE_CONTAINER, SITE_POLICY } from '../site.ts';

const LOGGER = { name: 'logger', image: 'fluent/fluent-bit:1' };

/** The site gets a sidecar, from its template or from a mesh. The user may first add rules for sidecars to the policy. */
export const ADD_SIDECAR = createSiteStep(1, async (world, site, random) => {
  if (random.pick([true, false])) {
    world.note('the policy of the site gets rules for sidecars');
    const names = [CONTAINER, LOGGER.name, MESH_SIDECAR.name];
    await world.write(() =>
      world.cluster.apply(toPolicyFor(SITE_POLICY, names, { namespace: SITE_NAMESPACE })),
    );
  }
  if (random.pick([true, false])) {
    world.note('a mesh injects its proxy into the site');
    await site.workload.changeTemplate({ metadata: { labels: { [MESH_LABEL]: 'true' } } });
  } else {
    world.note('the template of the site gets a sidecar');
    site.containers = [site.containers[0] ?? SITE_CONTAINER, LOGGER];
    await site.workload.changeTemplate({ spec: { containers: site.containers } });
  }
});
