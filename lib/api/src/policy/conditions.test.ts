import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { escapeArgument, unescapeArgument, type ExecutablePath } from '../paths/executable-path.ts';
import { API_VERSION } from '../resources/api-names.ts';
import { executables } from '../resources/container-rules.ts';
import { workloadPolicyObject } from '../resources/plain-object.ts';
import { toListEntries } from '../resources/rule-settings.ts';
import { formatFieldError } from '../schema/field-error.ts';
import { parseWith } from '../schema/validators.ts';
import { policyWith, rulesIn } from '../testing/rules-example.ts';
import { readClusterPolicy, toPolicyCopy } from './cluster-policy.ts';
import { describePolicyLosses } from './changes/losses.ts';
import { decide, decidePath, toAttempt, type AttemptFacts } from './matcher.ts';
import { pathWarnings } from './changes/path-warnings.ts';
import { policyDigest } from './policy-digest.ts';
import { asViolation, decideRecorded, type RecordedExec } from './recorded-exec.ts';
import { describeRemedy, findRemedy } from '../advice/remedy.ts';
import { allowEntries, allRules, compareRules, writtenRules } from './changes/rule-changes.ts';
import { describeEventCause } from '../advice/event-cause.ts';

const [SERVER, SHELL] = ['/usr/bin/postgres', '/usr/bin/dash'];
const PROBE = ['sh', '-c', 'pg_isready -q'];
const LOCALE = ['sh', '-c', 'locale -a'];
const RULES = {
  allowed: [SERVER],
  allowedInScripts: [SHELL, '/opt/scripts/*'],
  allowedCommands: [
    { command: PROBE },
    { command: LOCALE, startedBy: 'Anyone' },
    { command: ['postgres', '--check'], moreArguments: true },
  ],
  unlistedCommands: 'Deny',
  drift: 'Deny',
};
const specOf = (changes: object = {}) => policyWith({ executables: { ...RULES, ...changes } }).spec;
const answerOf = (decision: ReturnType<typeof decide>) =>
  'reason' in decision ? decision.reason : decision.outcome;

describe('the matcher', () => {
  it.each<[string, AttemptFacts, string, object?]>([
    [SHELL, { caller: 'FirstProgram' }, 'allowed'],
    [SHELL, { caller: 'Runtime', command: PROBE }, 'allowed'],
    [SHELL, { caller: 'Runtime', command: LOCALE }, 'allowed'],
    [SHELL, { caller: 'Runtime', command: [...PROBE, 'x'] }, 'Command'],
    [SHELL, { caller: 'Runtime' }, 'Command', { unlistedCommands: 'Allow' }],
    [SHELL, { caller: '/opt/scripts/init' }, 'allowed'],
    [SHELL, { caller: `${SHELL} (deleted)` }, 'Caller'],
    [SHELL, { caller: SHELL, callerChanged: true }, 'Caller'],
    [SHELL, { caller: SHELL, callerChanged: true }, 'allowed', { drift: 'Allow' }],
    [SHELL, { caller: SERVER, command: PROBE }, 'Caller'],
    [SHELL, { caller: SERVER, command: LOCALE }, 'allowed'],
    [SHELL, {}, 'Caller', { allowed: [SHELL], allowedPatterns: ['/**'], imageFiles: 'All' }],
    [
      SHELL,
      { fileState: 'Volume', readOnlyVolume: true },
      'Caller',
      { readOnlyVolumes: 'Allow', imageFiles: 'All' },
    ],
    [SHELL, { caller: 'FirstProgram' }, 'Denied', { denied: [SHELL] }],
    [SHELL, { caller: 'FirstProgram', fileState: 'Modified' }, 'Changed'],
    [SHELL, { loadedAs: 'Interpreter', fileState: 'Volume' }, 'allowed'],
    [SERVER, {}, 'allowed'],
    [SERVER, { caller: 'Runtime', command: ['postgres'] }, 'Command'],
    [SERVER, { caller: 'Runtime' }, 'allowed', { unlistedCommands: 'Allow' }],
    [SERVER, { caller: 'Runtime', command: ['postgres', '--check'] }, 'allowed'],
    [SERVER, { caller: 'Runtime', command: ['postgres', '--check', 'a'] }, 'allowed'],
    ['/usr/bin/bash', { caller: 'Runtime', command: PROBE }, 'Unlisted'],
    ['/usr/bin/id', { caller: 'Runtime' }, 'Command', { imageFiles: 'All' }],
  ])('%s with %j is %s', (path, facts, answer, changes) => {
    expect(answerOf(decidePath(rulesIn(specOf(changes)), path as ExecutablePath, facts))).toBe(answer);
  });

  it('finds no command that is too long for the kernel', () => {
    const command = ['x'.repeat(506)];
    const attempt = toAttempt(SHELL as ExecutablePath, { caller: 'Runtime', command });
    const spec = specOf({ allowedCommands: [{ command }] });
    expect([509, 508].map((bytes) => answerOf(decide(rulesIn(spec), attempt, bytes)))).toEqual([
      'allowed',
      'Command',
    ]);
  });

  it.each<[Partial<RecordedExec>, string]>([
    [{ caller: 'Runtime', arguments: PROBE, argumentsTruncated: true }, 'Command'],
    [
      {
        executablePath: SERVER,
        caller: 'Runtime',
        arguments: ['postgres', '--check', 'a'],
        argumentsTruncated: true,
      },
      'allowed',
    ],
    [
      {
        executablePath: SERVER,
        caller: 'Runtime',
        arguments: ['postgres', '--check'],
        argumentsTruncated: true,
      },
      'Command',
    ],
    [{ executablePath: SERVER, origin: 'exec' }, 'Command'],
    [{ executablePath: SERVER, origin: 'entrypoint' }, 'allowed'],
    [{ origin: 'snapshot' }, 'allowed'],
  ])('decides the record %j as %s', (facts, answer) => {
    expect(
      answerOf(decideRecorded(rulesIn(specOf()), { containerName: 'app', executablePath: SHELL, ...facts })),
    ).toBe(answer);
  });
});

