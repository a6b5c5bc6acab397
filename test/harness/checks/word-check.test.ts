import { expect, it } from 'vitest';
import { findRetiredTerms } from './word-check.ts';

it('finds a retired term, also across a line break, and names what to write instead', () => {
  const page = 'Each round protects more.\n\nThe controller writes a managed\npolicy.';
  expect(findRetiredTerms(page)).toEqual([
    '1: "Each round" (instead: a run of protect --ready-after)',
    '3: "managed policy" (instead: the cluster policy\'s copy in a namespace)',
  ]);
});

it('accepts the ordinary meanings of the same words', () => {
  const page = 'It is gone after opening a file, tells you so, offers help, and takes a round trip.';
  expect(findRetiredTerms(page)).toEqual([]);
});

it('accepts released names in code and in the targets of links', () => {
  const page = '`possible intruder` [status](#verdict)\n```console\nintruder\n```\nA storm.';
  expect(findRetiredTerms(page)).toEqual(['5: "storm" (instead: a burst of violations)']);
});
