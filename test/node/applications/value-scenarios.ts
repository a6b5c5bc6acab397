// The use of the images of value-recipes.ts. A trial sees plain values, and the others follow after its adoption.
import assert from 'node:assert/strict';
import { createHash, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { Application } from '../../harness/images/application-clients.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { PICTURES, REPOSITORIES, WITH_VALUES } from './applications.ts';
import { request, send } from './clients.ts';
import type { Running, Scenario } from './scenario.ts';

const SLOW_BUDGET_MS = 300_000;
const [nagios, zabbix, gitweb, , mediawiki, ansible, phpUpload, pythonUpload, rubyUpload] = WITH_VALUES;
const PYTHON = '/usr/bin/python3.13';
const COMMAND_FILE = 'nagios.cmd';
const CONTENT = 'an upload';

export const VALUE_SCENARIOS: readonly Scenario[] = [
  {
    application: nagios,
    program: '/usr/sbin/nagios4',
    async awaitReady({ data }) {
      const hasCommandFile = () => Promise.resolve(existsSync(join(data, COMMAND_FILE)) || undefined);
      await eventually('Nagios accepts commands', hasCommandFile, SLOW_BUDGET_MS);
    },
    startShell: async (running) =>
      await mustNotify(running, 'SERVICE_CHECK_RESULT;web;HTTP;2', 'no response'),
    async rehearse(running) {
      await mustNotify(running, 'SERVICE_CHECK_RESULT;web;Disk;1', 'DISK WARNING - 9% free');
      await mustNotify(running, 'SERVICE_CHECK_RESULT;mail;SMTP;2', 'connection refused');
    },
    async work(running) {
      await mustNotify(running, 'SERVICE_CHECK_RESULT;db;Free space;2', "/home/O'Brien und Müller (0% frei)");
      await mustNotify(running, 'SERVICE_CHECK_RESULT;db;Free space;0', 'DISK OK');
      await mustNotify(running, 'HOST_CHECK_RESULT;mail;1', 'PING CRITICAL - packet loss = 100%');
    },
    needs: { kind: 'texts', entries: ['/usr/bin/printf "%b" {}{} | /usr/bin/mail -s {}{} {}{}?'] },
    injections: [async (running) => await notify(running, 'SERVICE_CHECK_RESULT;web;HTTP;2', '$(id)')],
  },
  {
    application: zabbix,
    program: '/usr/sbin/zabbix_agentd',
    startShell: async () => await mustMeasure('disk.free[/]', /^\d+$/),
    async rehearse() {
      await mustMeasure('disk.free[/data]', /^\d+$/);
      for (const name of ['www', 'mail']) await mustMeasure(`directory.files[/srv/${name}]`, /^0$/);
    },
    async work() {
      await mustMeasure('disk.free[/srv/Jörg]', /^\d+$/);
      await mustMeasure("directory.files[/srv/O'Brien/My Files]", /^1$/);
    },
    needs: { kind: 'texts', entries: ["df -P {}{} | awk 'NR == 2 { print $4 }'", 'ls /srv/{}{} | wc -l'] },
    injections: ['disk.free[/; id; df]', 'directory.files[/srv/$(id >&2)]'].map(
      (key) => async () => await measure(key),
    ),
  },
  {
    application: gitweb,
    program: '/usr/bin/perl',
    startShell: async () => await mustGetSnapshot(REPOSITORIES[0]),
    rehearse: async () => await mustGetSnapshot(REPOSITORIES[1]),
    async work() {
      for (const repository of REPOSITORIES.slice(2)) await mustGetSnapshot(repository);
    },
    needs: {
      kind: 'texts',
      entries: [
        '"/usr/bin/git" --version',
        "'/usr/bin/git' --git-dir=/srv/{}{} 'archive' '--format=tar' --prefix={}{} 'HEAD' | 'gzip' '-n'",
      ],
      hasEntryByHand: true,
    },
    injections: [async () => String(await request(gitweb, { theme: 'dark;id' }))],
  },
  {
    ...toUploadScenario(phpUpload, '/usr/bin/php8.4'),
    async rehearse(running) {
      await mustConfirmUpload(running, 'photo.jpg', 'ann@example.org');
      await mustConfirmUpload(running, 'notes.txt', 'bob@example.org');
    },
    async work(running) {
      await mustUploadUnseen(phpUpload);
      await mustConfirmUpload(running, 'plan.pdf', 'cem+files@mail.example');
    },
    needs: {
      kind: 'texts',
      entries: ['/usr/sbin/sendmail -t -i -f{}{}', 'head -c 4096 /data/{}{} | sha256sum'],
    },
  },
  toUploadScenario(pythonUpload, PYTHON),
  toUploadScenario(rubyUpload, '/usr/bin/ruby3.3'),
  {
    application: mediawiki,
    program: '/usr/bin/php8.4',
    startShell: async () => await mustGetThumbnail(PICTURES[0]),
    rehearse: async () => await mustGetThumbnail(PICTURES[1]),
    work: async () => await mustGetThumbnail(PICTURES[2]),
    needs: { kind: 'shell' },
    injections: [],
  },
  {
    application: ansible,
    program: PYTHON,
    startShell: async (running) => await mustCreateDirectory(running, randomUUID()),
    work: async (running) => await mustCreateDirectory(running, "O'Brien in Köln"),
    needs: { kind: 'shell' },
    writtenScript: /^\/root\/\.ansible\/tmp\/ansible-tmp-[\d.-]+\/AnsiballZ_file\.py$/,
    injections: [],
  },
];

/** Submits the result of a check. Returns its mail, or nothing once the mail command is denied. */
async function notify(
  { data, mailbox, violations }: Running,
  check: string,
  output: string,
): Promise<string> {
  const tag = randomUUID();
  await writeFile(
    join(data, COMMAND_FILE),
    `[${Math.floor(Date.now() / 1_000)}] PROCESS_${check};${output} ${tag}\n`,
  );
  const poll = async () => {
    const denied = (await violations()).filter(({ action }) => action === 'protect');
    if (JSON.stringify(denied).includes(tag)) return '';
    return mailbox.messages.find((message) => message.includes(tag));
  };
  return await eventually(`the notification of ${check}`, poll, SLOW_BUDGET_MS);
}

async function mustNotify(running: Running, check: string, output: string): Promise<void> {
  assert.ok((await notify(running, check, output)).includes(output), `no mail with ${output}`);
}

/** Asks Zabbix's agent for an item. Each message has a header of 13 bytes, with its length. */
async function measure(key: string): Promise<string> {
  const header = Buffer.from('ZBXD\x01\0\0\0\0\0\0\0\0', 'latin1');
  header.writeUInt32LE(Buffer.byteLength(key), 5);
  const response = await send(zabbix, Buffer.concat([header, Buffer.from(key)]).toString('latin1'));
  return response.slice(header.length);
}

async function mustMeasure(key: string, value: RegExp): Promise<void> {
  assert.match(await measure(key), value);
}

/** The file of each repository holds the repository's name. */
async function mustGetSnapshot(repository: string): Promise<void> {
  const archive = await request(gitweb, { p: repository, a: 'snapshot', h: 'HEAD', sf: 'tgz' });
  assert.ok(gunzipSync(archive).includes(`${repository}\n`));
}

/** Each call asks for a new width, because MediaWiki keeps its thumbnails. */
async function mustGetThumbnail(name: string): Promise<void> {
  const width = 20 + (Math.floor(performance.now() / 1_000) % 150);
  const picture = await request(mediawiki, { f: name, width: String(width) }, { path: '/thumb.php' });
  assert.equal(picture.toString('latin1', 1, 4), 'PNG', String(picture));
  assert.equal(picture.readUInt32BE(16), width);
}

async function mustCreateDirectory({ data }: Running, directory: string): Promise<void> {
  const output = String(await request(ansible, { directory }));
  assert.ok(existsSync(join(data, directory)), output);
}

function toUploadScenario(application: Application, program: string): Scenario {
  const bytes = '1 /dev/null; id; head -c 1';
  return {
    application,
    program,
    startShell: async () => await mustUpload(application, { name: 'report.pdf' }),
    rehearse: async () => await mustUpload(application, { name: 'photo.jpg' }),
    work: async () => await mustUploadUnseen(application),
    needs: { kind: 'texts', entries: ['head -c 4096 /data/{}{} | sha256sum'] },
    injections: [async () => String(await request(application, { name: 'a', bytes }, { body: CONTENT }))],
  };
}

async function mustUpload(application: Application, query: Readonly<Record<string, string>>): Promise<void> {
  const response = String(await request(application, query, { body: CONTENT }));
  assert.equal(response.trim(), `${createHash('sha256').update(CONTENT).digest('hex')}  -`, query['name']);
}

async function mustUploadUnseen(application: Application): Promise<void> {
  for (const name of ['My Report.pdf', "O'Brien.txt", 'Müller.png', '报告 (2).doc', 'a; id $(id).txt'])
    await mustUpload(application, { name });
}

async function mustConfirmUpload({ mailbox }: Running, name: string, sender: string): Promise<void> {
  await mustUpload(phpUpload, { name, sender });
  assert.ok(mailbox.messages.at(-1)?.includes(`MAIL FROM:<${sender}>`), `no mail from ${sender}`);
}