describe('conditions that are added to others', () => {
  const base = { imageFiles: 'All', allowedInScripts: [SHELL], allowedCommands: [{ command: PROBE }] };
  const added = { allowedInScripts: ['/usr/bin/bash'], allowedCommands: [{ command: LOCALE }] };
  const byException = (container?: string) => {
    const exceptions = [
      { namespace: 'shop', ...(container !== undefined && { container }), executables: added },
    ];
    const spec = { mode: 'protect', executables: base, exceptions };
    const read = readClusterPolicy({
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'all' },
      spec,
    });
    return toPolicyCopy(read.ok ? read.value : expect.fail(), 'shop').spec;
  };

  it.each([
    [
      'extendsDefault',
      () =>
        policyWith({ extendsDefault: true, executables: added }, { defaultRules: { executables: base } })
          .spec,
    ],
    ['an exception for the namespace', () => byException()],
    ['an exception for the name of a container', () => byException('app')],
  ])('keep both lists under %s', (_, createSpec) => {
    const answer = (path: string, command: string[]) =>
      answerOf(decidePath(rulesIn(createSpec()), path as ExecutablePath, { caller: 'Runtime', command }));
    for (const shell of [SHELL, '/usr/bin/bash'])
      expect([PROBE, LOCALE, ['sh']].map((command) => answer(shell, command))).toEqual([
        'allowed',
        'allowed',
        'Command',
      ]);
  });
});

describe('allowedCommands', () => {
  it.each([
    [{ command: [] }, 'the command is empty'],
    [{ command: ['sleep', 5] }, 'in quotation marks'],
    [{ command: ['a\0b'] }, 'without NUL'],
    [{ command: ['ä'.repeat(509)] }, 'has 1019 bytes'],
    [{ command: Array.from({ length: 33 }, () => 'a') }, 'at most 32'],
    [{ command: ['a', 'b', 'c', 'd', 'e'], moreArguments: true }, 'at most 4 with moreArguments'],
  ])('rejects an entry (%#)', (entry, message) => {
    const parsed = parseWith(executables, { allowedCommands: [entry] });
    expect(parsed.ok ? '' : parsed.errors.map(formatFieldError).join()).toContain(message);
  });

  it.each<[string, number, (size: number) => unknown]>([
    ['allowedCommands', 100, (size) => Array.from({ length: size }, (_, i) => ({ command: [`c${i}`] }))],
    ['allowedInScripts', 240, (size) => [`/${'x'.repeat(size - 1)}`]],
  ])('limits %s to %i', (field, max, valueOf) => {
    const isValid = (size: number) => parseWith(executables, { [field]: valueOf(size) }).ok;
    expect([isValid(max), isValid(max + 1)]).toEqual([true, false]);
  });

  it('reaches the kernel as marked entries, and a restricted path only with its mark', () => {
    const rules = specOf({
      allowed: [SERVER, SHELL],
      allowedCommands: [{ command: ['a', 'b\n'], startedBy: 'Anyone' }],
    });
    expect(toListEntries(rules.rulesByContainer.get('app')?.executables ?? {})).toEqual({
      paths: [SERVER, `S${SHELL}`, String.raw`Ra\x00b\x0a\x00.`, String.raw`Pa\x00b\x0a\x00.`],
      patterns: ['S/opt/scripts/*'],
    });
  });

  it('differs by its entries, and not by their order or defaults', () => {
    const allowedCommands = RULES.allowedCommands
      .map((each) => ({ startedBy: 'Runtime', ...each }))
      .toReversed();
    const views = (changes: object) => {
      const policy = policyWith({ executables: { ...RULES, ...changes } });
      return [
        policyDigest(policy.spec),
        JSON.stringify(workloadPolicyObject(policy)),
        compareRules(allRules(specOf()), allRules(policy.spec)).length,
      ];
    };
    expect(views({ allowedCommands })).toEqual(views({}));
    for (const [index, view] of views({ allowedCommands: allowedCommands.slice(1) }).entries())
      expect(view).not.toBe(views({})[index]);
  });

  it('gets back every argument from its escaped text', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => unescapeArgument(escapeArgument(text)) === text),
    );
    expect(unescapeArgument(String.raw`\xff`)).toBeUndefined();
  });
});

