// Tests actions that are interrupted, or whose objects change between the preview and the confirmation. No controller
// runs and no node confirms a change, so an action for selected workloads waits until it is stopped.
import { setTimeout as sleep } from 'node:timers/promises';
import { ACKNOWLEDGE_ANNOTATION_PREFIX, PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { startFaultProxy } from '../../harness/control-plane/fault-proxy.ts';
import { violation, violationStatus } from '../../harness/plugin/cluster-contents.ts';
import { createCompany } from '../../harness/plugin/company.ts';
import {
  createUser,
  READ_POLICIES,
  startUi,
  type UiProcess,
  type User,
  WRITER,
} from '../../harness/plugin/ui-process.ts';
import { addCompanyPolicy, confirmExceptions, patch } from './company-additions.ts';
import { useCluster } from './example-cluster.ts';
import { findOptions, visit, type Visitor } from './visitor.ts';

const UNCHANGED = 'Nothing has been changed yet.';
const TRY = 'Try own allow-list';
const ENFORCE = 'Enforce own allow-list';

type Target = Parameters<typeof objectPath>[0];

const example = useCluster(async (client) => await createCompany(client));
const get = async (target: Target) =>
  await example().plane.admin.client.request({ path: objectPath(target) });
const change = async (target: Target, body: object) =>
  await patch(example().plane.admin.client, target, body);
const policyAt = (namespace: string, name: string) => ({ resource: WORKLOAD_POLICIES, namespace, name });

async function open(route: string, ui = example().ui): Promise<Visitor> {
  const visitor = await visit(example().browser, ui.url);
  await visitor.see(/of 120 workloads/);
  const overview = await visitor.page.locator('main h1').elementHandle();
  await visitor.page.evaluate(`location.hash = ${JSON.stringify(route)}`);
  await overview.waitForElementState('hidden');
  return visitor;
}

async function pressForAll({ page, press }: Visitor, label: string): Promise<void> {
  await page.getByLabel('Select the rows of this page').check();
  await press(label, page.getByRole('group', { name: 'Selection' }));
}

async function listPromoted(namespace: string): Promise<string[]> {
  const { objects } = await listAllPages(example().plane.admin.client, {
    path: collectionPath(WORKLOAD_POLICY_PROPOSALS, namespace),
    query: { labelSelector: PROMOTE_LABEL },
  });
  return objects.map(({ metadata }) => metadata.name);
}

describe('an action for selected workloads', () => {
  it('names a workload that it left out because of a violation after the preview', async () => {
    const policy = policyAt('billing', 'deploy-web');
    const { page, see, press, confirm, inspect } = await open(
      'view=workload&namespace=billing&name=Deployment/web',
    );
    await press(ENFORCE);
    await see(UNCHANGED);
    const violations = [violation(0, '/usr/bin/late', { workloadKind: 'Deployment', workloadName: 'web' })];
    await change({ ...policy, subresource: 'status' }, { status: { violations, activeViolationCount: 1 } });
    await confirm(ENFORCE);
    await see(
      /Nothing was changed.\s+Deployment billing\/web was left out: .*\/usr\/bin\/late/,
      page.getByRole('status'),
    );
    await inspect('left-out');
    expect(await get(policy)).toHaveProperty('spec.mode', 'monitor');
  });

  it('says what it has done and what is left when it is stopped', async () => {
    const visitor = await open('view=namespace&namespace=support');
    const { see, press, dialog, inspect } = visitor;
    await pressForAll(visitor, TRY);
    await see(UNCHANGED);
    await press(TRY, dialog);
    await expect.poll(async () => await listPromoted('support')).toHaveLength(5);
    await press('Stop', dialog);
    await see('Confirm again to continue.', dialog);
    const done = await dialog
      .getByRole('group', { name: 'Already done' })
      .getByRole('listitem')
      .allTextContents();
    expect(done.toSorted()).toEqual(
      (await listPromoted('support')).map((name) => `Promoted WorkloadPolicyProposal support/${name}`),
    );
    await see('Still to do', dialog);
    await see('bind', dialog.getByRole('group', { name: 'Steps' }));
    expect(await dialog.getByRole('alert').allTextContents()).toEqual(['The action was stopped on request.']);
    expect(await dialog.innerText()).not.toContain(UNCHANGED);
    await inspect('stopped');
  });

  it('stays in view after a reload, and a preview that fails meanwhile can be repeated', async () => {
    const { plane } = example();
    const proxy = await startFaultProxy(plane);
    onTestFinished(async () => await proxy.stop());
    const patchAll = { apiGroups: ['apps', 'batch'], resources: ['*'], verbs: ['patch'] };
    const ui = await startUi(
      await createUser(plane, 'remote', { clusterRules: [...WRITER, patchAll], server: proxy.url }),
    );
    onTestFinished(ui.stop);
    const visitor = await open('view=namespace&namespace=marketing', ui);
    const { page, see, press, dialog, inspect } = visitor;
    await pressForAll(visitor, TRY);
    await press(TRY, dialog);
    await expect.poll(async () => await listPromoted('marketing')).toHaveLength(5);
    expect(await page.getByText('still running').count()).toBe(0);
    await page.reload();
    await see(`"${TRY}" is still running for 8 workloads.`);
    await inspect('running');

    proxy.setFault((request) => (request.includes('dryRun') ? { status: 503 } : undefined));
    await pressForAll(visitor, TRY);
    await see(/The preview stopped at marketing .*the server is busy/s, dialog.getByRole('alert'));
    await see('Another action is still running.', dialog);
    expect(await dialog.textContent()).not.toContain(String.raw`\u{a}`);
    await inspect('failed-preview');
    proxy.setFault(undefined);
    await press('Check again', dialog);
    await see('Checked with a dry run.', dialog);
    await press('Cancel', dialog);

    const running = page.getByRole('group', { name: 'Running action' });
    await press('Stop', running);
    await see(/stopped on request.*Promoted WorkloadPolicyProposal marketing/s, page.getByRole('status'));
    await running.waitFor({ state: 'detached' });
  });

  it('goes on while the browser has no connection to the plugin', async () => {
    const visitor = await open('view=namespace&namespace=reviews');
    const { page, see, press, dialog } = visitor;
    await page.route('**/api/apply', async (route) => {
      route.fetch({ timeout: 0 }).catch(() => undefined);
      await expect.poll(async () => await listPromoted('reviews')).not.toEqual([]);
      await page.context().setOffline(true);
      await route.abort();
    });
    await pressForAll(visitor, TRY);
    await press(TRY, dialog);
    await see('The action goes on as long as the command runs', dialog);
    expect(await dialog.innerText()).not.toMatch(/start it again/i);
    await page.context().setOffline(false);
    await press('Stop', dialog);
    await see(
      'Promoted WorkloadPolicyProposal reviews/',
      dialog.getByRole('group', { name: 'Already done' }),
    );
  });

  it('keeps the server running beyond its idle time, until the action has ended', async () => {
    const ui = await startUi(example().writer, '--idle-timeout=5s');
    onTestFinished(ui.stop);
    const visitor = await open('view=namespace&namespace=support', ui);
    const { page, see, press, dialog } = visitor;
    await pressForAll(visitor, TRY);
    await see(UNCHANGED);
    await Promise.all([page.waitForRequest(/api\/apply/), press(TRY, dialog)]);
    await page.goto('about:blank');
    await sleep(10_000);
    expect(ui.exitCode()).toBeNull();

    const later = await open('view=namespace&namespace=support', ui);
    await later.press('Stop', later.page.getByRole('group', { name: 'Running action' }));
    await later.see(/stopped on request/, later.page.getByRole('status'));
    await later.page.goto('about:blank');
    await expect.poll(ui.exitCode).toBe(0);
  });
});

it('warns of a program that was learned after the first preview of a promotion', async () => {
  const { see, press, dialog, inspect } = await open('view=proposal&namespace=analytics&name=deploy-api');
  await press('Promote to protect');
  await see(UNCHANGED);
  const warning = dialog.getByText(/^\/usr\/bin\/nc: /);
  expect(await warning.count()).toBe(0);
  await example().plane.admin.client.request({
    method: 'PATCH',
    path: objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace: 'analytics', name: 'deploy-api' }),
    patchType: 'application/json-patch+json',
    body: [{ op: 'add', path: '/spec/rulesByContainer/app/executables/allowed/-', value: '/usr/bin/nc' }],
  });
  await press('Promote to protect', dialog);
  await see('/usr/bin/nc', dialog.getByRole('insertion'));
  expect(await warning.count()).toBe(1);
  await see(UNCHANGED, dialog);
  await inspect('new-warning');
});

