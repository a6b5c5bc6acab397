import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ExecutablePath } from './executable-path.ts';
import { generatedPattern } from './generated-name.ts';

it('gives every directory of mktemp a pattern, also one that looks like a word', async () => {
  const file = { isCreated: false, hasSiblings: false, isOnWritableVolume: true };
  const patternOf = (suffix: string) =>
    generatedPattern(`/data/run.${suffix}/build.sh` as ExecutablePath, file);
  await fc.assert(
    fc.property(
      fc.stringMatching(/^[A-Za-z0-9]{6}$/),
      (suffix) => patternOf(suffix) === '/data/run.*/build.sh',
    ),
    { examples: [['zhara2'], ['abcDef'], ['QWERTY']] },
  );
  expect(patternOf('d')).toBeUndefined();
});

it('takes a long hash for generated, also in the name of a file on a volume', () => {
  const file = { isCreated: false, hasSiblings: true, isOnWritableVolume: true };
  const path = `/var/lib/varnish/vmod_cache/_vmod_std.${'3fa9c01b'.repeat(8)}` as ExecutablePath;
  expect(generatedPattern(path, file)).toBe('/var/lib/varnish/vmod_cache/_vmod_std.*');
});
