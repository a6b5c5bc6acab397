// What people do to a cluster while its administrator tries to protect it.
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import type { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import { shell } from '../rounds/scene.ts';
import type { Application } from './application.ts';
import { commitWithoutGrants } from './git.ts';
import type { Story } from './story.ts';
import { PREVIEW_NAMESPACE } from './profiles.ts';
import { drawInjection, DROPPED_PROGRAM, WEEK_DAYS } from './tasks.ts';

export interface World {
  readonly cluster: MemoryCluster;
  readonly story: Story;
  readonly random: SeededRandom;
  /** Those that exist now. */
  readonly applications: Set<Application>;
  /** The pods of `kubectl debug --copy-to`, which are deleted in the next night. */
  readonly debugCopies: MemoryWorkload[];
}

/** It does nothing if it does not fit the application. */
export type Disturbance = (world: World, application: Application) => Promise<void> | void;

export const DISTURBANCES: readonly Disturbance[] = [
  release,
  releaseNamespace,
  releaseNamespace,
  debugInSession,
  debugInCopy,
  runJobOnce,
  takeGrantsBack,
  takeGrantsBack,
  deletePreview,
  restartController,
];
export const ATTACKS: readonly Disturbance[] = [inject, inject, dropProgram];

async function release({ story }: World, application: Application): Promise<void> {
  if (application.profile.life !== 'service') return;
  story.note(`${application.title} is released`);
  await application.release();
}

async function releaseNamespace(world: World, { profile: { namespace } }: Application): Promise<void> {
  const neighbours = [...world.applications].filter(({ profile }) => profile.namespace === namespace);
  await Promise.all(neighbours.map((each) => release(world, each)));
}

function debugInSession({ story }: World, { title, runningPods: [pod] }: Application): void {
  if (pod === undefined) return;
  story.note(`somebody runs a copied tool in ${title} by kubectl exec`);
  pod.exec(...shell('ls /tmp | head', { descendsFromRuntime: true }));
  pod.exec('/tmp/strace', { fileState: 'Created', descendsFromRuntime: true });
}

async function debugInCopy({ story, debugCopies }: World, application: Application): Promise<void> {
  if (application.profile.life !== 'service') return;
  story.note(`somebody debugs a copy of ${application.title}`);
  debugCopies.push(await application.startCopy('Pod', `debug-${story.lines.length}`));
}

/** The finished Job stays for ever. */
export async function runJobOnce({ story }: World, application: Application): Promise<void> {
  if (application.profile.life !== 'service') return;
  story.note(`a Job runs once with the image of ${application.title}`);
  const job = await application.startCopy('Job', `migrate-${story.lines.length}`);
  await job.pod.finish();
}

/** To take them from a protected application would be the user's own decision. */
export async function takeGrantsBack({ cluster, story }: World, application: Application): Promise<void> {
  if (!application.isProtected && (await commitWithoutGrants(cluster, application)))
    story.note(`a commit takes back the grants of ${application.title}`);
}

export function inject({ random }: World, { account, runningPods: [pod] }: Application): void {
  // A full status drops the oldest command first.
  const commands = account.reportedCommands.slice(0, random.pick([1, Infinity]));
  if (pod !== undefined && commands.length > 0)
    account.attack(pod, drawInjection(random, random.pick(commands)));
}

export function dropProgram(_world: World, { account, runningPods: [pod] }: Application): void {
  if (pod !== undefined) account.attack(pod, DROPPED_PROGRAM);
}

async function deletePreview({ cluster, story, applications, debugCopies }: World): Promise<void> {
  const deleted = [...applications].filter(({ profile }) => profile.namespace === PREVIEW_NAMESPACE);
  if (story.day <= WEEK_DAYS || deleted.length === 0 || debugCopies.length > 0) return;
  story.note(`the namespace ${PREVIEW_NAMESPACE} is deleted`);
  for (const application of deleted) applications.delete(application);
  await cluster.deleteNamespace(PREVIEW_NAMESPACE);
}

async function restartController({ cluster, story }: World): Promise<void> {
  story.note('the controller restarts');
  await cluster.controller.restart();
  await cluster.advance('2s');
}
