// Types the commands of "Run in production" with workloads that pass the values of a Secret to shells, and then searches
// for those values. The clients that the shells start are empty scripts.

import { mkdir, readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { startUi } from '../../harness/plugin/ui-process.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { pageSections } from '../../harness/whole-cluster/page-player.ts';
import { blocksOf, PageReader } from './page-reader.ts';

const SECTIONS = [
  ...(await pageSections('operate/install.md')),
  ...(await pageSections('guides/restrict-a-cluster.md')),
  ...(await pageSections('guides/production.md')).filter(({ title }) => title === 'Evidence for an audit'),
];
const PLUGIN = 'kubectl runtime-enforcer';
const SEEN = { timeout: STARTS_MS, interval: 3_000 };
/** Every value of the Secret begins with this. */
const SECRET = 'Zq7Xk2Vb';
const MARK = '{redacted';
/** It leaves any quoting. */
const INJECTION = encodeURIComponent("$(id)'$(id)'");
/** By workload. FILE is a value of the mounted Secret. ENV and HOOK are those of API_TOKEN and CHAT_WEBHOOK_URL. */
const FORMS = {
  backup: [
    'PGPASSWORD=FILE pg_dump -h db shop > /tmp/shop.sql',
    'pg_dump postgres://app:FILE@db/shop',
    "mysql -uroot -p'FILE' shop",
    'redis-cli -a FILE save',
  ],
  hooks: [
    'curl -H "Authorization: Bearer FILE" http://api/a',
    "curl -s 'http://api/b?token=FILE&page=1'",
    `curl -d '{"user":"app","password":"FILE"}' http://api/c`,
    'curl -u app:FILE http://api/d',
    'notify --api-key=FILE',
    'git clone https://FILE@git/site.git',
    'curl -X POST HOOK',
  ],
  positional: ['notify ENV done'],
};

const started = useCluster('other');
const reader = new PageReader(started);

/** Leaves out the commands for the page's own example. As the page says, a try needs no week. */
async function typeSections(...titles: readonly string[]): Promise<void> {
  const sections = SECTIONS.filter(({ title }) => titles.includes(title));
  expect(sections).toHaveLength(titles.length);
  for (const part of sections.flatMap(({ parts }) => parts)) {
    if (typeof part === 'string' || /\bweb\b/.test(part.command)) continue;
    await reader.type(
      part.command
        .replace('--ready-after 7d', '--ready-after 0')
        .replace(/--from-violations -A --wait/, '$& --yes'),
    );
  }
}

/** For what does not belong in the notes: long output, and the Secret. */
async function read(command: string): Promise<string> {
  const { user } = started().cluster;
  const { code, stdout, stderr } = await user.command(command, { cwd: user.directory });
  expect(code, stderr).toBe(0);
  return stdout;
}

async function writeSecret(version: string): Promise<void> {
  const values = [
    `file=${SECRET}-mounted${version}`,
    `variable=${SECRET}-variable${version}`,
    `webhook=https://chat/hooks/${SECRET}-hook${version}`,
  ].map((value) => `--from-literal=${value}`);
  await read(
    `kubectl -n other create secret generic app ${values.join(' ')} --dry-run=client -o yaml | kubectl apply -f -`,
  );
}

async function expectOfEachForm(addition: string, result: 0 | 'denied'): Promise<void> {
  for (const [name, forms] of Object.entries(FORMS)) {
    await reader.type(`kubectl -n other rollout status deployment/${name}`);
    const answer = await reader.type(
      `kubectl get --raw "/api/v1/namespaces/other/services/${name}:8080/proxy/${addition}"`,
    );
    expect(JSON.parse(answer)).toEqual(forms.map(() => result));
  }
}

async function readPage(): Promise<string> {
  const ui = await startUi(await started().cluster.user.environment(), '--no-browser');
  onTestFinished(ui.stop);
  const { origin, hash } = new URL(ui.url);
  const headers = { authorization: `Bearer ${hash.replace('#token=', '')}` };
  const views = ['overview', 'violations', 'cluster&name=only-images', 'policy&name=cluster-policy'];
  for (const name of Object.keys(FORMS))
    views.push(`workload&name=Deployment/${name}`, `proposal&name=deploy-${name}`);
  let text = '';
  for (const view of views)
    text += await (await fetch(`${origin}/api/view?namespace=other&view=${view}`, { headers })).text();
  return text;
}

/** Each place must have a redaction mark, which shows that the search reads what the arguments reach. */
async function expectNoSecret(): Promise<void> {
  const listable = (await read('kubectl api-resources --verbs=list -o name')).trim().split('\n');
  const kinds = listable.filter((kind) => kind !== 'secrets' && kind !== 'componentstatuses');
  const pods = 'kubectl -n runtime-enforcer get pods -o name';
  const directories = ['/var/lib/runtime-enforcer', '/run/runtime-enforcer'];
  const places = {
    objects: () => read(`kubectl get ${kinds.join()} -A -o json`),
    logs: () =>
      read(`for pod in $(${pods}); do kubectl -n runtime-enforcer logs --all-containers "$pod"; done`),
    node: () => started().cluster.node.read('grep', '-ra', '-e', SECRET, '-e', MARK, ...directories),
    page: readPage,
    terminal: () => Promise.resolve([...reader.printed.values()].join('\n')),
  };
  for (const [place, search] of Object.entries(places)) {
    const lines = (await search()).split('\n');
    expect(
      lines.filter((line) => line.includes(MARK)),
      place,
    ).not.toEqual([]);
    expect(
      lines.filter((line) => line.includes(SECRET)),
      place,
    ).toEqual([]);
  }
}

beforeAll(async () => {
  const { cluster } = started();
  await reader.prepare();
  const dist = join(cluster.user.directory, 'images/dist');
  await mkdir(dist, { recursive: true });
  await rename(await writeTestValues(cluster, { certificates: {} }), join(dist, 'values.yaml'));
  const [values = ''] = await blocksOf('operate/install.md', 'yaml');
  await reader.write('production.yaml', `${values}\nlearning: { commands: true }\n`);
});

it('installs, and records the shell commands', async () => {
  await typeSections('Check the nodes', 'Install the chart', '1. Monitor and record');
  await writeSecret('1');
  const template = await readFile(join(import.meta.dirname, 'secret-users.yaml'), 'utf8');
  for (const [name, forms] of Object.entries(FORMS)) {
    await reader.write(
      'app.yaml',
      template.replaceAll('NAME', name).replace('FORM_LINES', JSON.stringify(forms.join('\n'))),
    );
    await reader.type('kubectl -n other apply -f app.yaml');
  }
  await expectOfEachForm('', 0);
  await reader.type(`${PLUGIN} violations -A`, [
    `0 denied (ACTION protect), ${Object.values(FORMS).flat().length} reported (ACTION monitor).`,
  ]);
  await expect.poll(() => read('kubectl -n other get workloadpolicyproposals -o json'), SEEN).toContain(MARK);
});

it('shows no value of the Secret during the recording', expectNoSecret);

it('allows the shell commands, the positional one by its own command, and denies', async () => {
  await typeSections('2. Allow what the applications need');
  const [, own = 'false'] =
    /as a host or a file:\n *(.*)/.exec(await reader.type(`${PLUGIN} violations -A`)) ?? [];
  await reader.type(`${own} --wait`);
  await typeSections('3. Protect what is ready');
  await reader.type(
    `${PLUGIN} workloads -n other -o csv`,
    Object.keys(FORMS).map((name) => `other,Deployment,${name},1,protected,…,limited…`),
  );
});

it('serves each form after a rotation, and denies an injection into each', async () => {
  await writeSecret('2.rotated');
  await reader.type('kubectl -n other rollout restart deployment');
  await expectOfEachForm('', 0);
  expect(await read('kubectl -n other exec deploy/backup -- cat /secret/file')).toContain('rotated');
  await expectOfEachForm(INJECTION, 'denied');
  await reader.type(`${PLUGIN} violations -A`, [
    `${Object.values(FORMS).flat().length} denied (ACTION protect), …`,
  ]);
});

it('exports no value and no redaction mark, and shows no value at the end', async () => {
  await typeSections('4. Export the policy', 'Evidence for an audit');
  const exported = await readFile(
    join(started().cluster.user.directory, 'policies/cluster_only-images.yaml'),
    'utf8',
  );
  expect(exported).toContain('PGPASSWORD={}{} pg_dump');
  expect(exported).toContain('PGPASSWORD=-{}{}? pg_dump');
  expect(exported).toContain('git clone https://{}@git/site.git');
  expect(exported).toContain('curl -X POST https://chat/{}{}');
  expect(exported).not.toMatch(new RegExp(`${SECRET}|redacted`));
  await expectNoSecret();
});
