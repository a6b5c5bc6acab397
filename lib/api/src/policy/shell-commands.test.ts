import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { API_VERSION } from '../resources/api-names.ts';
import { workloadPolicyObject } from '../resources/plain-object.ts';
import { parseOperand, toOperand } from '../resources/shell-commands.ts';
import { parseWorkloadPolicy } from '../resources/workload-policy.ts';
import { formatFieldError } from '../schema/field-error.ts';
import { readYaml } from '../schema/yaml-document.ts';
import { policyWith, rulesIn } from '../testing/rules-example.ts';
import { decidePath } from './matcher.ts';
import { reviewEntry } from '../shell/shell-entry.ts';
import dangerous from './dangerous-executables.json' with { type: 'json' };
import { pathWarnings } from './changes/path-warnings.ts';
import { allowEntries, allRules, compareRules, denyEntries } from './changes/rule-changes.ts';
import { shellAccessOf } from './shell-access.ts';

const SHELL = '/usr/bin/dash';
const PING = 'ping -c1 {}';
const RULES = { imageFiles: 'All', drift: 'Deny', shells: 'Deny', allowedShellCommands: [PING] } as const;
const specOf = (changes: object = {}) => policyWith({ executables: { ...RULES, ...changes } }).spec;

function read(spec: object) {
  const metadata = { name: 'web', namespace: 'shop' };
  return parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata,
    spec: { mode: 'protect', ...spec },
  });
}

function errorsOf(spec: object): string {
  const parsed = read(spec);
  return parsed.ok ? '' : parsed.errors.map(formatFieldError).join('\n');
}

const listing = (allowedShellCommands: readonly unknown[]) => ({ executables: { allowedShellCommands } });

describe.each([
  ['shells: Deny', {}],
  [
    'allowedInScripts',
    { shells: 'Allow', allowedInScripts: [SHELL, '/bin/busybox', '/bin/fish', '/bin/env'] },
  ],
])('under %s, the application', (_, changes) => {
  it.each<[string, string[], boolean]>([
    [SHELL, ['sh', '-c', 'ping -c1 host.example'], true],
    [SHELL, ['/bin/sh', '-c', '--', 'ping -c1 host.example'], true],
    ['/bin/busybox', ['/bin/sh', '-c', 'ping -c1 a'], true],
    [SHELL, ['sh', '-c', 'ping -c1 host.example; id'], false],
    [SHELL, ['sh', '-c', 'ping -c1 a', 'more'], false],
    [SHELL, ['sh', '-ic', 'ping -c1 a'], false],
    [SHELL, ['-sh', '-c', 'ping -c1 a'], false],
    [SHELL, ['sh', '-c', `ping -c1 ${'a'.repeat(1010)}`], false],
    ['/bin/busybox', ['su', '-c', 'ping -c1 a'], false],
    ['/bin/fish', ['sh', '-c', 'ping -c1 a'], false],
    ['/bin/env', ['sh', '-c', 'ping -c1 a'], false],
  ])('may start %s with %j: %s', (path, command, runs) => {
    const rules = rulesIn(specOf(changes), 'app');
    const decision = decidePath(rules, path as ExecutablePath, { caller: '/app/server', command });
    expect(decision).toMatchObject(runs ? { outcome: 'allowed' } : { reason: 'Caller' });
  });
});

it.each<[string, string[], string[]]>([
  [
    'pdftotext /up/{}{} -',
    ['/up/a.pdf', `'/up/a b.pdf'`, String.raw`/up/K\öln\ 1.pdf`, String.raw`'/up/d'\''or'`, `'/up/d'"'"'or'`],
    [`'/up/a'; id ''`, String.raw`/up/a\\; id`, `'/up/a' '-opw'`],
  ],
  ['envdir "/run/env" wal-g wal-push "pg_wal/{}"', ['0000000A.history'], ['$(id)']],
  ['/usr/sbin/sendmail -t -i -f{}', ['billing@example.com'], ['a@example.com -X/www/a.php']],
  [String.raw`/usr/bin/printf "%b" "Host: {}\n" >> /log`, ['db 1'], ['`id`']],
  ['java -jar /opt/minify.jar /tmp/{}', ['main.js'], ['a; id']],
])('under %s, a policy allows the values %j, and denies %j', (entry, allowed, denied) => {
  const rules = rulesIn(specOf({ allowedShellCommands: [entry] }), 'app');
  const runs = (value: string) => {
    const command = ['sh', '-c', entry.replace(/\/up\/\{\}\{\}|\{\}/, () => value)];
    return (
      decidePath(rules, SHELL as ExecutablePath, { caller: '/app/server', command }).outcome === 'allowed'
    );
  };
  expect(allowed.filter((value) => !runs(value))).toEqual([]);
  expect(denied.filter(runs)).toEqual([]);
});

