import { runChecked } from '../checked-command.ts';
import type { StepKind } from '../world.ts';
import { sync } from './sync.ts';

const BEGINNINGS = [
  ['protect namespace shop --mode protect'],
  ['protect cluster --mode protect'],
  ['protect cluster --mode protect', 'protect cluster --restrict'],
  ['protect cluster --restrict', 'protect cluster --mode protect --ready-after 10s'],
  ['sync', 'protect cluster --restrict'],
  ['protect deploy/web -n shop', 'protect deploy/web -n shop --mode protect'],
];

/** The first step of every sequence. Most faults need a policy that denies, and many a trial. */
export const BEGINNING: StepKind = {
  weight: 0,
  async run(world, random) {
    for (const [index, line] of random.pick(BEGINNINGS).entries()) {
      if (index > 0) await world.pause();
      if (line === 'sync') await sync(world, 'protect');
      else await runChecked(world, line.split(' '));
    }
  },
};