describe('the remedy', () => {
  const ID = ['sh', '-c', 'id'];

  it.each<[string, Partial<RecordedExec>, object | string]>([
    [SHELL, { caller: 'Runtime', arguments: ID }, { allowedCommands: [{ command: ID }] }],
    [SHELL, { caller: SERVER, arguments: ID }, { allowedShellCommands: ['id'] }],
    [SHELL, { caller: '/usr/bin/env' }, { allowedInScripts: ['/usr/bin/env'] }],
    ['/usr/bin/find', { caller: SHELL }, { allowed: ['/usr/bin/find'] }],
    ['/usr/bin/find', { caller: SHELL, origin: 'exec' }, { allowedInScripts: ['/usr/bin/find'] }],
    ['/usr/bin/find', { caller: SERVER }, { allowed: ['/usr/bin/find'] }],
    ['/opt/16/postgres', { caller: SHELL }, { allowed: ['/opt/16/postgres'] }],
    ['/usr/bin/node', { caller: 'FirstProgram' }, { allowed: ['/usr/bin/node'] }],
    ['/usr/bin/tini', { caller: 'FirstProgram' }, { allowedInScripts: ['/usr/bin/tini'] }],
    [
      '/bin/bash',
      { caller: 'Runtime', arguments: ID },
      { allowedInScripts: ['/bin/bash'], allowedCommands: [{ command: ID }] },
    ],
    [
      '/bin/ok',
      { caller: 'Runtime', arguments: ['ok'] },
      { allowedInScripts: ['/bin/ok'], allowedCommands: [{ command: ['ok'] }] },
    ],
    ['/bin/bash', { caller: SERVER }, 'a shell should be listed in allowedInScripts'],
    [SHELL, { caller: SERVER }, 'Set violationArguments: Record'],
    [SHELL, { caller: 'Runtime', arguments: ['sh'] }, 'runs whatever it is given'],
    [
      SHELL,
      { caller: 'Runtime', arguments: ['sh', '-c', 'clear; (bash || sh)'] },
      'runs whatever it is given',
    ],
    [
      SHELL,
      { caller: 'Runtime', arguments: ['sh', '-i', '-c', 'TERM=xterm sh'] },
      'runs whatever it is given',
    ],
    [
      '/usr/bin/env',
      { caller: 'Runtime', arguments: ['env', 'LINES=50', 'bash'] },
      'runs whatever it is given',
    ],
    [
      SHELL,
      { caller: 'Runtime', arguments: ['sh', '-c', 'exec $SHELL'] },
      'may start a shell that runs anything',
    ],
    [SHELL, { caller: SERVER, arguments: ID, argumentsTruncated: true }, 'too long'],
  ])('for %s with %j', (executablePath, facts, expected) => {
    const exec = { containerName: 'app', executablePath, fileState: 'Image', ...facts } as const;
    if (typeof expected === 'string') expect(describeRemedy(exec, rulesIn(specOf()), [])).toContain(expected);
    else expect(findRemedy(rulesIn(specOf()), exec, [])).toEqual({ kind: 'change', settings: expected });
  });

  it('has no arguments where the policy is not known, as in an Event', () => {
    const exec = { containerName: 'app', executablePath: SHELL, caller: SERVER, arguments: ['secret'] };
    expect(describeEventCause({ ...exec, reason: 'Caller' })).toBe(
      'applications may not start a shell, unless the policy lists the command',
    );
  });

  it('lets the exec pass, and opens no shell to the application or to kubectl exec', async () => {
    const paths = [
      SERVER,
      SHELL,
      '/bin/bash',
      '/usr/bin/env',
      '/usr/bin/id',
      '/opt/scripts/a',
    ] as ExecutablePath[];
    const commands = [PROBE, ID, ['sh'], ['id', 'a\n\\'], ['postgres', '--check', 'x']];
    const rules = fc.record({
      allowed: fc.subarray([SERVER, '/usr/bin/env']),
      unlistedCommands: fc.constantFrom('Allow', 'Deny'),
      drift: fc.constantFrom('Allow', 'Deny'),
      imageFiles: fc.constantFrom('Listed', 'All'),
    });
    const record = fc.record(
      {
        executablePath: fc.constantFrom(...paths),
        caller: fc.constantFrom('FirstProgram', 'Runtime', ...paths),
        arguments: fc.constantFrom(...commands.map((each) => each.map(escapeArgument))),
        argumentsTruncated: fc.boolean(),
        callerChanged: fc.boolean(),
        fileState: fc.constantFrom('Image', 'Volume', 'Modified'),
      },
      { requiredKeys: ['executablePath', 'fileState'] },
    );
    let changes = 0;
    await fc.assert(
      fc.property(rules, record, (given, facts) => {
        const spec = specOf(given);
        const exec = { containerName: 'app', ...facts };
        const remedy = findRemedy(rulesIn(spec), exec, []);
        if (remedy.kind !== 'change') return;
        changes++;
        const changed = allowEntries(writtenRules(spec), 'app', { settings: remedy.settings });
        const after = { ...spec, rulesByContainer: changed.ok ? changed.rules : new Map() };
        expect(decideRecorded(rulesIn(after), asViolation(exec)).outcome).toBe('allowed');
        for (const shell of [SHELL, '/bin/bash'] as ExecutablePath[])
          for (const caller of ['Runtime', '/app'])
            for (const command of [['sh'], ['sh', '-c', 'new']]) {
              const isOpen = (each: typeof spec) =>
                decidePath(rulesIn(each), shell, { caller, command }).outcome === 'allowed';
              expect(isOpen(after) && !isOpen(spec)).toBe(false);
            }
      }),
      { numRuns: 1_000 },
    );
    expect(changes).toBeGreaterThan(100);
  });
});

