import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ContainerCredentials } from '@runtime-enforcer/agent/base/container-credentials';
import { CREDENTIAL_FORMS } from '../../lib/api/src/credentials/credential-forms.ts';
import { redactArguments } from '../../lib/api/src/credentials/redaction.ts';
import { escapeArgument, unescapeArgument } from '../../lib/api/src/paths/executable-path.ts';
import type { Settings } from '../../lib/api/src/resources/rule-settings.ts';
import { replaceMarks } from '../../lib/api/src/shell/redaction-mark.ts';
import { reviewEntry } from '../../lib/api/src/shell/shell-entry.ts';
import { toProtectingRules } from '../../lib/api/src/policy/effective-rules.ts';
import {
  decideRecorded,
  isHiddenByRedaction,
  type RecordedExec,
} from '../../lib/api/src/policy/recorded-exec.ts';
import { shellAccessOf } from '../../lib/api/src/policy/shell-access.ts';
import { describeShellMismatch } from '@runtime-enforcer/kubectl-plugin/explain/shell-mismatch';
import { suggestCommands } from '../../lib/api/src/policy/suggestions/command-suggestion.ts';
import { quoteWord, toShellCommand } from '../../lib/api/src/policy/suggestions/command-structure.ts';

const SEED = Number(process.env['SEED'] ?? 1);
const START = {
  containerName: 'app',
  executablePath: '/usr/bin/dash',
  caller: '/app',
  reason: 'Caller',
} as const;

/** As release 0.6.0 records it. */
function toPlainRecord(text: string): RecordedExec {
  return { ...START, arguments: ['sh', '-c', escapeArgument(text)] };
}

function toRecord(text: string, token = 'tk9Xq2LmVb77', { isCut = false } = {}): RecordedExec {
  const known = new ContainerCredentials([Buffer.from(`API_TOKEN=${token}`)]);
  return { ...START, ...redactArguments(Buffer.from(`sh\0-c\0${text}\0`), { ...START, isCut, known }) };
}

function toRules(settings: Settings) {
  return toProtectingRules({
    allowed: [],
    otherMountNamespaces: 'deny',
    imageFiles: 'All',
    shells: 'Deny',
    ...settings,
  });
}

function isAllowed(entries: string | readonly string[], record: RecordedExec): boolean {
  return decideRecorded(toRules({ allowedShellCommands: [entries].flat() }), record).outcome === 'allowed';
}

function offersFor(records: readonly RecordedExec[], rules?: Settings) {
  const commands = records.flatMap((record) => toShellCommand(record) ?? []);
  return suggestCommands(
    commands.map((command) => ({ ...command, count: 1 })),
    rules,
  );
}

function entriesFor(...texts: readonly string[]): string[] {
  const offers = offersFor(texts.map((text) => toRecord(text)));
  return offers.flatMap((offer) =>
    offer.kind === 'listed' ? (offer.settings.allowedShellCommands ?? []) : [],
  );
}

it.each([
  [
    'PGPASSWORD=PW pg_dump -h db shop | gzip > /tmp/a.gz',
    'PGPASSWORD={}{} pg_dump -h db shop | gzip > /tmp/a.gz',
  ],
  ["env PGPASSWORD='PW' psql -f a.sql", 'env PGPASSWORD={}{} psql -f a.sql'],
  ["mysql -uroot -p'PW' shop", 'mysql -uroot -p{}{} shop'],
  ['curl -H "Authorization: Bearer PW" http://h/', "curl -H 'Authorization: Bearer {}{}' http://h/"],
  ["curl 'http://h/?token=PW&a=b'", "curl 'http://h/?token={}{}&a=b'"],
  [`curl -d '{"password":"PW"}' h`, `curl -d '{"password":"{}{}"}' h`],
  ['pg_dump postgres://app:PW@db/shop', 'pg_dump postgres://app:{}{}@db/shop'],
  ['git clone https://app:PW@h/a.git', 'git clone https://app:{}@h/a.git'],
  ['tool "redis://:PW@$HOST"', 'tool "redis://:{}@$HOST"'],
  ['redis-cli -a PW ping', 'redis-cli -a {}{} ping'],
])('%s gets an entry that outlasts a rotation, also from an older record', (form, entry) => {
  const withValue = (value: string) => form.replace('PW', () => value);
  const signs = form.startsWith('PGPASSWORD=') ? ['-', '+', '@', '='] : [];
  const signed = signs.map((sign) => entry.replace('{}{}', `${sign}{}{}?`));
  for (const record of [toRecord(withValue('first')), toPlainRecord(withValue('first'))]) {
    expect(offersFor([record])).toMatchObject([
      { kind: 'listed', settings: { allowedShellCommands: [entry, ...signed] } },
    ]);
    expect(isAllowed(entry, record)).toBe(true);
  }
  expect(isAllowed(entry, toPlainRecord(withValue('Second.2')))).toBe(true);
  expect(isAllowed(entry, toPlainRecord(withValue(`'$(id)'"$(id)"`)))).toBe(false);
  expect(shellAccessOf([toRules({ allowedShellCommands: [entry, ...signed] })])).toBe('limited');
});

