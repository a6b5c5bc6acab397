import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { STACK_VALUES } from '../../harness/telemetry/prometheus-stack.ts';
import { guideBlockWith, startTeamAlerts, type TeamAlerts } from '../../harness/telemetry/team-alerts.ts';
import { type ControllerScrape, scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { AGENTS, CONTROLLERS, install } from '../../harness/whole-cluster/installation.ts';
import { createKubectlUser, STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { collectorCount, podsOf, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import { deployment, SHELL, SLEEP } from '../../harness/whole-cluster/workload.ts';
import { describeDenialGuide } from './denial-guide.ts';

const NAMESPACES = ['shop', 'blog'];
const WORKLOAD = 'deployment/web';
const NOTIFIED_MS = 120_000;

const VALUES = parse(await readFile(STACK_VALUES, 'utf8')) as object;

const started = useCluster('shop');
const cleanUp = new AsyncDisposableStack();
let prometheus: ControllerScrape;
let messages: TeamAlerts['messages'];
let pages: TeamAlerts['pages'];

beforeAll(async () => {
  const { cluster, operator, tenant } = started();
  await installForeignResources(cluster.plane.admin.client);
  await install(cluster, { ...VALUES, telemetry: { collectorStrategy: 'none' } });
  await waitForAgent(operator);
  await operator.kubectl('create namespace blog');
  for (const namespace of NAMESPACES)
    await createKubectlUser(cluster, namespace).kubectl('apply -f -', deployment('web', 'app'));
  for (const receiver of ['slackConfigs', 'pagerdutyConfigs'])
    await tenant.kubectl('apply --validate=strict -f -', guideBlockWith(receiver));
  for (const namespace of NAMESPACES)
    await createKubectlUser(cluster, namespace).kubectl(`rollout status ${WORKLOAD} ${STARTS}`);
  const protecting = ['runtime-enforcer', 'protect', 'cluster', '--mode', 'protect', '--yes'];
  expect(await cluster.user.kubectl(protecting, { limitMs: STARTS_MS })).toMatchObject({ code: 0 });

  const teams = cleanUp.use(await startTeamAlerts(cluster.user.directory, NAMESPACES));
  ({ messages, pages } = teams);
  prometheus = await scrapeController(started(), { alertmanager: teams.address, isStack: true });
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
  await expect.poll(() => pages).toEqual(['shop: Denied /tmp/miner in Deployment shop/web']);
  const words = (text: string): string => text.trim().replace(/\s+/g, ' ');
  expect
    .soft(words(`${messages[0]?.title} ${messages[0]?.text}`))
    .toBe(words(guideBlockWith('[critical] Denied')));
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

describeDenialGuide(() => ({ cluster: started().cluster, messages }));

it('pages for a dropped program that keeps running after a reset, and explains the gap', async () => {
  const { cluster, operator, tenant } = started();
  // Busybox chooses its applet by the name of the file.
  const path = '/tmp/sleep';
  const script = `/usr/bin/cp ${SLEEP} ${path}; until ${path} 86400; do ${SLEEP} 5; done`;
  await tenant.kubectl('apply -f -', deployment('worker', 'app', script));
  await tenant.kubectl(`rollout status deployment/worker ${STARTS}`);
  const awaitPage = (text: string) =>
    eventually(`the page "${text}"`, () => pages.find((each) => each.includes(text)), STARTS_MS);
  await awaitPage(`Denied ${path} in Deployment shop/worker`);

  // Usually the container is faster than the agent. To make that certain, the agent is held back.
  const holdAgent = (held: string | null) =>
    operator.kubectl(
      `patch daemonset ${AGENTS} -p ${JSON.stringify({ spec: { template: { spec: { nodeSelector: { held } } } } })}`,
    );
  const nodeTimeMs = async () => Number(await cluster.node.read('date', '+%s')) * 1_000;
  const isRunning = async () => (await cluster.node.run('pgrep', '-f', `^${path} `)).code === 0 || undefined;
  const resetMs = await nodeTimeMs();
  await cluster.node.reboot();
  await holdAgent('true');
  await eventually('the dropped program runs', isRunning, STARTS_MS);
  const runningMs = await nodeTimeMs();
  await holdAgent(null);
  await waitForAgent(operator);
  await awaitLeader();
  await awaitPage(`Ran ${path} in Deployment shop/worker`);
  expect(await isRunning()).toBe(true);

  const question = `runtime-enforcer explain deploy/worker ${path} -n shop`;
  const { stdout } = await cluster.user.kubectl(question.split(' '));
  await note(stdout);
  expect(stdout).toContain(`${path} was found running in pod worker-`);
  expect(stdout).toMatch(/Count: .*ran 1 time/);
  const [, from = '', until = ''] = /ran unchecked from (\S+) to (\S+),/.exec(stdout) ?? [];
  expect(Date.parse(from)).toBeGreaterThanOrEqual(resetMs);
  expect(Date.parse(from)).toBeLessThanOrEqual(runningMs);
  expect(Date.parse(until)).toBeGreaterThan(runningMs);
  const { stderr } = await cluster.user.kubectl(['runtime-enforcer', 'workloads', '-n', 'shop']);
  expect(stderr).toMatch(new RegExp(`shop/worker: .* ran unchecked from ${from} to ${until}`));
});