describe('allowedShellCommands', () => {
  const call = { caller: '/app/server', command: ['sh', '-c', 'ping -c1 a'] };
  const decideFor = (changes: object, facts = call) =>
    decidePath(rulesIn(specOf(changes), 'app'), SHELL as ExecutablePath, facts);

  it('allows no path, and no command of the runtime', () => {
    expect(decideFor({ imageFiles: 'Listed' })).toMatchObject({ reason: 'Unlisted' });
    expect(decideFor({ unlistedCommands: 'Deny' }, { ...call, caller: 'Runtime' })).toMatchObject({
      reason: 'Command',
    });
  });

  it('is joined with that of defaultRules and of an exception, and is written in order', () => {
    const parsed = read({
      defaultRules: { executables: RULES },
      rulesByContainer: { app: { extendsDefault: true, ...listing(['id', 'date']) } },
      exceptions: [listing([PING, 'kill -9 {}'])],
    });
    const policy = parsed.ok ? parsed.value : expect.fail('invalid');
    expect(rulesIn(policy.spec, 'app').executables?.allowedShellCommands).toEqual([
      PING,
      'id',
      'date',
      'kill -9 {}',
    ]);
    expect(workloadPolicyObject(policy)).toMatchObject({
      spec: { rulesByContainer: { app: listing(['date', 'id']) } },
    });
  });

  it('names the entry and the reason in an error', () => {
    expect(errorsOf({ exceptions: [listing(['id', 'eval {}'])] })).toContain(
      'spec.exceptions[0].executables.allowedShellCommands[1]: "eval {}" cannot have placeholders: the builtin eval',
    );
    expect(errorsOf({ defaultRules: listing([{ ping: null }]) })).toContain('the command is not text');
  });

  it.each([
    ['mysql --password=hunter2 shop; eval {}', 'the builtin eval'],
    ['for db in {}; do mysql --password=hunter2 $db; done', 'is not a simple command'],
    ['-c mysql --password=hunter2 shop', 'is not a shell command'],
  ])('quotes no part of the invalid command %s, which has a credential', (entry, reason) => {
    const errors = errorsOf({ defaultRules: listing([PING, entry]) });
    expect(errors).toContain('allowedShellCommands[1]');
    expect(errors).toContain(reason);
    expect(errors).not.toContain('hunter2');
  });

  it('has limits for a container with all exceptions, and for the whole policy', () => {
    const numbered = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${at}${prefix}`);
    expect(
      errorsOf({ defaultRules: listing(numbered('a', 60)), exceptions: [listing(numbered('b', 41))] }),
    ).toContain(
      'spec.exceptions: with defaultRules and the exceptions of one container, allowedShellCommands has 101 entries',
    );
    expect(errorsOf({ defaultRules: listing(numbered('a'.repeat(998), 33)) })).toContain(
      'spec.defaultRules.executables.allowedShellCommands: the allowedShellCommands of one container are too large',
    );
    const large = numbered('', 10).map(
      (name) => [name, listing(numbered(` ${name} ${'a'.repeat(100)}{}{}`, 38))] as const,
    );
    expect(errorsOf({ rulesByContainer: Object.fromEntries(large) })).toContain('all containers together');
    const exceptions = numbered('a'.repeat(995), 140).map((entry) => listing([entry]));
    expect(errorsOf({ exceptions })).toContain(
      'the total length of the shell commands in the policy exceeds the limit',
    );
  });

  it.each([
    ['workload', (at: number) => ({ workload: { kind: 'Deployment', name: `web-${at}` } })],
    ['image', (at: number) => ({ image: `registry.example/web-${at}` })],
    ['container', (at: number) => ({ container: `web-${at}` })],
  ])('holds three entries of two wide placeholders for each of 100 exceptions by %s', (_, scopeOf) => {
    const entriesOf = (at: number) =>
      ['convert', 'resize', 'report'].map((name) => `${name}${at} /srv/uploads/{}{} -o /srv/out/{}{}.png`);
    const exceptions = Array.from({ length: 100 }, (__, at) => ({
      ...scopeOf(at),
      ...listing(entriesOf(at)),
    }));
    expect(errorsOf({ defaultRules: { executables: RULES }, exceptions })).toBe('');
  });

  it('counts the exceptions for a workload together with those for an image', () => {
    const listingOf = (name: string) => listing(Array.from({ length: 51 }, (_, at) => `${name}${at}`));
    const exceptions = [
      { workload: { kind: 'Deployment', name: 'web' }, ...listingOf('a') },
      { image: 'registry.example/web', ...listingOf('b') },
    ];
    expect(errorsOf({ exceptions })).toContain('allowedShellCommands has 102 entries');
  });

  it('is edited and compared entry by entry', () => {
    const before = allRules(specOf());
    const settings = { allowedShellCommands: [PING, 'echo "a"'] };
    const added = allowEntries(before, 'app', { settings });
    if (!added.ok) expect.fail(added.refusal);
    expect(added.changed).toEqual([String.raw`"echo \"a\"" (allowedShellCommands)`]);
    expect(compareRules(before, added.rules)).toMatchObject([
      { allowedShellCommands: String.raw`["echo \"a\"", "ping -c1 {}"]` },
    ]);
    const removed = denyEntries(added.rules, 'app', { settings });
    if (!removed.ok) expect.fail(removed.refusal);
    expect(removed.rules.get('app')?.executables).not.toHaveProperty('allowedShellCommands');
  });

  it('causes a warning where it has no effect, or gives a shell away', () => {
    const warningsFor = (changes: object) => [...pathWarnings(specOf(changes))].join();
    expect(warningsFor({})).toBe('');
    expect(warningsFor({ shells: 'Allow' })).toContain('has no effect without shells: Deny');
    expect(warningsFor({ allowedShellCommands: ['exec bash'] })).toContain('runs anything');
  });

  it('has no wide placeholder without a warning for a program that the table of dangerous executables knows to run code', () => {
    const classes = new Set(['shell', 'interpreter', 'packageManager', 'runsOthers']);
    const names = dangerous.executables.filter((each) => classes.has(each.class)).map(({ name }) => name);
    const isHarmless = (entry: string) => {
      const review = reviewEntry(entry);
      return review.ok && !review.opensShell;
    };
    expect(names.filter((name) => isHarmless(`${name} {}{}`))).toEqual([]);
  });

  it.each([
    ['git log {}', 'limited'],
    ['wal-g wal-push {}{}', 'limited'],
    ['PGPASSWORD={}{} pg_dump shop', 'limited'],
    ['git log {}{}', 'allowed'],
    [`git log '{}'`, 'allowed'],
    ['exec bash', 'allowed'],
  ])('with %s, makes the shell %s', (entry, access) => {
    expect(shellAccessOf([rulesIn(specOf({ allowedShellCommands: [PING, entry] }), 'app')])).toBe(access);
  });

  it.each([
    ['ping -c1 {}\n', 'write |- instead of |'],
    ['"locale -a"', 'is enclosed in quotation marks'],
    [`'/bin/ping -c1 a'`, 'is enclosed in quotation marks'],
    ['ping \u2013c1 {}', 'typographic character U+2013'],
    ['cat \u201c{}\u201d', 'typographic character U+201C'],
    ['cp %p /archive/%f', 'contains %p, which is compared literally'],
    ['ping -c1 {host}', 'contains {host}'],
    ['/bin/sh -c "locale -a"', 'write only the command after -c'],
    ['[sh, -c, locale -a]', 'is a list of arguments'],
    ['find /tmp -exec rm {} +', 'belongs in allowedCommands'],
  ])('causes a warning for %j, which fits another text than was meant', (entry, cause) => {
    expect([...pathWarnings(specOf({ allowedShellCommands: [entry] }))].join()).toContain(cause);
  });

  it.each([
    'date +%s',
    `stat -c '%s' {}`,
    `awk '{print}' /etc/hosts`,
    'curl -w %{http_code} ${URL}',
    `echo 'a \u2013 b' {}`,
    '"/opt/my app/run"',
    '[ -f {} ]',
    ' ping -c1 {}',
    '"/pg/postgres" --boot -X {}  ',
    String.raw`exec "/pg/postgres" -c archive_command=cp\ %p\ /data/%f -p 5432`,
  ])('causes no warning for %j', (entry) => {
    expect([...pathWarnings(specOf({ allowedShellCommands: [entry] }))]).toEqual([]);
  });

  it('names the right form in an error', () => {
    expect(errorsOf({ defaultRules: listing([['sh', '-c', 'id']]) })).toContain(
      'only the command after sh -c',
    );
    expect(errorsOf({ defaultRules: listing([`sh -c 'ping {}'`]) })).toContain(
      'write only the command after -c',
    );
    expect(errorsOf({ defaultRules: listing([`'ping -c1 {}'`]) })).toContain(
      'is enclosed in quotation marks',
    );
    expect(readYaml(Buffer.from('allowedShellCommands: [ping -c1 {}]'))).toMatchObject({
      errors: [{ remedy: 'inside [...], put an entry with {} in quotation marks' }],
    });
  });

  it('causes a warning in rules and in exceptions where a program runs its operands, and none for an unknown one', () => {
    const executables = { allowedShellCommands: [PING, 'wal-g wal-push {}{}', 'git log {}'] };
    const warning = `container "app": in the shell command "git log {}", "git" can run its arguments or its input as code; check what an attacker's value can do`;
    expect([...pathWarnings(specOf(executables))]).toEqual([warning]);
    expect([...pathWarnings({ ...specOf(), exceptions: [{ container: 'app', executables }] })]).toEqual([
      warning,
    ]);
  });
});

it('prints any entry on one line, in a form that policy set reads as the same entry', async () => {
  const text = fc
    .array(fc.constantFrom('"', '\\', 'n', '\n', '\t', 'a', '\u202e'))
    .map((all) => all.join(''));
  await fc.assert(
    fc.property(
      text,
      (entry) => parseOperand(toOperand(entry)) === entry && !toOperand(entry).includes('\n'),
    ),
    { examples: [[String.raw`"a\nb"`]] },
  );
  expect(parseOperand('"/opt/my app/run"')).toBe('"/opt/my app/run"');
});