it.each([
  'OTHER={}{} psql',
  "PGPASSWORD={}{} perl -e 'system $ENV{PGPASSWORD}'",
  'PGPASSWORD={}{} ssh -o SendEnv=PGPASSWORD host',
  'PGPASSWORD={}{} printenv | psql',
  'ssh host mysql -p{}{}',
  'mysql -e -p{}{}',
])('a value can still be run in %s', (entry) => {
  expect(reviewEntry(entry)).toMatchObject({ opensShell: true });
});

it('names the characters that do not fit, for a value without quotes', () => {
  const caveatsOf = (text: string) => JSON.stringify(offersFor([toRecord(text)]));
  expect(caveatsOf('tool --token=a')).toContain(
    'is not in quotes, so a new credential that contains a space or one of !',
  );
  expect(caveatsOf("tool --token='a'")).not.toContain('is not in quotes');
});

it('offers a placeholder that was found by value alone only with its cost', () => {
  expect(offersFor([toRecord('echo tk9Xq2LmVb77 a')])).toMatchObject([
    {
      kind: 'unlistable',
      wider: { entry: 'echo {}{} a', costs: { 0: expect.stringContaining('a host or a file') as string } },
    },
  ]);
});

it.each(['PGPASSWORD=ab!cd psql', 'export TOKEN=a; tool', "su app -c 'mysql -pa'"])(
  'has no entry for %s',
  (text) => {
    for (const [offer] of [offersFor([toRecord(text)]), offersFor([toPlainRecord(text)])]) {
      expect(offer).toMatchObject({
        kind: 'unlistable',
        why: expect.stringContaining('environment variable or a file') as string,
      });
      expect(offer).not.toHaveProperty('wider');
    }
  },
);

it.each([
  ['export TOKEN=a && tool', 'write TOKEN=VALUE directly before each program that needs it, without export'],
  ['export DB_URL=postgres://a:b@h/d; tool', 'write DB_URL=VALUE directly before'],
  ['TOKEN=a; tool', 'without a separator'],
  ['TOKEN=a!b tool', 'put the value in single quotes'],
])('names the change that gives %s an entry', (text, change) => {
  expect(offersFor([toRecord(text)])).toMatchObject([{ why: expect.stringContaining(change) as string }]);
  expect(entriesFor("TOKEN='a!b' tool")).toContain('TOKEN={}{} tool');
});

it.each([
  ["/app/retry 'PGPASSWORD=x pg_dump shop'", 'may run as a command'],
  [String.raw`env A=1 /app/retry --job=TOKEN=x\ sync`, 'may run as a command'],
  ["git clone 'https://Rw4zXq2LmVb77tk9@h/a'", 'the SHELL column of "workloads" will show allowed'],
  ["/app/retry 'cd /a && TOKEN=x sync'", 'may run as a command'],
  ["/app/retry 'mysqldump -px shop'", 'may run as a command'],
  ["/app/retry 'db.password=x; sync'", 'may run as a command'],
  ["sshpass -p '-Zq7' ssh h ls", 'the SHELL column of "workloads" will show allowed'],
  ['docker login -p +Zq7 h', 'the SHELL column of "workloads" will show allowed'],
  ["redis-cli -a '-Zq7' ping", 'for an option, so the SHELL column of "workloads" will show allowed'],
  ["TOKEN=+a tool --password '=b'", 'for an option'],
])('offers %s only with its cost', (text, cost) => {
  const [offer] = offersFor([toRecord(text)]);
  const wider = offer?.kind === 'unlistable' ? offer.wider : undefined;
  expect(wider?.costs[0]).toContain(cost);
  expect(wider?.costs.at(-1)).toContain('the application may print it');
  const records = [toRecord(text), toPlainRecord(text), toPlainRecord(`${text};id`)];
  expect(records.map((record) => isAllowed(wider?.settings.allowedShellCommands ?? [], record))).toEqual([
    true,
    true,
    false,
  ]);
});

