// The use of the images of own-shell-recipes.ts.
import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { shellCommandIn } from '@runtime-enforcer/api/shell/shell-entry';
import { type Application, toPostgresSession } from '../../harness/images/application-clients.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { WITH_OWN_SHELLS } from './applications.ts';
import { request, send } from './clients.ts';
import { INJECTED_OUTPUT, type Running, type Scenario } from './scenario.ts';

const [postgresql, pm2, celery, php, airflow] = WITH_OWN_SHELLS;
const POSTGRES = '/usr/lib/postgresql/17/bin/postgres';

export const OWN_SHELL_SCENARIOS: readonly Scenario[] = [
  {
    application: php,
    program: '/usr/sbin/apache2',
    startShell: async () => await mustPing('localhost'),
    async rehearse() {
      for (const host of ['127.0.0.1', '127.0.0.2', 'guest']) await mustPing(host);
      assert.match(await ping('guest; id'), INJECTED_OUTPUT);
    },
    work: async () => await mustPing('127.0.0.9'),
    needs: { kind: 'texts', entries: ['ping -c1 {}{}?'], leftOut: ['ping -c1 guest; id'] },
    injections: ['localhost; id', 'localhost && id', 'localhost | id', 'localhost\nid'].map(
      (host) => async () => await ping(host),
    ),
  },
  {
    application: postgresql,
    program: POSTGRES,
    volumes: ['/var/lib/postgresql/data'],
    rehearse: async ({ data }) => await mustArchive(data, 1),
    work: async ({ data }) => await mustArchive(data, 10),
    needs: {
      kind: 'texts',
      entries: [
        /postgres" --boot /,
        /postgres" --check /,
        /postgres" --single /,
        /postgres" -V$/,
        /^exec .*postgres" -D /,
        'locale -a',
        'test ! -f /data/{}{} && cp pg_wal/{}{} /data/{}{}',
      ],
    },
    injections: ['id', 'test ! -f /data/a && cp pg_wal/a /data/a; id'].map((text) => async () => {
      const query = `CREATE TEMP TABLE t (line text); COPY t FROM PROGRAM '${text}'; TABLE t`;
      return await send(postgresql, toPostgresSession(query));
    }),
  },
  {
    application: pm2,
    program: '/usr/bin/node',
    async rehearse({ violations }) {
      const hasBoth = async () =>
        (await violations()).some((line) => shellCommandIn(line.arguments) === 'getconf PAGESIZE') ||
        undefined;
      await eventually('pm2 has measured its process', hasBoth);
    },
    needs: { kind: 'texts', entries: ['getconf {}{}?'] },
    injections: [async () => await list(pm2, '; id')],
  },
  {
    // Its `uname -p` is busybox, and no shell.
    application: celery,
    program: '/usr/bin/python3.13',
    needs: { kind: 'nothing' },
    injections: [async () => await list(celery, '; id')],
  },
  {
    application: airflow,
    program: '/usr/bin/python3.13',
    startShell: async (running) => await mustExport(running, 'orders'),
    async rehearse(running) {
      for (const table of ['customers', 'invoices']) await mustExport(running, table);
    },
    work: async (running) => await mustExport(running, 'returns_2031'),
    needs: {
      kind: 'texts',
      entries: ['set -euo pipefail\nmkdir -p /data/exports\ntouch /data/{}{}\nls /data/exports | wc -l'],
    },
    // The result of a task is the last line of its output.
    injections: ['a; id; exit', 'a\nid\nexit', 'a$(id >&2); exit'].map(
      (table) => async () => String(await request(airflow, { table })),
    ),
  },
];

async function mustExport({ data }: Running, table: string): Promise<void> {
  assert.match(String(await request(airflow, { table })), /^\d+$/);
  assert.ok((await readdir(`${data}/exports`)).includes(table));
}

async function list(application: Application, name: string): Promise<string> {
  return String(await request(application, { name }));
}

async function ping(host: string): Promise<string> {
  return String(await request(php, { host }));
}

async function mustPing(host: string): Promise<void> {
  assert.match(await ping(host), /1 packets transmitted, 1 received/);
}

/** Completes segments of the write-ahead log, and waits until the archive has each of them. */
async function mustArchive(archive: string, count: number): Promise<void> {
  const query = "INSERT INTO words VALUES ('more'); SELECT pg_walfile_name(pg_switch_wal() - 1)";
  const segments = new Set<string>();
  for (let index = 0; index < count; index++) {
    const response = await send(postgresql, toPostgresSession(query));
    segments.add(/[\dA-F]{24}/.exec(response)?.[0] ?? assert.fail(response));
  }
  assert.equal(segments.size, count);
  const isArchived = async () => segments.isSubsetOf(new Set(await readdir(archive))) || undefined;
  await eventually(`the archive has ${[...segments].join(', ')}`, isArchived);
}
