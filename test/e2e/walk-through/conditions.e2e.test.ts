import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { statusOf, toPolicy } from '@runtime-enforcer/controller/status/known-policy';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { startUi } from '../../harness/plugin/ui-process.ts';
import { narration } from '../../harness/runner/narration.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { pageSections, playSection } from '../../harness/whole-cluster/page-player.ts';

const USER = 'ann';
const PYTHON = '/usr/bin/python3.13';
const SHELL = '/usr/bin/dash';
const SEEN = { timeout: 120_000, interval: 2_000 };
const MANIFEST = 'docs/examples/reports.yaml';
const MANIFEST_TEXT = await readFile(join(REPOSITORY, MANIFEST), 'utf8');

const started = useCluster('shop');
const readPolicy = () => started().tenant.until('workloadpolicy', 'deploy-reports', (policy) => policy);
const violations = async () => statusOf(await readPolicy()).violations;

beforeAll(async () => {
  const { cluster, tenant } = started();
  await installForeignResources(cluster.plane.admin.client);
  await install(cluster, { telemetry: { collectorStrategy: 'none' }, learning: { commands: true } });
  await tenant.kubectl('create role operator --verb=get,list,create --resource=pods,pods/exec,deployments');
  await tenant.kubectl(`create rolebinding operator --role=operator --user=${USER}`);
});

it.each(await pageSections('guides/restrict-shells.md'))('$title', async ({ title, parts }) => {
  const commands = parts
    .filter((part) => typeof part !== 'string')
    .map(({ command, expected }) => ({
      // The cluster has no registry, so the manifest is applied with another image.
      command: command
        .replace(MANIFEST, () => `- <<'END'\n${MANIFEST_TEXT}END`)
        .replace('docker.io/library/python:3.13-slim', 'test.local/python:1')
        .replace(' exec deployment/', ` exec --as=${USER} deployment/`),
      expected: expected.map((line) => line.replace('/usr/local/bin/python3.13', PYTHON)),
    }));
  const lines: string[] = [];
  onTestFinished(() => note(lines.join('\n')));
  await playSection(
    started().cluster,
    { title, parts: commands },
    narration((line) => lines.push(line)),
  );
});

it('restricts every program except the application, as the guide shows', async () => {
  const { executables } = toPolicy(await readPolicy())?.spec.rulesByContainer.get('app') ?? {};
  expect(executables?.allowedInScripts?.toSorted()).toEqual(
    ['dash', 'ls', 'mkdir', 'sleep', 'touch'].map((name) => `/usr/bin/${name}`),
  );
  expect(executables).toMatchObject({
    allowed: [PYTHON],
    allowedCommands: [
      { command: ['sh', '-c', 'sleep 2 && echo drained > /proc/1/fd/1'] },
      { command: ['sh', '-c', 'test -e /tmp/ready'] },
    ],
    allowedShellCommands: ['ls /tmp/reports/', 'ls /tmp/reports/{}{}'],
    shells: 'Deny',
    unlistedCommands: 'Deny',
    drift: 'Deny',
  });
  expect(executables?.libraries).not.toBe('Allow');
});

it('names the user of the denied kubectl exec in violations', async () => {
  await expect
    .poll(() => started().tenant.plugin('violations'), SEEN)
    .toMatch(new RegExp(`protect .* ${USER} +Runtime +${SHELL}`));
});

it('names the user in the page', async () => {
  const ui = await startUi(await started().cluster.user.environment(), '--no-browser');
  onTestFinished(ui.stop);
  const { origin, hash } = new URL(ui.url);
  const headers = { authorization: `Bearer ${hash.replace('#token=', '')}` };
  const read = async () => (await fetch(`${origin}/api/view?view=violations`, { headers })).json();
  const rows = expect.arrayContaining([
    expect.objectContaining({ executable: SHELL, users: [USER] }),
  ]) as unknown;
  await expect.poll(read, SEEN).toMatchObject({ view: { groups: { rows } } });
});

it('names the user in the report', async () => {
  const list = async () =>
    JSON.parse(await started().tenant.kubectl('get reports.openreports.io -o json')) as unknown;
  const properties = expect.objectContaining({ executable: SHELL, matchedUsers: USER }) as unknown;
  await expect.poll(list, SEEN).toMatchObject({
    items: [
      {
        scope: { kind: 'Deployment', name: 'reports' },
        results: expect.arrayContaining([expect.objectContaining({ result: 'fail', properties })]) as unknown,
      },
    ],
  });
});

it("runs the kubelet's probe and preStop hook in protect mode, and reports nothing else", async () => {
  const { tenant } = started();
  const [{ podName } = { podName: '' }] = await violations();
  await tenant.kubectl(`delete pod ${podName} --wait=false --grace-period=45`);
  await expect.poll(() => tenant.kubectl(`logs ${podName}`), SEEN).toContain('drained');
  await tenant.kubectl(`wait pod ${podName} --for=delete ${STARTS}`);
  await tenant.kubectl(`wait pod -l app=reports --for=condition=Ready ${STARTS}`);
  await expect
    .poll(() => tenant.kubectl('get --raw /api/v1/namespaces/shop/services/reports:8080/proxy/'), SEEN)
    .toBe('today.csv\n');

  // Violations arrive in order, so this one follows any other.
  await tenant.exec('deployment/reports', 'python3', '-V');
  const summary = async () =>
    (await violations())
      .map(
        ({ action, reason = '', caller = '', executablePath }) =>
          `${action} ${reason} ${caller} ${executablePath}`,
      )
      .sort();
  await expect
    .poll(summary, SEEN)
    .toEqual([
      `protect Caller ${PYTHON} ${SHELL}`,
      `protect Command Runtime ${SHELL}`,
      `protect Command Runtime ${PYTHON}`,
    ]);
});