it.each([
  "cd /a && TOKEN='a b' tool",
  "sudo env TOKEN='-a b' tool",
  "tool --password 'a b'",
  "curl -d 'password=a b' h",
  'tool token=a',
  "pg_dump 'host=db password=a user=app'",
  "wget --header 'Authorization: Bearer a' h",
  'DB_URL=postgres://a:b@h/d tool',
])('offers %s plainly, and warns that a denial can publish it', (text) => {
  const [offer] = offersFor([toRecord(text)]);
  expect(offer?.kind === 'listed' && offer.caveats.at(-1)).toContain('the application may print it');
});

it.each([
  [['git clone https://%@h/a'], 'git clone https://{}@h/a', 'can name another host'],
  [
    ['git clone https://%@h/a', 'git clone https://%@h/b'],
    'git clone https://{}@h/{}',
    'can name another host',
  ],
  [['curl https://me:%@h/2026-12-24'], 'curl https://me:{}{}@h/{}{}', 'can name another host'],
  [['curl https://h/tk9Xq2LmVb77'], 'curl https://h/{}{}', 'any other account'],
  [["curl 'https://h?token=%&day=2026-12-24'"], "curl https://h'?'{}{}", 'any other account'],
  [
    ['dump jdbc:mysql://me:%@a:1,b:2/2026'],
    'dump jdbc:mysql://me:{}{}@a:1,b:2/{}{}',
    'can name another host',
  ],
  [
    ['curl https://a/tk9Xq2LmVb77', 'curl https://b/tk9Xq2LmVb77'],
    'curl https://{}{}',
    'can name another host',
  ],
])('keeps the host of %j, or says that it can change', (forms, text, caveat) => {
  const offers = offersFor(forms.map((form) => toRecord(form.replace('%', 'Rw4zXq2LmVb77tk9'))));
  expect(offers).toMatchObject([{ kind: 'listed', text }]);
  expect(JSON.stringify(offers)).toContain(caveat);
});

describe('a credential that begins with a sign', () => {
  const signed = toRecord("TOKEN='-a' tool");

  it('counts as allowed only with an entry for each sign, also as the whole value', () => {
    const entries = entriesFor('TOKEN=a tool');
    const settings = { allowedShellCommands: entries };
    expect(isAllowed(entries, signed)).toBe(true);
    expect(isHiddenByRedaction(settings, signed)).toBe(false);
    expect(describeShellMismatch(settings, signed)).toBeUndefined();
    for (const narrower of [entries.slice(0, -1), entries.map((entry) => entry.replace('?', 'x{}{}?'))]) {
      expect(isAllowed(narrower, signed)).toBe(false);
      expect(isHiddenByRedaction({ allowedShellCommands: narrower }, signed)).toBe(true);
    }
    const neverEmpty = entries.map((entry) => `${entry.replace('?', '')} {}{}?`);
    expect(isAllowed(neverEmpty, toRecord("TOKEN='-' tool a"))).toBe(false);
  });

  it.each(['TOKEN=a!b tool', 'TOKEN=-a!b tool'])('leaves %s denied', (text) => {
    const allowedShellCommands = entriesFor('TOKEN=a tool');
    expect(isAllowed(allowedShellCommands, toRecord(text))).toBe(false);
    expect(isHiddenByRedaction({ allowedShellCommands }, toRecord(text))).toBe(false);
  });

  it('fits in one of three variables at a time', () => {
    const text = 'A_TOKEN=a B_TOKEN=+b C_TOKEN=c tool';
    expect(entriesFor(text)).toHaveLength(13);
    expect(JSON.stringify(offersFor([toRecord(text)]))).toContain(
      'only one of the credentials may do so at a time',
    );
  });

  it.each([
    ['many', Array.from({ length: 30 }, (_, index) => `TOKEN=a job${index}`)],
    ['large', [`TOKEN=a curl 'http://h/?token=b&q=${'x'.repeat(300)}'`]],
    ['long', [`TOKEN=a echo ${'x'.repeat(984)}`]],
  ])('does not crowd out %s entries', (_, texts) => {
    const all = [...texts, 'TOKEN=-a last'];
    const entries = entriesFor(...all);
    expect(entries.length).toBeLessThan(100);
    expect(all.filter((text) => !isAllowed(entries, toPlainRecord(text)))).toEqual([]);
    expect(JSON.stringify(offersFor(texts.map((text) => toRecord(text))))).toContain(
      '-, +, @ or = will be denied',
    );
  });
});

it('does not repeat the credential of an entry that a command adds to', () => {
  const [offer] = offersFor([toRecord('PGPASSWORD=x psql; id')], {
    allowedShellCommands: ['PGPASSWORD=old psql'],
  });
  expect(offer).toMatchObject({ why: 'it adds a command to `PGPASSWORD=\\{redacted} psql`' });
});

