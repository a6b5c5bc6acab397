// Tests that the page describes policies, workloads and proposals as they are in force. No controller runs.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { violation, violationStatus } from '../../harness/plugin/cluster-contents.ts';
import { confirmExceptions, patch } from './company-additions.ts';
import { addClusterPolicy, minutesAgo, useExample } from './example-cluster.ts';
import { type Visitor, visitView } from './visitor.ts';

const example = useExample();

async function open(route: string): Promise<Visitor> {
  return await visitView(example().browser, example().ui.url, route);
}

async function plugin(line: string): Promise<string> {
  return await runHostCommand(['/bin/sh', '-c', `kubectl runtime-enforcer ${line}`], {
    env: example().writer,
  });
}

describe('a paused workload', () => {
  async function pause(name: string): Promise<void> {
    await plugin(`unprotect deploy/${name} -n payments --for 1h --reason incident --no-wait`);
    await confirmExceptions(example().plane.admin.client, 'payments', `deploy-${name}`);
  }

  it('makes its policy appear in monitor mode, also in the search', async () => {
    await pause('gateway');
    const { page, see, row } = await open('view=policies');
    await see(/^Monitor mode ends in/, row('deploy-gateway'));
    await see('Protect mode', row('deploy-invoices'));
    const findPolicies = async (search: string) => {
      await page.getByLabel('Find a policy').fill(`payments ${search}`);
      return await page.locator('td[data-title=Policy]').allInnerTexts();
    };
    await expect.poll(() => findPolicies('monitor')).toEqual(['deploy-gateway']);
    await expect
      .poll(() => findPolicies('protect'))
      .toEqual(['deploy-invoices', 'deploy-ledger', 'deploy-refunds']);
  });

  it('offers no step towards the allow-list that it already has', async () => {
    await pause('invoices');
    const { page, see } = await open('view=workload&namespace=payments&name=Deployment/invoices');
    await see(/^Monitor mode ends in/);
    expect(await page.getByRole('button', { name: /own allow-list/ }).count()).toBe(0);
    await (await open('view=workload&namespace=shop&name=Deployment/cart')).see('Enforce own allow-list');
  });

  it('shows no end once its policy is in monitor mode', async () => {
    await pause('refunds');
    const { client } = example().plane.admin;
    const { page, see } = await open('view=workload&namespace=payments&name=Deployment/refunds');
    await see(/^Monitor mode ends in/);
    const policy = { resource: WORKLOAD_POLICIES, namespace: 'payments', name: 'deploy-refunds' };
    await patch(client, policy, { spec: { mode: 'monitor' } });
    await patch(client, { ...policy, subresource: 'status' }, { status: { observedGeneration: 2 } });
    await see('Enforce own allow-list');
    await see('Monitored', page.getByRole('group', { name: 'Pods' }));
    expect(await page.locator('main').innerText()).not.toMatch(/mode ends|mode until/);
  });
});

it('says that a cluster policy will deny a program only if that is known', async () => {
  await addClusterPolicy(example());
  onTestFinished(async () => await example().shop.remove(WORKLOAD_POLICIES, 'cluster-policy'));
  // An allow-list does not record whether a file is from the image, so the cluster policy may allow this one.
  const facts = { workloadKind: 'Deployment', workloadName: 'search' };
  await example().shop.policy(
    'old',
    { app: [] },
    { status: violationStatus([violation(0, '/bin/date', facts)]) },
  );
  onTestFinished(async () => await example().shop.remove(WORKLOAD_POLICIES, 'old'));
  const { page, see } = await open('view=policy&namespace=shop&name=cluster-policy');
  const card = page.getByRole('group', { name: 'Programs that will be denied' });
  await see('/bin/date', card.getByRole('group', { name: 'Programs that may be allowed' }));
  const certain = await card.locator('> ul').innerText();
  expect(certain).toContain('/tmp/update');
  expect(certain).not.toContain('/bin/date');
});