it.each<[object, string | undefined]>([
  [{}, undefined],
  [{ drift: 'Allow' }, 'to prevent that, set drift: Deny'],
  [{ imageFiles: 'All' }, 'the dynamic loader or a hard link'],
  [{ imageFiles: 'All', allowedInScripts: ['/bin/sh', '/lib/ld-*'] }, 'if /bin/sh is a symbolic link'],
  [{ allowed: ['/lib/ld-musl-x86_64.so.1'] }, 'move the loader from allowed to allowedInScripts'],
  [{ allowedInScripts: [], unlistedCommands: 'Allow' }, 'has no effect'],
  [{ allowedCommands: [{ command: ['sh', '-c'], moreArguments: true }] }, 'a shell that runs anything'],
  [{ allowedCommands: [{ command: ['pg_isready -q'] }] }, 'a single argument'],
  [{ allowedCommands: [{ command: ['x'.repeat(506)] }] }, 'before Linux 5.11'],
  [{ allowedCommands: [{ command: ['ping', '$(HOST)'] }] }, undefined],
  [{ allowedCommands: [{ command: ['env', 'TERM=xterm', 'bash'] }] }, 'a shell that runs anything'],
])('warns about conditions that do less than they seem to (%#)', (changes, warning) => {
  expect([...pathWarnings(specOf(changes))]).toEqual(
    warning === undefined ? [] : [expect.stringContaining(warning)],
  );
});

it.each<[object, string | undefined]>([
  [{ allowedInScripts: [] }, undefined],
  [{ violationArguments: 'Record' }, undefined],
  [{ allowedInScripts: ['/opt/scripts/*'], allowed: [SHELL] }, `the application may start ${SHELL} (`],
  [
    { allowedInScripts: ['/opt/scripts/*'], allowedPatterns: ['/usr/**'] },
    `the application may start ${SHELL} (`,
  ],
  [{ allowedInScripts: [SHELL], allowed: ['/opt/scripts/a'] }, 'the application may start /opt/scripts/* ('],
  [{ unlistedCommands: 'Allow' }, 'kubectl exec may start every allowed program'],
])('names what the change %j takes away', (changes, loss) => {
  expect(describePolicyLosses(specOf(), specOf(changes), 0)).toEqual(
    loss === undefined ? [] : [expect.stringContaining(loss)],
  );
});
