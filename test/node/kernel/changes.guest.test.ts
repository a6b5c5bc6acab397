import { deepStrictEqual, strictEqual } from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { enforce, createPlace, policyOf, type Place } from './bound-place.ts';
import { exactAttachments, inScope, openKernel, type Kernel } from './kernel.ts';
import { changeDuringStorms, STORM_MIN } from './storm.ts';

const ALLOWED = '/usr/bin/allowed';
const FORBIDDEN = '/usr/bin/forbidden';
const STORM_S = 4;
/** The storm leaves little time on two processors; each change waits until no program looks into the old list. */
const CHANGES_MIN = 6;

for (const kind of inScope(exactAttachments())) {
  describe(`changes under a storm of execs, by ${kind}`, () => {
    let kernel: Kernel;
    let place: Place;

    before(async () => {
      kernel = await openKernel(kind);
      place = await createPlace(kernel, `changes-${kind}`);
    });
    after(async () => {
      await place.close();
      await kernel.stop();
    });

    it('switch mode and allow-list atomically', async () => {
      // One list protects and lacks the one program, the other one monitors and lacks the other.
      const protecting = policyOf('changes', 'protect', [ALLOWED]);
      const monitoring = policyOf('changes', 'monitor', [FORBIDDEN]);
      const bound = await enforce(kernel, place, protecting);
      const counts = await changeDuringStorms(place, {
        seconds: STORM_S,
        loops: [`${ALLOWED},${FORBIDDEN}`, `${FORBIDDEN},${ALLOWED}`],
        async change(index) {
          const { state, message } = await kernel.table.apply(index % 2 === 0 ? monitoring : protecting);
          strictEqual(state, 'ready', message);
        },
        isEnough: ({ of }, changes) =>
          changes >= CHANGES_MIN &&
          of(ALLOWED).ran >= STORM_MIN &&
          of(FORBIDDEN).ran > 5 &&
          of(FORBIDDEN).denied > 5,
      });
      await bound.unbind();
      strictEqual(counts.of(ALLOWED).denied, 0);
      const mixtures = new Set(
        kernel.events.map(({ mode, path, reason }) => [mode, Buffer.from(path).toString(), reason].join(' ')),
      );
      deepStrictEqual([...mixtures].sort(), [`monitor ${ALLOWED} Unlisted`, `protect ${FORBIDDEN} Unlisted`]);
    });

    it('always allow what is in both allow-lists, and deny what is in neither', async () => {
      const lists = [[ALLOWED], [ALLOWED, '/nowhere/a'], [ALLOWED, '/nowhere/b', '/nowhere/c']];
      const bound = await enforce(kernel, place, policyOf('lists', 'protect', [ALLOWED]));
      const counts = await changeDuringStorms(place, {
        seconds: STORM_S,
        loops: [ALLOWED, FORBIDDEN, `${ALLOWED},${FORBIDDEN}`],
        change: (index) =>
          kernel.table.apply(policyOf('lists', 'protect', lists[index % lists.length] ?? [])),
        isEnough: ({ of }, changes) =>
          changes >= CHANGES_MIN && of(ALLOWED).ran >= STORM_MIN && of(FORBIDDEN).denied >= STORM_MIN,
      });
      await bound.unbind();
      deepStrictEqual([counts.of(ALLOWED).denied, counts.of(FORBIDDEN).ran], [0, 0]);
    });
  });
}
