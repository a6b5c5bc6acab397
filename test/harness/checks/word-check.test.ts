import { expect, it } from 'vitest';
import { avoidedWords } from './word-check.ts';

it('finds an avoided word in text and in names, and names what to write instead', () => {
  const text = 'the agent reports it\nthe agent tells it\nconst journalOf = 1;\nring_size';
  expect(avoidedWords(text)).toEqual([
    '2: "tells" (instead: report, return, send, log, print)',
    '3: "journal" (instead: violation log, log file)',
    '4: "ring" (instead: ring buffer (BPF), test suite)',
  ]);
});

it('accepts names that users rely on, and words that only contain one', () => {
  const text = '--journal-dir\nviolation_ring_full\nhttp: 410 Gone\na string\na ring buffer\ntroubleshooting';
  expect(avoidedWords(text)).toEqual([]);
});

it('accepts a phrase that continues on the next line', () => {
  expect(avoidedWords('a full ring\n  buffer')).toEqual([]);
  expect(avoidedWords('a full ring\n  of tests')).toHaveLength(1);
});
