// The site is a Deployment whose containers and whose name change during a sequence, as with new versions of a chart.
// It has a namespace of its own, because the checks of the applications expect one container with a fixed name. The
// cluster policy applies to the site too.

import type { MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import { toPolicyFor } from '../../harness/memory-cluster/container-policy.ts';
import type { ContainerSpec } from '../../harness/memory-cluster/workload-objects.ts';
import { CONTAINER, SITE_NAMESPACE } from './applications.ts';
import { checkLostProtection } from './checks/lost-protection.ts';
import type { StepKind, World } from './world.ts';
import type { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';

export const SITE_POLICY = 'site';
export const SITE_CONTAINER: ContainerSpec = { name: CONTAINER, image: `${SITE_NAMESPACE}/site:1` };
/** The controller counts a lost protection after five minutes. */
const UNTIL_COUNTED = '6m';

export interface Site {
  workload: MemoryWorkload;
  /** The containers of the pod template. The first is the application. */
  containers: readonly ContainerSpec[];
}

function createSlot(): { site?: Site } {
  return {};
}

/** Creates a step that changes the site. The site is deployed under a policy in protect mode when it first changes. */
export function createSiteStep(
  weight: number,
  change: (world: World, site: Site, random: SeededRandom) => Promise<void>,
): StepKind {
  return {
    weight,
    async run(world, random) {
      if (world.isDisturbed) return;
      const slot = world.state(createSlot);
      slot.site ??= await deploySite(world);
      await change(world, slot.site, random);
      await world.cluster.untilQuiet();
      await checkLostProtection(world);
      world.note(`${UNTIL_COUNTED} pass`);
      await world.cluster.skip(UNTIL_COUNTED);
    },
  };
}

async function deploySite(world: World): Promise<Site> {
  const { cluster } = world;
  const namespace = SITE_NAMESPACE;
  const containers = [SITE_CONTAINER];
  world.note(`${namespace}/site is deployed under a policy in protect mode`);
  cluster.createNamespace(namespace);
  await world.write(() => cluster.apply(toPolicyFor(SITE_POLICY, [CONTAINER], { namespace })));
  const workload = await cluster.deploy('site', { namespace, containers, policy: SITE_POLICY });
  await cluster.untilQuiet();
  // The controller must be scraped before the change, or it would not know that the site was protected.
  await checkLostProtection(world);
  return { workload, containers };
}
