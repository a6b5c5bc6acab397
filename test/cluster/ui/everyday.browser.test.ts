// Tests what the page shows and offers around single actions. No controller runs, so the statuses stay as written.
import { ACKNOWLEDGE_ANNOTATION_PREFIX, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { describe, expect, it } from 'vitest';
import { DEPLOYMENTS, violation, violationStatus } from '../../harness/plugin/cluster-contents.ts';
import { patch } from './company-additions.ts';
import { useExample } from './example-cluster.ts';
import { findOptions, type Visitor, visitView } from './visitor.ts';

const CHECKED = 'Checked with a dry run.';
const PENDING = 'acknowledgement pending';

const example = useExample();

async function open(route: string): Promise<Visitor> {
  return await visitView(example().browser, example().ui.url, route);
}

describe('an acknowledgement', () => {
  it('is shown as pending until the controller has processed it', async () => {
    const { page, see, row, press, expand, type, confirm, inspect } = await open('view=violations');
    await press('Acknowledge', await expand('/app/migrate'));
    await type('Reason', 'release 1.7');
    await confirm('Acknowledge');
    await see('Asked the controller to acknowledge 1 violation', page.getByRole('status'));
    await see(PENDING, row('/app/migrate'));
    expect(await page.getByText(PENDING).count()).toBe(1);
    await inspect('pending');
  });

  it('covers the violations that a row has gained since it was selected', async () => {
    const { shop, plane } = example();
    const inPod = (id: number) =>
      violation(id, '/bin/busy', {
        podName: `busy-${id}`,
        workloadKind: 'StatefulSet',
        workloadName: 'busy',
      });
    await shop.policy('busy', { app: [] }, { status: violationStatus([inPod(0)]) });
    const { page, see, row, press, type, confirm } = await open('view=violations');
    await row('/bin/busy').getByRole('checkbox').check();
    await patch(
      plane.admin.client,
      { resource: WORKLOAD_POLICIES, namespace: 'shop', name: 'busy', subresource: 'status' },
      { status: violationStatus([inPod(0), inPod(1)]) },
    );
    await see(/^2$/, row('/bin/busy'));
    await press('Acknowledge', page.getByRole('group', { name: 'Selection' }));
    await type('Reason', 'drill');
    await confirm('Acknowledge');
    expect(await shop.get(WORKLOAD_POLICIES, 'busy')).toHaveProperty('metadata.annotations', {
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}0`]: 'drill',
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}1`]: 'drill',
    });
  });
});

describe('a dialog names no option of the command line', () => {
  it('if the reason is blank', async () => {
    const { see, press, expand, type, dialog } = await open('view=violations');
    await press('Acknowledge', await expand('/usr/bin/curl'));
    await type('Reason', ' ');
    await see('a reason is required', dialog.getByRole('alert'));
    expect(await findOptions(dialog)).toEqual([]);
  });

  it('if a pattern still allows a removed path', async () => {
    const executables = { allowed: ['/opt/tool'], allowedPatterns: ['/opt/*'] };
    await example().shop.policy('covered', {}, { spec: { rulesByContainer: { app: { executables } } } });
    const { see, row, press, dialog } = await open('view=policy&namespace=shop&name=covered');
    await press('Remove', row('/opt/tool'));
    await see('still allows /opt/tool', dialog);
    expect(await findOptions(dialog)).toEqual([]);
  });
});

it('binds a workload in its own view to a policy that is in protect mode', async () => {
  const { shop } = example();
  await shop.policy('deploy-search', { app: ['/app/server'] }, { spec: { mode: 'protect' } });
  const { page, press, confirm } = await open('view=workload&namespace=shop&name=Deployment/search');
  await press('Bind');
  await confirm('Bind');
  expect(await shop.get(DEPLOYMENTS, 'search')).toHaveProperty(
    ['spec', 'template', 'metadata', 'labels', POLICY_LABEL],
    'deploy-search',
  );
  await page.getByRole('button', { name: /^Bind/ }).waitFor({ state: 'detached' });
});

it('does not offer to protect a namespace that does not exist', async () => {
  const { page, see } = await open('view=namespace&namespace=shpo');
  await see('No workload or policy was found in namespace shpo.');
  expect(await page.getByRole('button', { name: 'Protect namespace' }).count()).toBe(0);
  await (await open('view=namespace&namespace=shop')).see('Protect namespace');
});

it('keeps the focus in the list from which a rule was removed', async () => {
  const { page, row, press, confirm } = await open('view=policy&namespace=payments&name=deploy-gateway');
  await press('Remove', row('/app/healthcheck'));
  await confirm('Remove');
  await row('/app/healthcheck').waitFor({ state: 'detached' });
  await page.locator('ul:focus', { hasText: '/app/server' }).waitFor();
  await page.keyboard.press('Tab');
  expect(await page.locator(':focus').getAttribute('aria-label')).toBe('Remove /app/server');
});

it('reports a change whose answer did not reach the browser', async () => {
  const { page, see, press, confirm, dialog } = await open(
    'view=policy&namespace=payments&name=deploy-refunds',
  );
  await page.route('**/api/apply', async (route) => await route.abort(), { times: 1 });
  await press('Switch to monitor');
  await press('Switch to monitor', dialog);
  await see('before the plugin received the action', dialog.getByRole('alert'));
  await see(`${CHECKED} Nothing has been changed yet.`, dialog);

  await page.route('**/api/apply', async (route) => {
    await route.fetch();
    await route.abort();
  });
  await confirm('Switch to monitor');
  await see('to "monitor" mode', page.getByRole('status'));
});
