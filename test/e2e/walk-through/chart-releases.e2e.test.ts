// A team takes the example chart through three releases that change its shell commands, and through one rollback, as the
// guide "Update an image" describes. The team has only `edit` and `runtime-enforcer-policy-writer` in its namespace. A
// fourth release has unknown commands. Before those, one release ships its policy with its image, to measure how long
// requests are denied.

import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { GUIDE, readTemplateLines, ShopChart } from '../../harness/plugin/update-guide.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { playCommand } from '../../harness/whole-cluster/page-player.ts';
import { createPerson } from '../../harness/whole-cluster/person.ts';
import { waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';
import { PageReader } from './page-reader.ts';

const PLUGIN = 'kubectl runtime-enforcer';
const SEEN = { timeout: STARTS_MS / 3, interval: 2_000 };
const PROXY = '/api/v1/namespaces/shop/services/orders:8080/proxy';
const DENIED = 'Permission denied';
const RUN_COPY =
  "import shutil, subprocess; subprocess.run([shutil.copy('/bin/sh', '/tmp/copy'), '-c', 'echo copy'])";
const REQUEST_PAUSE_MS = 200;

const started = useCluster('shop');
const reader = new PageReader(started);
let team: Pick<WholeCluster, 'user'>;
let chart: ShopChart;
let platform: string;
let reports = 0;

async function type(command: string): Promise<string> {
  const printed = await playCommand(team, { command, expected: [] }, team.user.directory);
  await note(`$ ${command}\n${printed}`);
  return printed;
}

function readPlatform(): Promise<string> {
  return started().tenant.kubectl('get cwp only-images -o jsonpath={.metadata.generation}');
}

/** Returns the server's answer, or an empty string if no pod has answered. */
async function request(item: string): Promise<string> {
  return (await started().cluster.user.command(`kubectl get --raw '${PROXY}/${item}'`)).stdout;
}

interface Answer {
  readonly atMs: number;
  readonly honest: string;
  readonly injected: string;
}

/** Sends an honest request and an injection, again and again, until `work` has ended. */
async function underLoad(work: () => Promise<unknown>): Promise<Answer[]> {
  const answers: Answer[] = [];
  const ended = new AbortController();
  const send = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      const honest = await request('tea');
      answers.push({ atMs: performance.now(), honest, injected: await request('tea;echo%20injected') });
      await delay(REQUEST_PAUSE_MS);
    }
  };
  await Promise.all([send(), work().finally(() => ended.abort())]);
  return answers;
}

/** Runs Helm while requests arrive. No honest request may be denied, and no injection may run. */
async function runHelm(command: string): Promise<void> {
  const answers = await underLoad(() => type(command));
  expect(answers.filter(({ honest }) => honest.includes(DENIED))).toEqual([]);
  expect(answers.filter(({ injected }) => injected !== '' && !injected.includes(DENIED))).toEqual([]);
  expect(answers.some(({ injected }) => injected.includes(DENIED))).toBe(true);
}

/** Starts a Job of the CronJob, and returns its log. */
async function runReport(): Promise<string> {
  const job = `report-${++reports}`;
  await type(`kubectl create job ${job} --from=cronjob/orders-report -n shop`);
  await type(`kubectl wait job/${job} --for=condition=Complete -n shop ${STARTS}`);
  return await type(`kubectl logs job/${job} -n shop`);
}

async function expectVersion(answer: string, report: string): Promise<void> {
  await expect.poll(() => request('bread'), SEEN).toBe(`${answer} bread\n`);
  expect(await runReport()).toContain(report);
}

async function expectNoDroppedProgram(): Promise<void> {
  const run = async () => (await started().tenant.exec('deployment/orders', 'python3', '-c', RUN_COPY)).text;
  // An old pod may still be terminating, so an exec can fail for another reason.
  const outputs: string[] = [];
  await expect.poll(async () => outputs[outputs.push(await run()) - 1], SEEN).toContain(DENIED);
  expect(outputs).not.toContain('copy\n');
}

/** Allows what a policy has recorded, and copies the printed lines into its template. */
async function allowRecorded(policy: string, template: string, expected: string): Promise<void> {
  const allow = GUIDE.allow.replace('orders', policy);
  await expect.poll(() => type(`${PLUGIN} policy show ${policy} -n shop`), SEEN).toContain(expected);
  const { code, stdout, stderr } = await team.user.command(allow);
  const printed = stdout + stderr;
  await note(`$ ${allow}\n${printed}`);
  // The web server's policy also has the violations of the attacks, which the plugin leaves out.
  expect(code).toBe(template === 'web' ? 3 : 0);
  const lines = readTemplateLines(printed);
  expect(lines).toEqual([expect.stringContaining('echo ')]);
  await chart.addCommands(template, lines);
}

