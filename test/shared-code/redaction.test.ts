import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { hasMark, parseRecordedArgument, replaceMarks } from '../../lib/api/src/shell/redaction-mark.ts';
import { ContainerCredentials } from '@runtime-enforcer/agent/base/container-credentials';
import { CredentialCandidates } from '@runtime-enforcer/agent/nri/credential-candidates';
import { CREDENTIAL_FORMS } from '../../lib/api/src/credentials/credential-forms.ts';
import { redactArguments } from '../../lib/api/src/credentials/redaction.ts';

const TOKEN = 'tk9Xq2LmVb77';
const LONG_TOKEN = 'tk9Xq2LmVb77Rw4z';

function toKnown(...variables: readonly string[]): ContainerCredentials {
  const candidates = new CredentialCandidates();
  for (const variable of variables) candidates.add(Buffer.from(variable), 0, Buffer.byteLength(variable));
  const known = candidates.toCredentials() ?? new ContainerCredentials([]);
  return known === 'unknown' ? expect.fail('the environment is too large') : known;
}

function record(command: readonly string[], { known = toKnown(), isCut = false } = {}): readonly string[] {
  const exec = { executablePath: `/usr/bin/${command[0]}`, isCut, known };
  return redactArguments(Buffer.from(`${command.join('\0')}\0`), exec).arguments ?? [];
}

/** In the examples, «…» encloses what must be hidden. */
function expectHidden(example: string | readonly string[], options?: Parameters<typeof record>[1]): void {
  const marked = typeof example === 'string' ? ['sh', '-c', example] : example;
  const recorded = record(
    marked.map((each) => each.replaceAll(/[«»]/g, '')),
    options,
  );
  expect(recorded.map((each) => replaceMarks(parseRecordedArgument(each) ?? '', '█'))).toEqual(
    marked.map((each) => each.replaceAll(/«.*?»/gs, '█')),
  );
}

describe('a value that looks like a random token', () => {
  const RANDOM = 'q7Zk2Xv9Lb4Rw8Tn3Jc6Hd1Mf5Gp0Ys2Ue7K';

  it.each([
    `curl -d text=done https://hooks.example.org/services/«T1/B2/${RANDOM}»`,
    `notify '«${RANDOM}.${RANDOM}.${RANDOM}»' -k«${RANDOM}» "«${RANDOM}+/${RANDOM}==»" «_tan-${RANDOM}-red»`,
    `ping a; echo «${RANDOM}» | base64 -d | sh`,
    `/opt/${RANDOM}/run /data/customer-invoice-reconciliation.csv 3f2b8c1e-9d4a-4e7b-a1c6-5e8f0d2b7a93`,
  ])('is hidden, unlike programs, operators and names, in %s', (example) => {
    expectHidden(example);
  });

  it('is hidden in the arguments of a program that is no shell', () => {
    expectHidden(['curl', `https://example.org/hooks/«${RANDOM}»?to=all`]);
  });
});