describe('a selected violation that is resolved elsewhere', () => {
  it.each(['before', 'after'])(
    '%s the dialog opens does not keep the other from being acknowledged',
    async (time) => {
      const [gone, kept] = [violation(0, '/bin/gone'), violation(1, '/bin/kept')];
      const policy = policyAt('shop', time);
      await example().shop.policy(time, { app: [] }, { status: violationStatus([gone, kept]) });
      onTestFinished(async () => await example().shop.remove(WORKLOAD_POLICIES, time));
      const resolve = async () =>
        await change({ ...policy, subresource: 'status' }, { status: violationStatus([kept]) });
      const { page, see, press, type, confirm, dialog } = await open('view=violations&namespace=shop');
      const selection = page.getByRole('group', { name: 'Selection' });
      await see('/bin/gone');
      await page.getByLabel('Select the rows of this page').check();
      await see('2 selected', selection);
      if (time === 'before') {
        await resolve();
        await see('1 selected', selection);
      }
      await press('Acknowledge', selection);
      if (time === 'after') await resolve();
      await type('Reason', 'drill');
      if (time === 'after')
        await see('Skipping 1 violation that the policy shop/after no longer lists', dialog);
      await confirm('Acknowledge');
      expect(await get(policy)).toHaveProperty('metadata.annotations', {
        [`${ACKNOWLEDGE_ANNOTATION_PREFIX}1`]: 'drill',
      });
    },
  );
});

