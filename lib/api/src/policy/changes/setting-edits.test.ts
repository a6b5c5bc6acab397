import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import { addException, settingsIn, withdrawSettings } from '../exceptions/exception-edits.ts';
import { allowEntries, denyEntries } from './rule-changes.ts';
import { withExecutables } from '../../resources/container-rules.ts';
import {
  ALL_LIST_NAMES,
  type AnyListName,
  findMissing,
  formatEntries,
  hasNoSettings,
  hasSettings,
  joinSettings,
  type Settings,
  splitSettings,
} from '../../resources/rule-settings.ts';

const PLAIN = '/health/ping.sh' as ExecutablePath;
const DATED = '/health/..2026_03_01_08_00_00.1/ping.sh' as ExecutablePath;
const LATER = '/health/..2026_03_02_08_00_00.2/ping.sh' as ExecutablePath;

/** Few entries, so that two random lists overlap. */
function candidatesFor(name: AnyListName): readonly unknown[] {
  if (name === 'allowedCommands')
    return [
      { command: ['id'] },
      { command: ['id'], startedBy: 'Runtime' },
      { command: ['id'], startedBy: 'Anyone' },
    ];
  if (name === 'allowedShellCommands') return ['date', 'ping -c1 {}'];
  return name === 'allowedPatterns' ? ['/a/*', '/b/**'] : [PLAIN, DATED, LATER, '/bin/id'];
}

const anySettings = fc.record(
  {
    ...Object.fromEntries(ALL_LIST_NAMES.map((name) => [name, fc.subarray([...candidatesFor(name)])])),
    drift: fc.constantFrom('Allow', 'Deny'),
  },
  { requiredKeys: [], noNullPrototype: true },
) as fc.Arbitrary<Settings>;

const toRules = (settings: Settings) => new Map([['app', withExecutables(undefined, settings)]]);

it('has both operands after a join, each entry once', async () => {
  await fc.assert(
    fc.property(anySettings, anySettings, (one, other) => {
      const joined = joinSettings({}, one, other);
      expect(hasSettings(joined, other)).toBe(true);
      for (const name of ALL_LIST_NAMES) {
        const entries = new Set([...formatEntries(one, name), ...formatEntries(other, name)]);
        expect(formatEntries(joined, name)).toEqual([...entries]);
      }
    }),
  );
});

it('puts each entry into one part of a split, and leaves no empty list', async () => {
  await fc.assert(
    fc.property(anySettings, anySettings, (one, other) => {
      const { common, rest } = splitSettings(one, other);
      expect(splitSettings(rest, other).common).toEqual({});
      expect(splitSettings(common, other).rest).toEqual({});
      expect(Object.values({ ...common, ...rest })).not.toContainEqual([]);
      for (const name of ALL_LIST_NAMES) {
        const entries = [...formatEntries(common, name), ...formatEntries(rest, name)];
        expect(entries.toSorted()).toEqual(formatEntries(one, name).toSorted());
      }
    }),
  );
});

it('finds the same entries present in a rule and in an exception', async () => {
  await fc.assert(
    fc.property(anySettings, anySettings, (present, wanted) => {
      const exception = { container: 'app', executables: present };
      const allowed = allowEntries(toRules(present), 'app', { settings: wanted });
      const [granted = exception] = addException([exception], { ...exception, executables: wanted }, 0);
      expect(allowed.ok && allowed.changed.length === 0).toBe(granted === exception);

      const denied = denyEntries(toRules(present), 'app', { settings: wanted });
      const [withdrawn = {}] = withdrawSettings([exception], wanted, () => true);
      const rule = denied.ok ? denied.rules.get('app') : undefined;
      expect(rule && settingsIn(rule)).toEqual(settingsIn(withdrawn));
    }),
  );
});

it.each([
  { listed: DATED, wanted: LATER, isMissing: false },
  { listed: PLAIN, wanted: LATER, isMissing: false },
  { listed: DATED, wanted: PLAIN, isMissing: true },
])('with $listed, $wanted is missing: $isMissing', ({ listed, wanted, isMissing }) => {
  expect(!hasNoSettings(findMissing({ allowed: [listed] }, { allowed: [wanted] }))).toBe(isMissing);
  expect(splitSettings({ allowed: [listed] }, { allowed: [wanted] }).rest).toEqual({});
});