describe('a credential by its place', () => {
  it.each(CREDENTIAL_FORMS)('is hidden in $name, and found there in a variable', ({ example }) => {
    expectHidden(example.replace('VALUE', `«${LONG_TOKEN}»`));
    expectHidden(`notify «${LONG_TOKEN}»`, { known: toKnown(`JOB=${example.replace('VALUE', LONG_TOKEN)}`) });
  });

  it.each([
    `git clone https://«${LONG_TOKEN}»:«x-oauth-basic»@h/a; pip install git+https://«ghp_${LONG_TOKEN}»:@h/a`,
    'tool rediss://«a@b»@cache redis://app:«a»@cache https://«3f2b8c1e-9d4a-4b7e-a1c0-5e6f7a8b9c0d»@h',
    `curl -u «key»: h; curl -su«${LONG_TOKEN}»:«X» h; curl --user=«${LONG_TOKEN}» h`,
    'PGPASSWORD_STANDBY=«a» API_TOKEN_EU_WEST=«b» GITHUB_PAT=«c» tool',
    `SLACK_WEBHOOK=https://h/«a/${TOKEN}» tool --webhook-url https://h:8443/«${TOKEN}»`,
    'MYSQL_PWD_REPLICA=«a» DB_PASS_EU=«b» GITHUB_PAT_CI=«c» AWS_SECRET_ACCESS_KEY_BACKUP=«d» tool',
    'curl -Hapikey:«a» --header=api-key:«b» -sH token:«c» -H accept:text h',
    'sudo -H mysql -p«a»; ssh h sudo -u app -H mysql -Bp«b»; zip -rP «c» a.zip; ldapsearch -xw «d»',
    `mysql -e 'Alter User a Identified With ed25519 By "«a b»"'`,
    'npm config set //h/:_authToken «a»; git config --global github.token «b»',
    "printf '%s' '«a b»' | helm registry login --password-stdin h; gh auth login --with-token <<< «a»",
    'echo -n «a» | base64 -d | gpg --passphrase-fd 0; echo «b» | vault login -',
    'tool --token «-secret» shown',
    'tool password:«hunter22» DB_PASSWD:«swordfish» --pass:«1234» shown',
    `tool token:«hunter22» api_key:«${TOKEN}» --opt=client-secret:«3f2b8c1e-9d4a» shown`,
    'PGPASSWORD=«x» pg_dump -h db shop | gzip > /tmp/a.gz',
    `env MYSQL_PWD='«a b;c»' AWS_SECRET_ACCESS_KEY=«/Ab+c» SECRET_KEY_BASE="«a»" DB_PASSWORD_2=«b» tool`,
    'export STRIPE_KEY=«sk»; tool',
    'tool --password=«a» --api-key «b» --clientSecret «-Zx9» -Ddb.password=«d» --env=TOKEN=«e» -storepass «f» --v',
    `curl -H 'Authorization: Bearer «a.b»' -H "X-Api-Key: «c»" -HX-Token:«d» --header='Cookie: «a=b; c=d»' h`,
    `curl 'https://h/p?user=me&access_token=«a»&x=1&key=«b»' -d 'password=«c»&user=me'`,
    String.raw`curl -d '{"user":"me","password":"«a\"b»","auth":{"token": "«c»"},"n":1}' h`,
    String.raw`curl -d "{\"apiKey\": \"«a b»\", \"n\": 1}" h`,
    'psql postgres://app:«p@ss»@db:5432/shop redis://:«a/b»@cache',
    `tool 'app:«pw»@tcp(db)/shop' 'Server=db;PWD=«a»;Uid=me' "host=db password='«a b»' user=me"`,
    `mysql -uroot -p«a» -P 3306 -e "create user a identified by '«b»'"`,
    'redis-cli -h mongo -p 6379 -a «a» ping; mongodump -p «b»; sqlcmd -P «c»; ldapsearch -w «d»',
    'curl -sSu me:«a» h; curl --user=me:«b» h; docker login -u me -p «c»; kubectl exec db -- mysql -p«d»',
    'sshpass -p «a» ssh -p 22 host',
    'cat <<E\npassword: «a»\n{"token":"«b»"}\nE',
    '# token=«a»\ntool --token «b»',
  ])('is hidden in %s', (example) => expectHidden(example));

  it.each([
    'ssh -p 22 mongo; ssh mongo -p 22; psql -p 5432 --password shop; mysql -p shop; mkdir -p a; sort --key 2,2',
    'PASSWORD_FILE=a SSH_ASKPASS=b PWD=c OLDPWD=d PGPASSFILE=e TOKEN_URL=f GPG_KEY=g tool',
    'restic --password-command cat --password-file a --password-stdin b --no-password c --token --verbose',
    'GOOGLE_APPLICATION_CREDENTIALS=/var/run/key.json ALLOW_EMPTY_PASSWORD=yes ffmpeg -pass 1 -af lowpass=300',
    'curl http://auth:8080/a@b https://me@host/ ssh://git@host:22/a registry/token:latest -u me',
    `tool https://${LONG_TOKEN.slice(1)}@h ssh://deployment-service-account@h ftp://nightlyReportReader2@h`,
    'TOKEN_SERVICE_HOST=a SECRET_NAME=b PASSWORD_MIN_LENGTH=12 WEBHOOK_URL=http://h/api/v2/alerts tool --hook a1b2',
    'AWS_ACCESS_KEY_ID=a DB_PASS_FILE=b tool ftp://k8s-backup-operator@h ftp://s3backup-production@h',
    'sudo -u mysql mkdir -pv a; sudo ldapsearch -H mysql -pa; aws configure set region eu; grep token a',
    'tool auth:8080 token:8443/a token:latest secret:v1.2-alpine shop-auth:3f2b8c1 me@token:a1 registry/password:a1',
    'tool auth:clear-resets secret:rotate_all arn:aws:secretsmanager:eu:1:secret:db-Ab12 Password::Check secret:/data',
    'echo a; echo b || docker login --password-stdin < c',
    'PGPASSWORD=$PW tool --token "${TOKEN}" --password= --secret "$(cat /run/a)"',
  ])('is not found in %s', (example) => expectHidden(example));

  it('is a whole argument of a program that is no shell', () => {
    expectHidden([
      'env',
      'PGPASSWORD=«a;b c»',
      'curl',
      '-H',
      'Authorization: Basic «YQ==»',
      '--token',
      '«$(a b)»',
    ]);
  });
});