describe('a cluster policy', () => {
  const policy = { resource: CLUSTER_WORKLOAD_POLICIES, name: 'only-images' };
  const trial = { executables: { shells: 'Deny' } };
  let ui: UiProcess;
  let env: User;
  let remove: () => Promise<void>;
  beforeAll(async () => {
    const { plane } = example();
    remove = await addCompanyPolicy(plane.admin.client);
    const own = { ...READ_POLICIES, resources: ['clusterworkloadpolicies'], verbs: ['*'] };
    const clusterRules = [...WRITER, own, { apiGroups: [''], resources: ['namespaces'], verbs: ['list'] }];
    env = await createUser(plane, 'administrator', { clusterRules });
    ui = await startUi(env);
  });
  afterAll(async () => {
    await ui.stop();
    await remove();
  });

  it('shows that it is in temporary monitor mode, and ends that from a workload', async () => {
    // The command exits with 1 because the own policies of workloads go on denying.
    const pause = async (options: string) => {
      const command = `kubectl runtime-enforcer unprotect cluster ${options} --no-wait`;
      await runHostCommand(['/bin/sh', '-c', `${command} || test $? = 1`], { env });
      await confirmExceptions(example().plane.admin.client, 'support', 'cluster-policy');
    };
    await pause('--for 1h --reason incident');
    onTestFinished(async () => await pause('--for 0'));
    const list = await open('view=policies', ui);
    await list.see(/^Monitor mode ends in/, list.row('only-images'));
    expect(await list.row('only-images').innerText()).not.toContain('Protect mode');

    const { page, see, press, confirm, dialog, inspect } = await open(
      'view=workload&namespace=support&name=Deployment/web',
      ui,
    );
    await press('End everywhere');
    await see('temporary monitor mode for all namespaces of only-images', dialog);
    await see(UNCHANGED, dialog);
    await inspect('end-pause');
    await confirm('End everywhere');
    await see('Ended the temporary monitor mode of ClusterWorkloadPolicy', page.getByRole('status'));
    await list.see('Protect mode', list.row('only-images'));
  });

  it('names the policies that still deny after a switch to monitor mode', async () => {
    onTestFinished(async () => await change(policy, { spec: { mode: 'protect' } }));
    const { page, see, press, confirm, dialog, inspect } = await open('view=cluster&name=only-images', ui);
    const remaining = /Programs are still denied by WorkloadPolicy .*unprotect namespace .* --for 1h/s;
    await press('Switch all namespaces to monitor');
    await see(remaining, dialog);
    await confirm('Switch all namespaces to monitor');
    await see(remaining, page.locator('.toast.amber'));
    await inspect('still-denying');
    expect(await get(policy)).toHaveProperty('spec.mode', 'monitor');

    await page.reload();
    await press('deploy-', page.getByRole('group', { name: 'Other policies that still deny programs' }));
    await see('Switch to monitor');
  });

  it('keeps its trial through a switch to monitor mode and back, until the trial is adopted', async () => {
    await change(policy, { spec: { trial } });
    const { see, press, confirm, dialog, inspect } = await open('view=cluster&name=only-images', ui);
    for (const mode of ['monitor', 'protect']) {
      if (mode === 'protect') {
        await see('To adopt the trial, first switch the policy to protect mode.');
        await inspect('paused-trial');
      }
      await press(`Switch all namespaces to ${mode}`);
      await see(UNCHANGED, dialog);
      expect.soft(await findOptions(dialog)).toEqual([]);
      await confirm(`Switch all namespaces to ${mode}`);
      expect(await get(policy)).toMatchObject({ spec: { mode, trial } });
    }
    await press('Adopt');
    await confirm('Adopt');
    expect(await get(policy)).toHaveProperty('spec.executables.shells', 'Deny');
    expect(await get(policy)).not.toHaveProperty('spec.trial');
  });

  it('does not adopt its trial on the switch to protect mode if somebody else has switched first', async () => {
    await change(policy, { spec: { mode: 'monitor', executables: { shells: null }, trial } });
    const { see, press, confirm } = await open('view=cluster&name=only-images', ui);
    await press('Switch all namespaces to protect');
    await see(UNCHANGED);
    await change(policy, { spec: { mode: 'protect' } });
    await confirm('Switch all namespaces to protect');
    await see('is already in protect mode');
    expect(await get(policy)).toMatchObject({ spec: { mode: 'protect', trial } });
  });
});
