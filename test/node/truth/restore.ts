import { pick } from '../kernel/draw.ts';
import { drawRules, writePolicy } from './changes.ts';
import { awaitChanges, checkStep, noteStep } from './round.ts';
import type { Scene } from './scene.ts';

/**
 * Restores etcd from a snapshot while the agent runs. The node then has a higher generation of a policy than the API
 * server, even after the next edit. No attempt lies between snapshot and restore, because its record would be lost.
 */
export async function restoreEtcd(scene: Scene): Promise<void> {
  const { cluster, draw } = scene;
  const scope = pick(draw, ['workload', 'namespace'] as const);
  const write = async (mode: string) => await writePolicy(scene, scope, mode, drawRules(draw));
  noteStep(scene, await write('monitor'));
  await awaitChanges(scene);
  const restore = await cluster.snapshot();
  noteStep(scene, 'take a snapshot of etcd');
  for (const mode of ['protect', 'monitor', 'protect']) noteStep(scene, await write(mode));
  await awaitChanges(scene);
  await cluster.stopController();
  await restore();
  await cluster.startController();
  noteStep(scene, 'restore the snapshot');
  await checkStep(scene, await write(pick(draw, ['monitor', 'protect'])));
}