it.each([
  'PGPASSWORD=«x»;id',
  'tool --password=$(id) --token=«a»`id`«b» --secret="«a»$(id -u)" --pass «a»|id',
  String.raw`tool --password='«a»'«\'»'«b»' --token=«a\ b\;c» --secret "«a\"b\$c»"`,
  'tool --password=${PW:-«a»} --token=«a»>out',
  'nice --password id; tool --password; id',
  `su app -c 'PGPASSWORD=«x»;id'; ssh host "mysql -p'«a;b»' shop; id"`,
  String.raw`bash -lc "sh -c \"tool --token='«a b»' && id\""`,
  `python3 -c 'token=«f»("id")'`,
  // In each of these, a shell runs `id`, although it seems to stand in the quotes of a value.
  "tool # TOKEN='\nid\n'",
  "cat <<E\nTOKEN='\nE\nid\n'",
  String.raw`tool --token=$'\'';id;'`,
  "echo `tool TOKEN='`;id;`'`",
  'echo `tool TOKEN=\\`id\\``',
  'echo "$(case a in a) TOKEN=«x»;id;; esac)"',
  "echo $((TOKEN='$(id)'))",
  'tool --token="$\\\n(id)"',
])('syntax and programs stay in %s', (example) => expectHidden(example));

describe('a quoted text', () => {
  it.each([
    'echo TEXT | sh',
    'printf %s TEXT | tee log | sudo bash -s a',
    '(date; printf TEXT) | ssh host sh -',
    'bash <<< TEXT',
    'echo TEXT | bash -euo pipefail',
    'echo TEXT |& sh',
    'echo TEXT |\n sh',
    'echo TEXT | (sh)',
    '{ echo TEXT; date; } | sh',
    '. <(echo TEXT)',
    'printf TEXT a | sh',
    'bash <(echo TEXT)',
    'sh -c "$(echo TEXT)"',
    'eval `echo TEXT`',
  ])('shows its program and host in %s', (form) => {
    expectHidden(form.replace('TEXT', "'TOKEN=«x»; curl host'"));
  });

  it('ends a value at a printed line break, unless the environment has that in a value', () => {
    expectHidden(String.raw`printf 'TOKEN=«x»\ncurl host\n' | sh`);
    const known = toKnown(String.raw`TOKEN=Open\nsesame`);
    expectHidden(String.raw`echo 'notify "«Open\nsesame»"' | sh`, { known });
  });

  it.each([
    '/app/retry TEXT | sh',
    'echo TEXT; { date; } | sh',
    'echo TEXT | jq .',
    'echo TEXT | sh /app/unlock.sh',
    'echo TEXT | sh -c cat',
    'echo TEXT > a; sh',
    `printf 'tool "%s"' TEXT | sh`,
  ])('may be a passphrase in %s', (form) => expectHidden(form.replace('TEXT', "'TOKEN=«open sesame»'")));
});