it('does not call the policy of a CronJob unused between its runs', async () => {
  const { shop, plane } = example();
  const status = { ...violationStatus([]), observedGeneration: 1 };
  for (const name of ['nightly', 'spare']) await shop.policy(name, { app: ['/app/report'] }, { status });
  const spec = { restartPolicy: 'Never', containers: [{ name: 'app', image: 'example.invalid/app:1' }] };
  const template = { metadata: { labels: { [POLICY_LABEL]: 'nightly' } }, spec };
  await plane.admin.client.request({
    method: 'POST',
    path: collectionPath({ group: 'batch', version: 'v1', plural: 'cronjobs' }, 'shop'),
    body: { metadata: { name: 'report' }, spec: { schedule: '@daily', jobTemplate: { spec: { template } } } },
  });
  const { see, row } = await open('view=policies');
  await see('No pod until a CronJob runs', row('nightly'));
  await see('Unused', row('spare'));
  expect(await plugin('policy list nightly spare')).toMatch(/^nightly .* Ready\nspare .* Unused$/m);
});

describe('the list of proposals', () => {
  async function learn(name: string, ran: string, allowed = [ran]): Promise<void> {
    const { shop } = example();
    const times = { firstSeen: minutesAgo(600), lastSeen: minutesAgo(1) };
    const observation = {
      containerName: 'app',
      executablePath: ran,
      count: 9,
      origins: ['entrypoint'],
      ...times,
    };
    await shop.deployment(name);
    await shop.proposal(`deploy-${name}`, { app: allowed }, { status: { observations: [observation] } });
  }

  it('says "Nothing" only for a proposal without warnings', async () => {
    await learn('plain', '/app/server');
    await learn('scripted', '/usr/bin/dash');
    const { see, row } = await open('view=proposals');
    await see('Nothing', row('deploy-plain'));
    await see('1 program with a warning', row('deploy-scripted'));
  });

  it('marks a proposal whose programs were all removed, and leaves it out of an action', async () => {
    await learn('emptied', '/app/server', []);
    const { page, see, row, press, dialog } = await open('view=proposals');
    await see('no program allowed', row('deploy-emptied'));
    await row('deploy-emptied').getByRole('checkbox').check();
    await press('Try own allow-list', page.getByRole('group', { name: 'Selection' }));
    await see('no program allowed', dialog.getByRole('group', { name: 'Left out' }));
  });
});

it('shows the end of a long shell command at 1,280 px', async () => {
  const command =
    'convert /data/uploads/2026/holiday-in-the-mountains.jpg -resize 100x100 /data/thumbnail.png; id';
  const facts = { caller: '/app/server', reason: 'Caller', arguments: ['-c', command] };
  await example().shop.policy(
    'shells',
    { app: [] },
    { status: violationStatus([violation(0, '/usr/bin/dash', facts)]) },
  );
  const { page } = await open('view=violations');
  await page.setViewportSize({ width: 1_280, height: 800 });
  await page.locator('.arguments', { hasText: '; id' }).waitFor();
  const hidden = `[...document.querySelectorAll('.arguments')].map((each) => each.scrollWidth - each.clientWidth)`;
  expect(await page.evaluate(hidden)).toEqual([0]);
});

it('shows an error once if the new preview fails in the same way', async () => {
  const { shop } = example();
  await shop.policy('brief', { app: ['/app/server'] }, { spec: { mode: 'protect' } });
  const { see, press, dialog } = await open('view=policy&namespace=shop&name=brief');
  await press('Switch to monitor');
  await see('Checked with a dry run.', dialog);
  // Hold back the views, because the dialog would close when the view behind it changes.
  await dialog.page().route('**/api/view*', () => undefined);
  await dialog.page().waitForRequest('**/api/view*');
  await shop.remove(WORKLOAD_POLICIES, 'brief');
  await press('Switch to monitor', dialog);
  await dialog.getByRole('button', { name: 'Check again' }).waitFor();
  expect(await dialog.getByRole('alert').allInnerTexts()).toEqual([expect.stringContaining('not found')]);
});
