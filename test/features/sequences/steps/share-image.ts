import { toPolicyFor } from '../../../harness/memory-cluster/container-policy.ts';
import type { MemoryWorkload } from '../../../harness/memory-cluster/memory-workload.ts';
import { CONTAINER, SITE_NAMESPACE } from '../applications.ts';
import { checkLostProtection } from '../checks/lost-protection.ts';
import type { RunningPod } from '../running-pods.ts';
import { createSiteStep, SITE_CONTAINER } from '../site.ts';
import type { World } from '../world.ts';

const POLICY = 'tasks';

function createCronJobs(): Map<string, MemoryWorkload> {
  return new Map();
}

/** Two CronJobs, Jobs and further Deployments run the site's image. Some of them name a policy in protect mode. */
export const SHARE_IMAGE = createSiteStep(3, async (world, _site, random) => {
  const policy = toPolicyFor(POLICY, [CONTAINER], { namespace: SITE_NAMESPACE });
  await world.write(() => world.cluster.apply(policy));
  await world.cluster.untilQuiet();
  const isProtectedFirst = random.pick([true, false]);
  await runWorkload(world, 'CronJob', isProtectedFirst);
  await runWorkload(world, 'Job', random.pick([true, false]));
  await runWorkload(world, 'CronJob', !isProtectedFirst);
  await runWorkload(world, random.pick(['Job', 'Deployment'] as const), random.pick([true, false]));
});

/** A Deployment keeps running. A Job, or the next run of a CronJob, finishes after the controller has been scraped. */
async function runWorkload(world: World, kind: RunningPod['kind'], hasLabel: boolean): Promise<void> {
  const { cluster } = world;
  const cronJobs = world.state(createCronJobs);
  const cronJobName = hasLabel ? 'hourly' : 'weekly';
  const name = kind === 'CronJob' ? cronJobName : `task-${world.history.length}`;
  world.note(`${kind} ${name} runs the site's image, ${hasLabel ? 'with' : 'without'} a policy label`);
  const label = hasLabel ? { policy: POLICY } : {};
  const options = { kind, namespace: SITE_NAMESPACE, containers: [SITE_CONTAINER], ...label };
  const workload = cronJobs.get(name) ?? (await cluster.deploy(name, options));
  if (kind === 'CronJob') cronJobs.set(name, workload);
  const pod = kind === 'CronJob' ? await workload.trigger() : workload.pod;
  await cluster.untilQuiet();
  await checkLostProtection(world);
  if (kind === 'Deployment') return;
  await pod.finish();
  await cluster.untilQuiet();
  await checkLostProtection(world);
}