it.each<[Settings, string, boolean]>([
  [{ allowedShellCommands: ['date', 'PGPASSWORD=a psql'] }, 'PGPASSWORD=a psql', true],
  [{ allowedShellCommands: ['tool http://a:b@{}{}'] }, 'tool http://a:b@h', true],
  [{ allowedCommands: [{ command: ['sh', '-c', 'mysql -pa'], startedBy: 'Anyone' }] }, 'mysql -pa', true],
  [{ allowedCommands: [{ command: ['sh', '-c', 'mysql -pa'] }] }, 'mysql -pa', false],
  [{ allowedShellCommands: ['PGPASSWORD=a psql'] }, 'PGPASSWORD=a psql; id', false],
  [{ allowedShellCommands: ['PGPASSWORD={}{} psql'] }, 'PGPASSWORD=a!b psql', false],
])('under %j, a redacted value decides about %s: %s', (settings, text, isHidden) => {
  expect(isHiddenByRedaction(settings, toRecord(text))).toBe(isHidden);
  expect(decideRecorded(toRules(settings), toRecord(text)).outcome).toBe('violation');
});

describe('for any form, quoting and secret', () => {
  const QUOTINGS: readonly ((word: string) => string)[] = [
    quoteWord,
    (word) => `'${word.replaceAll("'", `'"'"'`)}'`,
    (word) => `"${word.replaceAll(/["$`\\]/g, '\\$&')}"`,
    (word) => word.replaceAll(/[^\w\n]/gu, '\\$&').replaceAll('\n', "'\n'"),
  ];
  /** No form has a Q, a Z or a 7, so any of these in a record is a part of the secret. */
  const SECRET_LETTERS = /[QZ7ж]/;
  const unit = fc.constantFrom(...Array.from('QQQZZ77ж-+@=/ \n\t\x01!#$&\'"\\`()*;<|{}'));
  const secrets = fc.array(unit, { maxLength: 6 }).map((units) => `${units.join('')}QZ7QZ7QZ`);
  const forms = fc.constantFrom(
    'PGPASSWORD=% tool a',
    'env TOKEN=% tool a',
    'tool --password=% a',
    'tool --token % a',
    'mysqldump -p% a',
    'curl -u me:% a',
    "tool -H 'Authorization: Bearer '% a",
    'PGPASSWORD_STANDBY=% tool a',
    'curl -u %: a',
    'curl -H apikey:% a',
    'sudo -H mysql -p% a',
    'zip -rP % a',
    'aws configure set aws_secret_access_key % a',
    'tool redis://%@h a',
    'tool % a',
    'tool a-% a',
  );
  const quotings = fc.constantFrom(...QUOTINGS);
  const fill = (form: string, word: string) => form.replace('%', () => word);
  const textOf = (record: RecordedExec) => toShellCommand(record)?.command[2] ?? '';

  it('no part of the secret stays, also within a second shell and at any cut', async () => {
    const property = fc.property(
      forms,
      quotings,
      secrets,
      fc.option(quotings),
      fc.nat(),
      (form, quote, secret, outer, cut) => {
        const inner = fill(form, quote(secret));
        const text = outer === null ? inner : `bash -c ${outer(inner)}`;
        expect(textOf(toRecord(text, secret))).not.toMatch(SECRET_LETTERS);
        // By its value alone, a secret is known from its third byte.
        const shown = textOf(toRecord(text.slice(0, cut % text.length), secret, { isCut: true }));
        expect(shown.split(SECRET_LETTERS).length - 1).toBeLessThan(3);
      },
    );
    await fc.assert(property, { seed: SEED, numRuns: 2000 });
  });

  it('a token in any place of the table reaches neither record nor entry, and hides no injection', async () => {
    const places = fc.constantFrom(...CREDENTIAL_FORMS);
    const tokens = fc.stringMatching(/^[QZ7][QZ7_-]{12,40}Q7Z$/);
    const property = fc.property(places, tokens, fc.option(quotings), ({ example }, token, outer) => {
      const inner = example.replace('VALUE', token);
      const record = toRecord(outer === null ? inner : `echo ${outer(inner)} | sh`);
      expect(JSON.stringify([record, offersFor([record])])).not.toMatch(/[QZ7][QZ7_-]/);
      const [quote = ''] = /['"]/.exec(example) ?? [];
      const injection = `${quote}$(id)${quote}`;
      expect(textOf(toRecord(example.replace('VALUE', () => token + injection)))).toContain(injection);
    });
    await fc.assert(property, { seed: SEED, numRuns: 300 });
  });

  it('the entries for two variables outlast a rotation of both', async () => {
    const entries = entriesFor("PGPASSWORD='a' api_token=b tool");
    const values = fc.string({
      unit: fc.constantFrom(...Array.from('-+@=a \'"$;')),
      minLength: 1,
      maxLength: 4,
    });
    const property = fc.property(quotings, values, values, (quote, first, second) => {
      const text = `PGPASSWORD=${quote(first)} api_token=${quote(second)} tool`;
      expect(isAllowed(entries, toPlainRecord(text))).toBe(true);
      expect(isAllowed(entries, toRecord(text))).toBe(true);
      expect(isAllowed(entries, toPlainRecord(text.replace(/ tool$/, ';id tool')))).toBe(false);
    });
    await fc.assert(property, { seed: SEED, numRuns: 100 });
  });

  it('an injection stays visible, and is an addition', async () => {
    const injections = fc.constantFrom(';id', '$(id)', '`id`', '|id', '\nid', '"$(id)"', '&&id');
    const property = fc.property(forms, quotings, secrets, injections, (form, quote, secret, injection) => {
      const honest = toRecord(fill(form, quote(secret)), secret);
      const injected = toRecord(fill(form, quote(secret) + injection), secret);
      expect(textOf(injected)).toContain(injection);
      expect(offersFor([honest, injected]).at(-1)).toMatchObject({
        kind: 'leftOut',
        seen: [toShellCommand(injected)],
      });
    });
    await fc.assert(property, { seed: SEED, numRuns: 500 });
  });

  it.each(['dash', 'bash'])('what %s runs of a value is never hidden', async (shell) => {
    const syntax = fc.constantFrom(
      ...Array.from('\'\'""\\` \n;#)}'),
      '$(',
      "$'",
      '${a:-',
      ' TOKEN=',
      ';run;',
      '$(run)',
      '`run`',
    );
    const samples = await fc.sample(fc.array(syntax, { maxLength: 9 }), { seed: SEED, numRuns: 400 });
    const texts = samples.map((parts) => `: --token=${parts.join('')}`);
    const script =
      'run() { printf x >&3; }; PATH=/none; for text; do (eval "$text") 3>&1 >/dev/null 2>&1; echo; done';
    const runs = execFileSync(shell, ['-c', script, shell, ...texts], { encoding: 'utf8' }).split('\n');
    const countShown = (text: string) => textOf(toRecord(text)).split('run').length - 1;
    expect(texts.filter((text, index) => countShown(text) < (runs[index] ?? '').length)).toEqual([]);
    expect(runs.filter(Boolean).length).toBeGreaterThan(20);
  });

  it('a redacted record is allowed only if the real command is, and otherwise denied or not judged', async () => {
    const placeholders = fc.constantFrom(
      '{}',
      "'{}'",
      '"{}"',
      '{}{}',
      '{}{}?',
      '-?{}{}',
      'Q{}',
      '{}Z',
      "'{}{}'Z",
      'x',
      undefined,
    );
    const anyQuoting = fc.constantFrom(
      ...QUOTINGS,
      (word: string) => word,
      (word: string) => `"${word}"`,
    );
    let allowed = 0;
    const property = fc.property(
      forms,
      anyQuoting,
      secrets,
      placeholders,
      (form, quote, secret, placeholder) => {
        const text = fill(form, quote(secret));
        const entry = placeholder === undefined ? text : fill(form, placeholder);
        const record = toRecord(text, secret);
        const isReallyAllowed = isAllowed(entry, toPlainRecord(text));
        if (isAllowed(entry, record)) {
          allowed++;
          expect(isReallyAllowed).toBe(true);
        } else if (isReallyAllowed)
          expect(isHiddenByRedaction({ allowedShellCommands: [entry] }, record)).toBe(true);
        // Release 0.6.0 reads an argument with this function, and never allows an unknown one.
        if (replaceMarks(textOf(record), '') !== text)
          expect(unescapeArgument(record.arguments?.[2] ?? '')).toBeUndefined();
        for (const offer of offersFor([record])) {
          if (offer.kind !== 'listed') continue;
          expect(JSON.stringify(offer.settings)).not.toContain('redacted');
          expect(decideRecorded(toRules(offer.settings), toPlainRecord(text)).outcome).toBe('allowed');
        }
      },
    );
    await fc.assert(property, { seed: SEED, numRuns: 2000 });
    expect(allowed).toBeGreaterThan(200);
  });
});
