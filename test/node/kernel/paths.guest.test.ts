import { deepStrictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { enforce, createPlace, policyOf, type Place } from './bound-place.ts';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { attachments, exactAttachments, openKernel, type Kernel } from './kernel.ts';

const run = promisify(execFile);
const LONGEST = 4_095;
const MAX_LIST_BYTES = 64 << 20;

/** From which number to which what became of each exec: of what is listed, and of what is one byte off. */
type Verdicts = Readonly<Record<string, readonly (readonly [number, number, string])[]>>;

for (const kind of exactAttachments()) {
  describe(`paths by ${kind}`, () => {
    let kernel: Kernel;
    let place: Place;

    before(async () => {
      kernel = await openKernel(kind);
      place = await createPlace(kernel, `paths-${kind}`);
    });
    after(async () => {
      await place.close();
      await kernel.stop();
    });

    /** Lists some paths, and tries what pathlengths makes of these arguments. */
    async function tried(listed: readonly string[], attempted: readonly string[]): Promise<Verdicts> {
      const options = { maxBuffer: MAX_LIST_BYTES };
      const { stdout: paths } = await run(`${PROGRAMS}/pathlengths`, ['print', ...listed], options);
      const bound = await enforce(kernel, place, policyOf('paths', 'protect', paths.trimEnd().split('\n')));
      try {
        const { stdout, stderr } = await place.enter(
          ...(['pathlengths', 'run', '/usr/bin/allowed', '-'] as const),
          ...attempted,
        );
        return JSON.parse(stdout || JSON.stringify(stderr)) as Verdicts;
      } finally {
        await bound.unbind();
      }
    }

    // One decision function serves both attachments; the thousands of paths are tried with the first.
    const first = kind === attachments()[0] ? it : (): void => undefined;
    void first('of every length are held to the list, and denied when one byte is off', async () => {
      const longest = kernel.enforcer.attachment.pathBytesMax;
      const denied = [[2, LONGEST, 'EPERM']];
      deepStrictEqual(await tried(['lengths', '2', `${longest}`], ['lengths', '2', `${LONGEST}`]), {
        listed: [[2, longest, 'ran'], ...(longest < LONGEST ? [[longest + 1, LONGEST, 'EPERM']] : [])],
        first: denied,
        last: denied,
      });
    });

    it('of up to 2,047 components are held to the list', async () => {
      const counts = ['1', '2', '31', '32', '33', '64', '200', '250'];
      if (kernel.enforcer.attachment.pathBytesMax === LONGEST)
        counts.push('511', '512', '513', '1024', '2047');
      const { listed, last } = await tried(['components', ...counts], ['components', ...counts]);
      deepStrictEqual(new Set(listed?.map(([, , verdict]) => verdict)), new Set(['ran']));
      deepStrictEqual(new Set(last?.map(([, , verdict]) => verdict)), new Set(['EPERM']));
    });
  });
}
