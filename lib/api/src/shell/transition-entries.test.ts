import fc from 'fast-check';
import { expect, it } from 'vitest';
import { policyWith } from '../testing/rules-example.ts';
import { compileShellCommands, fitsShellTable, START_STATE } from './shell-table.ts';
import { countTransitionEntries, parseTransition, toTransitionEntries } from './transition-entries.ts';

const ENTRIES = ['ping -c1 {}', 'ping -c1 {}.gz', `cat '/a/{}' "/b/{}"`, 'locale -a'];
const table = compileShellCommands(ENTRIES) ?? expect.fail('too large');
const transitions = toTransitionEntries(table).flatMap((entry) => parseTransition(entry) ?? []);

/** As `walk_text` in bpf/shell_command.h. */
function walk(text: string): boolean {
  let state = START_STATE;
  for (const byte of new TextEncoder().encode(`${text}\0`)) {
    const from = state;
    const found = transitions.find((each) => each.state === from && each.pair === byte >> 1);
    state = ((found?.nextStates ?? 0) >>> ((byte % 2) * 16)) & 0xffff;
  }
  return state === 0xffff;
}

it('accepts the same texts as its table, with one lookup for each byte', () => {
  const value = fc.string({ unit: fc.constantFrom(...'abgz../- \'"$;é\x01'.split('')), maxLength: 3 });
  const answers = new Set<boolean>();
  fc.assert(
    fc.property(fc.constantFrom(...ENTRIES), value, (entry, filled) => {
      const text = entry.replaceAll('{}', () => filled);
      answers.add(walk(text));
      expect(walk(text), text).toBe(fitsShellTable(table, text));
    }),
    { numRuns: 300, seed: 1 },
  );
  expect(answers.size).toBe(2);
  expect(transitions.length).toBeLessThanOrEqual(countTransitionEntries(table));
});

it('limits the entries of a container, and of a policy', () => {
  const listing = (length: number) => ({
    executables: { allowedShellCommands: Array.from({ length }, (_, at) => `cat '/${at}/{}'`) },
  });
  expect(() => policyWith(listing(20))).not.toThrow();
  expect(() => policyWith(listing(30))).toThrow('entries in the BPF maps');
  const rulesByContainer = Object.fromEntries('abcdefgh'.split('').map((name) => [name, listing(20)]));
  expect(() => policyWith({}, { rulesByContainer })).toThrow('entries in the BPF maps');
});