beforeAll(async () => {
  const { cluster, operator, tenant } = started();
  await reader.prepare();
  await install(cluster, { agent: { denialError: 'EACCES' }, telemetry: { collectorStrategy: 'none' } });
  await waitForAgent(operator);
  await reader.type(`${PLUGIN} protect cluster --mode protect -l kubernetes.io/metadata.name=shop`);
  platform = await readPlatform();
  team = await createPerson(cluster, 'team');
  for (const role of ['edit', 'runtime-enforcer-policy-writer'])
    await tenant.kubectl(
      `create rolebinding team-${role} --clusterrole=${role} --serviceaccount=default:team`,
    );
  chart = await ShopChart.copyTo(cluster.user.directory);
});
afterEach(async () => expect(await readPlatform()).toBe(platform));

it('installs the chart in protect mode', async () => {
  await type(GUIDE.upgrade);
  await expectVersion('Ordered', 'Daily report');
  expect(await request('bread;id')).toContain(DENIED);
  await expectNoDroppedProgram();
});

it('measures how long honest requests are denied if the policy ships with the image', async () => {
  await chart.addCommands('web', ['- echo Delivered {}{}']);
  await chart.changeCode('web', 'echo Ordered', 'echo Delivered');
  for (const command of [GUIDE.upgrade, GUIDE.rollback]) {
    const answers = await underLoad(() => type(command));
    const denied = answers.filter(({ honest }) => honest.includes(DENIED));
    const spanMs = Math.round((denied.at(-1)?.atMs ?? 0) - (denied[0]?.atMs ?? 0));
    await note(
      `${command}: ${denied.length} of ${answers.length} honest requests were denied, within ${spanMs} ms`,
    );
    if (command === GUIDE.rollback) expect(denied).not.toEqual([]);
    expect(answers.filter(({ injected }) => injected !== '' && !injected.includes(DENIED))).toEqual([]);
  }
  await chart.changeCode('web', 'echo Delivered', 'echo Ordered');
  await expect.poll(() => request('bread'), SEEN).toBe('Ordered bread\n');
});

it.each([
  [
    ['Ordered', 'Daily', '41'],
    ['Packed', 'Weekly', '42'],
  ],
  [
    ['Packed', 'Weekly', '42'],
    ['Wrapped', 'Monthly', '43'],
  ],
  [
    ['Wrapped', 'Monthly', '43'],
    ['Boxed', 'Quarterly', '44'],
  ],
] as const)(
  'releases listed commands, from %j to %j',
  async ([oldAnswer, oldReport, oldSchema], [answer, report, schema]) => {
    await chart.addCommands('web', [`- echo ${answer} {}{}`]);
    await chart.addCommands('report', [`- echo ${report} report`]);
    await chart.addCommands('migration', [`- echo Migrating to ${schema}`]);
    await runHelm(GUIDE.upgrade);
    await chart.changeCode('web', `echo ${oldAnswer}`, `echo ${answer}`);
    await chart.changeCode('report', `echo ${oldReport}`, `echo ${report}`);
    await chart.changeCode('migration', `echo Migrating to ${oldSchema}`, `echo Migrating to ${schema}`);
    await runHelm(GUIDE.upgrade);
    await expectVersion(answer, `${report} report`);
    await expectNoDroppedProgram();
  },
);

it('rolls the third release back', async () => {
  await runHelm(GUIDE.rollback);
  await expectVersion('Wrapped', 'Monthly report');
  await expectNoDroppedProgram();
});

it('records the unknown commands of a fourth release, while the cluster policy keeps denying', async () => {
  for (const command of [GUIDE.monitor, GUIDE.record]) {
    await type(command);
    await type(command.replace('deploy/orders', 'cronjob/orders').replaceAll('orders', 'orders-report'));
  }
  await chart.edit('values.yaml', '  mode: protect', '  mode: monitor');
  await chart.changeCode('web', 'echo Boxed', 'echo Shipped');
  await chart.changeCode('report', 'echo Quarterly', 'echo Yearly');
  await chart.changeCode('migration', 'echo Migrating to 44', 'echo Migrating to 45');
  await type(GUIDE.upgrade);
  await expectVersion('Shipped', 'Yearly report');
  for (const item of ['tea', 'rice', 'salt'])
    await expect.poll(() => request(item), SEEN).toBe(`Shipped ${item}\n`);
  await expectNoDroppedProgram();

  await allowRecorded('orders', 'web', 'Shipped salt');
  await allowRecorded('orders-report', 'report', 'Yearly report');
  await allowRecorded('orders-migration', 'migration', 'Migrating to 45');
  await chart.edit('values.yaml', '  mode: monitor', '  mode: protect');
  await type(GUIDE.upgrade);
  await type(GUIDE.protect);
  await type(GUIDE.protect.replace('deploy/orders', 'cronjob/orders').replaceAll('orders', 'orders-report'));
  expect(await request('milk')).toBe('Shipped milk\n');
  expect(await request('milk;id')).toContain(DENIED);
  expect(await runReport()).toContain('Yearly report');
  await expectNoDroppedProgram();
});

it('removes the chart with all its policies', async () => {
  await type(GUIDE.uninstall);
  await type(GUIDE.deleteHookPolicy);
  const listPolicies = () =>
    type('kubectl get workloadpolicies -n shop -o jsonpath={.items[*].metadata.name}');
  await expect.poll(listPolicies, SEEN).toBe('cluster-policy');
});
