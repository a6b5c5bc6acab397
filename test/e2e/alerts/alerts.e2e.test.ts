import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { documentBlocks } from '../../harness/checks/document-blocks.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { startAlertmanager } from '../../harness/telemetry/prometheus.ts';
import { type ControllerScrape, scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { CONTROLLERS, install } from '../../harness/whole-cluster/installation.ts';
import { createKubectlUser, STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { collectorCount, podsOf, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import { deployment, SHELL } from '../../harness/whole-cluster/workload.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const NAMESPACES = ['shop', 'blog'];
const WORKLOAD = 'deployment/web';
const NOTIFIED_MS = 120_000;

const guide = documentBlocks(await readFile(join(REPOSITORY, 'docs/guides/alert-a-team.md'), 'utf8'));
const blockWith = (text: string): string =>
  guide.find((block) => block.text.includes(text))?.text ??
  expect.fail(`the guide has no block with ${text}`);
const VALUES = parse(blockWith('serviceMonitor:')) as object;
const TEAM_CONFIG = blockWith('kind: AlertmanagerConfig');

interface TeamSpec {
  readonly route: {
    readonly matchers: readonly {
      readonly name: string;
      readonly matchType: string;
      readonly value: string;
    }[];
    readonly groupBy: readonly string[];
    readonly groupWait: string;
    readonly repeatInterval: string;
  };
  readonly receivers: readonly {
    readonly slackConfigs: readonly {
      readonly sendResolved: boolean;
      readonly title: string;
      readonly text: string;
    }[];
  }[];
}

/** The messages that arrived, each with the namespace of the team. */
const messages: { readonly namespace: string; readonly title: string; readonly text: string }[] = [];
const chat = createServer((request, response) => {
  void json(request).then((body) => {
    for (const { title, text } of (body as { attachments: { title: string; text: string }[] }).attachments)
      messages.push({ namespace: request.url?.slice(1) ?? '', title, text });
    response.end('ok');
  });
});

const started = useCluster('shop');
const cleanUp = new AsyncDisposableStack();
let prometheus: ControllerScrape;

/** What the Prometheus operator makes of the guide's AlertmanagerConfig in each namespace: a route for that namespace. */
function toAlertmanagerConfig(chatUrl: string): object {
  const { route, receivers } = (parse(TEAM_CONFIG) as { spec: TeamSpec }).spec;
  const matchers = route.matchers.map(({ name, matchType, value }) => `${name}${matchType}"${value}"`);
  const routes = NAMESPACES.map((namespace) => ({
    receiver: namespace,
    matchers: [...matchers, `namespace="${namespace}"`],
    group_by: route.groupBy,
    group_wait: route.groupWait,
    repeat_interval: route.repeatInterval,
    // A short interval shows every end and every new start of an alert.
    group_interval: '1s',
  }));
  const teams = NAMESPACES.map((name) => ({
    name,
    slack_configs: receivers[0]?.slackConfigs.map(({ sendResolved, title, text }) => ({
      api_url: `${chatUrl}/${name}`,
      send_resolved: sendResolved,
      title,
      text,
    })),
  }));
  return { route: { receiver: 'discard', routes }, receivers: [{ name: 'discard' }, ...teams] };
}

beforeAll(async () => {
  const { cluster, operator, tenant } = started();
  await installForeignResources(cluster.plane.admin.client, printProgress);
  await install(cluster, { ...VALUES, telemetry: { collectorStrategy: 'none' } });
  await waitForAgent(operator);
  await operator.kubectl('create namespace blog');
  for (const namespace of NAMESPACES)
    await createKubectlUser(cluster, namespace).kubectl('apply -f -', deployment('web', 'app'));
  await tenant.kubectl('apply --validate=strict -f -', TEAM_CONFIG);
  for (const namespace of NAMESPACES)
    await createKubectlUser(cluster, namespace).kubectl(`rollout status ${WORKLOAD} ${STARTS}`);
  const protecting = ['runtime-enforcer', 'protect', 'cluster', '--mode', 'protect', '--yes'];
  expect(await cluster.user.kubectl(protecting, { limitMs: STARTS_MS })).toMatchObject({ code: 0 });

  await once(chat.listen(0, '127.0.0.1'), 'listening');
  cleanUp.use(chat);
  const chatUrl = `http://127.0.0.1:${(chat.address() as AddressInfo).port}`;
  const alertmanager = await startAlertmanager(cluster.user.directory, toAlertmanagerConfig(chatUrl));
  cleanUp.defer(() => alertmanager.stop());
  prometheus = await scrapeController(started(), alertmanager.address);
  cleanUp.defer(() => prometheus.stop());
  await awaitLeader();
});
afterAll(() => cleanUp.disposeAsync());

/** Waits until Prometheus has the violations from a controller that is not terminating. */
async function awaitLeader(): Promise<void> {
  const isScraped = async (): Promise<true | undefined> => {
    await prometheus.discover();
    const pods = (await podsOf(started().operator, 'controller')).map(({ metadata }) => metadata.name);
    const leaders = await prometheus.query('runtime_enforcer_controller_violations_synced == 1');
    return leaders.some(({ pod = '' }) => pods.includes(pod)) || undefined;
  };
  await eventually('Prometheus scrapes the leader', isScraped, STARTS_MS);
}

/** Copies a program into the container, lets a shell start it, and waits for a message that names it. */
async function dropProgram(namespace: string, path: string): Promise<void> {
  const tenant = createKubectlUser(started().cluster, namespace);
  const { text } = await tenant.exec(WORKLOAD, SHELL, '-c', `/usr/bin/cp /usr/bin/true ${path} && ${path}`);
  expect(text).toMatch(/operation not permitted/i);
  const startMs = performance.now();
  await eventually(
    `a message names ${path}`,
    () => messages.find(({ title }) => title.includes(path)),
    NOTIFIED_MS,
  );
  await note(`the message on ${path} arrived after ${Math.round((performance.now() - startMs) / 1_000)} s`);
}

const titles = (): string[] => messages.map(({ namespace, title }) => `${namespace}: ${title}`);
const MINER = 'shop: [critical] Denied /tmp/miner in Deployment shop/web';
const SCANNER = 'blog: [critical] Denied /tmp/scanner in Deployment blog/web';
const PROXY = 'shop: [critical] Denied /tmp/proxy in Deployment shop/web';

it("without a collector, sends the guide's message to the team of the namespace alone", async () => {
  await dropProgram('shop', '/tmp/miner');
  expect(titles()).toEqual([MINER]);
  const words = (text: string): string => text.trim().replace(/\s+/g, ' ');
  expect
    .soft(words(`${messages[0]?.title} ${messages[0]?.text}`))
    .toBe(words(blockWith('[critical] Denied')));
});

it('names a command that explains the denial', async () => {
  const [, command = ''] = /run: kubectl (.*)/.exec(messages[0]?.text ?? '') ?? [];
  const { code, stdout } = await started().cluster.user.kubectl(command.split(' '));
  expect(stdout).toMatch(/^Denied/);
  expect(code).toBe(3);
});

it('sends no second message when the controller restarts', async () => {
  const { operator } = started();
  await operator.kubectl('delete pods -l app.kubernetes.io/component=controller');
  await operator.kubectl(`rollout status deployment/${CONTROLLERS} ${STARTS}`);
  await awaitLeader();
  await dropProgram('blog', '/tmp/scanner');
  expect(titles()).toEqual([MINER, SCANNER]);
});

it('sends one message with the bundled collector, and none for the rollout that adds it', async () => {
  const { cluster, operator } = started();
  await install(cluster, VALUES);
  await waitForAgent(operator);
  await awaitLeader();
  await dropProgram('shop', '/tmp/proxy');
  await expect
    .poll(() => collectorCount(operator, 'runtime_enforcer_violations_total', { k8s_namespace_name: 'shop' }))
    .toBe(1);
  expect(titles()).toEqual([MINER, SCANNER, PROXY]);
});

it('ends the alert when the violation is acknowledged', async () => {
  const blog = createKubectlUser(started().cluster, 'blog');
  await blog.plugin('policy ack --workload web --reason test --yes');
  await expect
    .poll(titles)
    .toEqual([MINER, SCANNER, PROXY, 'blog: [resolved] Denied /tmp/scanner in Deployment blog/web']);
});