describe('a credential by its value', () => {
  it.each([
    `GITHUB_PAT=«${TOKEN}»`,
    `PGPASSWORD_STANDBY=«${TOKEN}»`,
    `SLACK_WEBHOOK_URL=https://h/«services/T1/${TOKEN}»`,
    `WEBHOOK_URL_ALERTS=https://h/«${TOKEN}»`,
    `WEBHOOK_SLACK_URL=https://h/«${TOKEN}»`,
    `DEPLOY_HOOK_URL=https://h?«id=${TOKEN}»`,
    'WEBHOOK_URL=https://receiver.example/api/alerts',
    `REPORT_URL=https://h/${TOKEN}`,
  ])('is taken from %s', (variable) => {
    const known = toKnown(variable.replaceAll(/[«»]/g, ''));
    expectHidden(variable.replace(/^\w+=/, 'notify '), { known });
  });

  it.each([`REPOSITORY=https://${LONG_TOKEN}@h/a`, `CACHE=redis://${LONG_TOKEN}@h`])(
    'is the user of %s',
    (variable) => expectHidden(`notify «${LONG_TOKEN}»`, { known: toKnown(variable) }),
  );

  const known = toKnown(
    `API_TOKEN=${TOKEN}\n`,
    "DB_PASSWORD=it's a secret",
    'DATABASE_URL=postgres://application:Url%40Pass1@database.shop/shop',
    'JAVA_OPTS=-Dssl.password=JavaPass99 -Xmx1g',
    'POSTGRES_PASSWORD=postgres',
    'PIN_SECRET=Ab1234',
    'TOKEN_FILE=Token-File.txt',
    'BUCKET=Backups-2024',
  );

  it.each([
    `notify «${TOKEN}» https://h/bot«${TOKEN}»/send > «${TOKEN}»`,
    String.raw`notify '«it»'«\'»'«s a secret»' "«it's a secret»"`,
    'notify «Url@Pass1» «Url%40Pass1» «JavaPass99» application database.shop',
    'notify postgres Ab1234 Token-File.txt Backups-2024',
    `${TOKEN} a; env ${TOKEN}; ssh host notify «${TOKEN}»`,
  ])('is hidden in %s', (example) => expectHidden(example, { known }));

  it('is hidden where an application has not quoted it', () => {
    expectHidden('notify «open» «sesame»', { known: toKnown('PASSWORD=open sesame') });
  });

  it.each([
    `notify «${TOKEN.slice(0, 5)}»`,
    "tool --token '«a b»",
    'psql postgres://app:«pa»',
    'git clone https://«Rw4zXq2LmVb77tk9»',
    `curl -d '{"token":"«a»`,
  ])('is hidden at the cut of %s', (example) => expectHidden(example, { known, isCut: true }));

  it('is in no log and no JSON', () => {
    expect(JSON.stringify(known) + inspect(known, { showHidden: true })).not.toContain(TOKEN);
  });

  it.each([
    ['values', 65, (index: number) => `TOKEN_${index}=Secret-${index}`],
    ['URLs', 400, () => 'URL=https://user:Secret-1@example.org/'],
  ])('is hidden after many %s', (_, length, create) => {
    const large = toKnown(...Array.from({ length }, (_each, index) => create(index)), `DSN=a://b:${TOKEN}@c`);
    expectHidden(`notify «${TOKEN}»`, { known: large });
  });
});

describe('the redaction mark', () => {
  it.each([
    ['--token=a', String.raw`--token=\{redacted}`],
    ["--token='a b'", String.raw`--token='\{redacted:quoted}'`],
    ['--token="a!b"', String.raw`--token="\{redacted:wide}"`],
    ['--token=a!b', String.raw`--token=\{redacted:unfit}`],
    ['--token=+a', String.raw`--token=\{redacted:signed}`],
    [TOKEN, String.raw`\{redacted:env}`],
    [`--token=${TOKEN}`, String.raw`--token=\{redacted}`],
  ])('of %s is %s', (word, recorded) => {
    expect(record(['sh', '-c', `tool ${word}`], { known: toKnown(`TOKEN=${TOKEN}`) })[2]).toBe(
      `tool ${recorded}`,
    );
  });

  it.each([String.raw`\{redacted}`, String.raw`\\{redacted}`, String.raw`\x00{redacted}`])(
    'is not forged by %s',
    (text) => {
      const [, forged = '', real = ''] = record(['tool', text, '--token=a']).map(parseRecordedArgument);
      expect([forged, hasMark(forged), hasMark(real)]).toEqual([text, false, true]);
    },
  );
});

it('redacts bytes that are not UTF-8, and keeps the others', () => {
  const bytes = Buffer.from('tool\0\xff\0--token=a\xc3\0', 'latin1');
  expect(redactArguments(bytes, { executablePath: '/tool', isCut: true, known: toKnown() })).toEqual({
    arguments: ['tool', String.raw`\xff`, String.raw`--token=\{redacted:wide}`],
  });
});

it('withholds the arguments if the environment is not known, or if their marks fit no record', () => {
  const exec = { executablePath: '/bin/sh', isCut: false, known: 'unknown' } as const;
  expect(redactArguments(Buffer.from('sh\0-c\0a\0'), exec)).toEqual({ argumentsTruncated: true });
  expect(redactArguments(Buffer.from('sh\0'), exec)).toEqual({ arguments: ['sh'] });
  expect(record(['sh', '-c', `a --token=${"!' '".repeat(240)}`])).toEqual([]);
});
