import { APPLICATIONS } from '../applications.ts';
import { reportCommand, runChecked } from '../checked-command.ts';
import type { StepKind } from '../world.ts';

const MINUTE_MS = 60_000;
const OPEN_MS = 10 * MINUTE_MS;
/** The `Date` header and the end both have whole seconds. */
const TOLERANCE_MS = 3_000;
const PRINTED_END = /^Switched .* to monitor mode until (\d\S+Z) /gm;
const NOTHING_CHANGED = 'Nothing was changed';

/** The user's clock is wrong from now on, for every command and check. An opening still ends when it should. */
export const SKEW_CLOCK: StepKind = {
  weight: 2,
  async run(world, random) {
    const minutes = random.pick([-1_440, -120, -7, 7, 480]);
    world.note(`the user's clock is off by ${minutes} minutes`);
    world.skewMs = minutes * MINUTE_MS;
    const { namespace, name } = random.pick(APPLICATIONS);
    const startMs = Date.now();
    const run = await runChecked(
      world,
      `unprotect deploy/${name} -n ${namespace} --for 10m --reason test`.split(' '),
    );
    const ends = Array.from(run.output.matchAll(PRINTED_END), ([, end = '']) => end);
    if (run.code === 0 && !world.isDisturbed && ends.length === 0 && !run.output.includes(NOTHING_CHANGED))
      reportCommand(world, run, 'does not say when monitor mode ends');
    for (const end of ends) {
      const grantedAtMs = Date.parse(end) - OPEN_MS;
      if (grantedAtMs < startMs - TOLERANCE_MS || grantedAtMs > Date.now() + TOLERANCE_MS)
        reportCommand(world, run, "computes its end by the user's clock");
    }
    if (run.code !== 0 && !world.isDisturbed) reportCommand(world, run, 'fails with a wrong clock');
  },
};
