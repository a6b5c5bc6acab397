import { PATTERN_LIMITS, type PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { expect, it } from 'vitest';
import * as abi from '../kernel/gen/abi.ts';
import { SEVERAL_SHAPES, toHints } from './pattern-entries.ts';
import { createPatternHints } from './pattern-hints.ts';

const PATTERNS = ['/scripts/*.sh' as PathPattern];
const hintOf = (list: number) => toHints(list, PATTERNS)[0] ?? expect.fail();

it('has the limits of the BPF program', () => {
  expect(PATTERN_LIMITS).toMatchObject({
    directoryBytes: abi.PATTERN_DIRECTORY_BYTES_MAX,
    affixBytes: 2 ** abi.SHAPE_AFFIX_BITS - 1,
    distance: abi.SHAPE_DISTANCE_MAX,
    shapesPerDirectory: abi.SHAPES_PER_DIRECTORY,
  });
});

it('takes over a hint that two allow-lists share, and counts it down', () => {
  const { index } = hintOf(1);
  let other = 2;
  while (hintOf(other).index !== index) other++;
  const memory = new BigUint64Array(2 ** abi.PATTERN_HINT_BITS).fill(SEVERAL_SHAPES);
  const used = () => [...memory].filter((hint) => hint !== 0n);
  const hints = createPatternHints({ mmap: () => memory.buffer });
  hints.add(1, PATTERNS);
  expect(memory[index]).toBe(SEVERAL_SHAPES);
  hints.add(other, PATTERNS);
  hints.takeOver();
  expect(used()).toEqual([SEVERAL_SHAPES]);
  hints.remove(1, PATTERNS);
  expect(used()).toEqual([hintOf(other).value]);
  hints.remove(other, PATTERNS);
  expect(used()).toEqual([]);
});
