import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { mergeCallers, mergeProcesses, toObservedCaller, type ReportedCall } from './callers.ts';

const CALL = { path: '/bin/dash', caller: '/app', origin: 'entrypoint' } as const;
const withText = (text: string, caller = '/app') => ({ caller, commands: [['sh', '-c', text]] });

describe('toObservedCaller', () => {
  it.each<[string, Partial<ReportedCall>, object]>([
    ['keeps the text of the application', {}, withText('id')],
    ['drops the text of the runtime', { caller: 'Runtime' }, { caller: 'Runtime', outside: true }],
    ['drops a text below the runtime', { origin: 'exec' }, { caller: '/app', outside: true }],
    ['drops a text of unknown origin', { origin: 'unknown' }, { caller: '/app' }],
    ['drops the text of a shell, as under kubectl attach', { caller: '/bin/bash' }, { caller: '/bin/bash' }],
    ['drops a setting', { path: '/bin/postgres' }, { caller: '/app' }],
    [
      'drops the script of an interpreter',
      { path: '/bin/python3', command: ['python', '-s', 'a'] },
      { caller: '/app' },
    ],
    ['drops a truncated text', { command: 'unreadable' }, { caller: '/app', textVaries: true }],
    ['drops a long text', { command: ['sh', '-c', 'é'.repeat(260)] }, { caller: '/app', textVaries: true }],
    ['marks a missing caller', { caller: undefined }, { caller: 'Unknown' }],
    ['marks a caller that would be a pattern', { caller: '/bin/*' }, { caller: 'Unknown' }],
  ])('%s', (_, call, expected) => {
    expect(toObservedCaller({ ...CALL, command: ['sh', '-c', 'id'], ...call })).toEqual(expected);
  });
});

describe('merging', () => {
  it('drops texts that differ in their arguments, or are too many', () => {
    const varying = [{ caller: '/app', textVaries: true }];
    expect(mergeCallers([withText('ping a'), withText('ping b')])).toEqual(varying);
    expect(mergeCallers(Array.from({ length: 9 }, (_, index) => withText(`job${index}`)))).toEqual(varying);
    expect(mergeCallers([withText('uname'), withText('df -k')])[0]?.commands).toHaveLength(2);
  });

  it('replaces callers over a limit by Unknown', () => {
    const many = (count: number, text: string) =>
      mergeCallers(Array.from({ length: count }, (_, index) => withText(text, `/${index}`)));
    expect(many(16, 'id')).toHaveLength(16);
    expect(many(17, 'id')).toEqual([{ caller: 'Unknown' }]);
    expect(many(8, 'x'.repeat(450))).toEqual([{ caller: 'Unknown' }]);
  });

  /** Nodes merge their own reports first, and the controller receives them in any order, some twice. */
  async function expectAnyOrder<T>(
    item: fc.Arbitrary<T>,
    merge: (items: readonly T[]) => readonly T[],
  ): Promise<void> {
    await fc.assert(
      fc.property(fc.array(fc.array(item, { maxLength: 12 }), { maxLength: 5 }), (nodes) => {
        const merged = [...nodes.toReversed(), ...nodes.slice(0, 1)]
          .map(merge)
          .reduce((known, node) => merge([...known, ...node]), []);
        expect(merged).toEqual(merge(nodes.flat()));
      }),
    );
  }

  it('of callers does not depend on the order', async () => {
    const call = fc.record({
      path: fc.constant('/bin/dash'),
      caller: fc.constantFrom('/a', '/b', '/c', 'Runtime'),
      origin: fc.constantFrom('entrypoint', 'entrypoint', 'exec'),
      command: fc.option(
        fc.constantFrom('id', 'id -u', 'df', 'ps', 'sh -s a', 'sh -s b').map((text) => ['sh', '-c', text]),
        { nil: undefined },
      ),
    });
    await expectAnyOrder(call.map(toObservedCaller), mergeCallers);
  });

  it('of processes does not depend on the order', async () => {
    const process = fc.record({
      executablePath: fc.nat(24).map((number) => `/${number}`),
      time: fc.nat(9).map((second) => `2026-01-31T12:00:0${second}Z`),
      exited: fc.boolean(),
    });
    await expectAnyOrder(process, mergeProcesses);
  });
});
