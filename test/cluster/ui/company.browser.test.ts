import { copyFile, readdir, readFile, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { objectPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import type { Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { createCompany } from '../../harness/plugin/company.ts';
import { createUser, READ_POLICIES, startUi, WRITER } from '../../harness/plugin/ui-process.ts';
import {
  addCompanyPolicy,
  addConditions,
  addLearnedDatabase,
  confirmExceptions,
} from './company-additions.ts';
import { useCluster } from './example-cluster.ts';
import { findOptions, PHONE, screenshotPath, visit } from './visitor.ts';

const example = useCluster(async (client) => {
  await createCompany(client);
  await addConditions(client);
  await addLearnedDatabase(client);
});

async function open(route = '') {
  const visitor = await visit(example().browser, example().ui.url);
  await visitor.see(/of 120 workloads/);
  const overview = await visitor.page.locator('main h1').elementHandle();
  if (route !== '') await visitor.page.evaluate(`location.hash = ${JSON.stringify(route)}`);
  // The overview stays until the other view has arrived, and has some of the same rows.
  if (route.startsWith('view=')) await overview.waitForElementState('hidden');
  return visitor;
}

const plugin = async (...args: readonly string[]) =>
  await runHostCommand(['/bin/sh', '-c', `kubectl runtime-enforcer ${args.join(' ')}`], {
    env: example().writer,
  });

const get = async (namespace: string, name: string, resource: Resource = WORKLOAD_POLICIES) =>
  await example().plane.admin.client.request({ path: objectPath({ resource, namespace, name }) });

const executables = async (page: Page) => await page.locator('.executable > button').allTextContents();
const selected = (page: Page) => page.getByRole('group', { name: 'Selection' });

async function isOnScreen(target: Locator): Promise<boolean> {
  const box = await target.boundingBox();
  return box !== null && box.y >= 0 && box.y + box.height <= (target.page().viewportSize()?.height ?? 0);
}

describe('a cluster policy', () => {
  let remove: () => Promise<void>;
  beforeAll(async () => {
    remove = await addCompanyPolicy(example().plane.admin.client);
  });
  afterAll(async () => await remove());

  it('leaves the progress of the own allow-lists visible', async () => {
    const { page, see, row, inspect } = await open();
    await see(/^8 of 120 workloads are not protected/);
    await see('Own allow-lists in protect mode: 32 of 120');
    expect(await isOnScreen(page.locator('tbody .badge', { hasText: /^Protected$/ }).first())).toBe(true);
    expect(await page.getByText('Nodes with problems').count()).toBe(0);
    await inspect('overview');
    await page.getByRole('button', { name: 'Monitor 32' }).click();
    await see('32 in total');
    await see('Protected', row('billing'));
    await row('billing').getByRole('link', { name: 'web', exact: true }).click();
    await page.getByRole('button', { name: 'Enforce own allow-list of Deployment/web' }).waitFor();
  });

  it('leaves every column of the workloads visible in the windows of laptops', async () => {
    const { page } = await open();
    const shell = page.getByRole('columnheader', { name: 'Shell' });
    for (const width of [1_152, 1_280, 1_376, 1_440]) {
      await page.setViewportSize({ width, height: 800 });
      const card = await page.getByRole('group', { name: 'Workloads', exact: true }).boundingBox();
      const column = await shell.boundingBox();
      if (!card || !column) expect.fail();
      expect(column.x + column.width, `${width} px`).toBeLessThanOrEqual(card.x + card.width);
    }
  });

  it('shows the next page of the workloads from its first row', async () => {
    const { page, see } = await open();
    await page.getByRole('button', { name: 'Next', exact: true }).click();
    await see('Page 2 of 5');
    expect(await isOnScreen(page.locator('tbody tr').first())).toBe(true);
  });

  it('is one row of the policies, and shows all its exceptions', async () => {
    const { plane, browser } = example();
    const own = { ...READ_POLICIES, resources: ['clusterworkloadpolicies'], verbs: ['*'] };
    const clusterRules = [...WRITER, own, { apiGroups: [''], resources: ['namespaces'], verbs: ['list'] }];
    const ui = await startUi(await createUser(plane, 'administrator', { clusterRules }));
    onTestFinished(ui.stop);
    const { page, see, row, press, dialog, inspect } = await visit(browser, ui.url);
    await page.getByRole('link', { name: 'Policies' }).click();
    await see('loaded in 16 of 16 namespaces', row('only-images'));
    await see('73 in total');
    await press('only-images');
    await see('allowed: /plugins/render-invoice', row('Vendor plugin on a volume, ticket 2291'));
    await see('mode: monitor', row('sandbox'));
    await see('No effect', row('warehouse'));
    await see('/usr/bin/dpkg');
    await see('files of the image may run');
    await inspect('cluster');
    await press('Switch all namespaces to monitor');
    await see('mode: protect', dialog.getByRole('deletion'));
    await page.keyboard.press('Escape');
    await see('Never ends', row('Vendor plugin on a volume, ticket 2291'));
    await row('warehouse').getByRole('button', { name: 'Withdraw allowed: /data/import' }).click();
    await see('for every container in namespace warehouse', dialog.getByRole('heading'));
    await see(
      'Nothing will be denied in every container in namespace warehouse, because the policy does not apply there',
      dialog,
    );
    expect(await dialog.getByRole('deletion').count()).toBe(0);
    await inspect('withdraw');
    await dialog.getByRole('button', { name: 'Withdraw' }).click();
    await row('warehouse').waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'shop' }).click();
    await see('It will apply to new pods of the namespace, which need no label for that.');
    expect(await page.locator('main').innerText()).not.toMatch(/bind|Unused|Switch|cluster-policy/i);
  });

  it('shows its exceptions in their namespace, and is not switched there', async () => {
    const { page, see, inspect } = await open('view=namespace&namespace=billing');
    await see('allowed: /plugins/render-invoice');
    expect(await page.locator('main').innerText()).not.toMatch(/Switch|\/jobs|cluster-policy/);
    await inspect('namespace');
  });

  it('shows an opening once, and closes it in both policies', async () => {
    const { plane, browser } = example();
    const all = {
      ...READ_POLICIES,
      resources: ['workloadpolicies', 'clusterworkloadpolicies'],
      verbs: ['*'],
    };
    const env = await createUser(plane, 'responder', { clusterRules: [...WRITER, all] });
    const ui = await startUi(env);
    onTestFinished(ui.stop);
    const command =
      'kubectl runtime-enforcer unprotect deploy/web -n orders --for 1h --reason incident --no-wait';
    await runHostCommand(['/bin/sh', '-c', command], { env });
    const isOpen = async () => {
      const own = await get('orders', 'deploy-web');
      const path = objectPath({ resource: CLUSTER_WORKLOAD_POLICIES, name: 'only-images' });
      const common = await plane.admin.client.request({ path });
      return [own, common].map((each) => JSON.stringify(each).includes('incident\\"'));
    };
    expect(await isOpen()).toEqual([true, true]);
    const confirmBoth = async () => {
      for (const name of ['deploy-web', 'cluster-policy'])
        await confirmExceptions(plane.admin.client, 'orders', name);
    };
    await confirmBoth();
    onTestFinished(confirmBoth);

    const { page, see, dialog, inspect } = await visit(browser, ui.url);
    await see(/of 120 workloads/);
    const close = page.getByRole('button', { name: 'End temporary monitor mode for Deployment orders/web' });
    const opened = page.getByRole('row').filter({ hasText: 'Monitor mode ends' });
    await see('Monitored', opened);
    await opened.scrollIntoViewIfNeeded();
    expect(await opened.innerText()).not.toMatch(/in monitor mode until/i);
    await inspect('opening');
    await opened.locator(close).click();
    await see('2 changes in full', dialog);
    await inspect('close');
    await dialog.getByRole('button', { name: 'End', exact: true }).click();
    await dialog.waitFor({ state: 'detached' });
    expect(await isOpen()).toEqual([false, false]);
  });
});

describe('the violations of 120 workloads', () => {
  it('begin the overview with the worst, also on a phone and for the keyboard', async () => {
    const { page, see, inspect } = await open();
    await see('88 of 120 workloads are not protected');
    const worst = page.getByRole('link', { name: '/tmp/update' });
    await inspect('rollout');
    expect(await isOnScreen(worst)).toBe(true);
    await page.setViewportSize(PHONE);
    expect(await isOnScreen(worst)).toBe(true);

    await page.getByRole('link', { name: 'Overview' }).press('Shift+Tab');
    expect(await page.locator(':focus').textContent()).toBe('Skip to content');
    for (const key of ['Enter', 'Tab']) await page.keyboard.press(key);
    expect(await page.locator(':focus').textContent()).toBe('/tmp/update');
  });

  it('are ranked, and at least 15 are visible at 1,440 × 900', async () => {
    const { page, see, row, inspect } = await open('view=violations');
    await see('2,400', row('/usr/bin/curl'));
    expect((await executables(page)).slice(0, 8)).toEqual([
      '/tmp/update',
      '/usr/bin/dash',
      '/bin/sh',
      '/app/migrate',
      '/usr/bin/pg_dump',
      '/usr/bin/curl',
      '/usr/bin/gzip',
      '/bin/bash',
    ]);
    expect(page.viewportSize()).toEqual({ width: 1_440, height: 900 });
    for (const index of [0, 14]) expect(await isOnScreen(page.locator('tbody tr').nth(index))).toBe(true);
    await see('That does not prove who started the program.');
    await inspect('violations');

    const lines = (await plugin('violations -A --no-headers')).trim().split('\n');
    expect(await page.getByRole('link', { name: /^Violations/ }).textContent()).toBe(
      `Violations ${lines.length}`,
    );
  });

  it('are sorted by a column, and found by each of them', async () => {
    const { page, see } = await open('view=policy&namespace=orders&name=deploy-api');
    await see('Rules of container app');
    await page.keyboard.press('/');
    await page.locator('[aria-label="Find a violation"]:focus').waitFor();
    for (const [words, found] of [
      ['alice', ['/bin/sh']],
      ['/app/api caller', ['/usr/bin/dash']],
      ['exec node-3', ['/usr/bin/pg_dump', '/usr/bin/pg_isready', '/usr/bin/redis-cli']],
      ['2,400', ['/usr/bin/curl']],
      ['--reset', ['/app/migrate']],
      ['mallory', []],
    ] as const) {
      await page.keyboard.press('Control+A');
      await page.keyboard.type(words);
      await expect.poll(async () => await executables(page)).toEqual(found);
    }
    await page.getByRole('button', { name: 'Clear the filters' }).click();
    const first = async () => (await executables(page))[0];
    await page.getByRole('button', { name: 'Count' }).click();
    await expect.poll(first).toBe('/usr/bin/pg_isready');
    await page.getByRole('button', { name: 'Likely user' }).click();
    await expect.poll(first).toBe('/bin/sh');
    await page.getByRole('button', { name: 'Executable' }).dblclick();
    await expect.poll(first).toBe('/usr/bin/xz');
  });

  it('name caller, arguments and user in the view of their workload', async () => {
    const { page, see, row, expand, dialog, inspect } = await open('view=violations');
    await row('/usr/bin/dash').getByRole('link', { name: 'orders/api' }).click();
    await see('api-7d4b9c6f58-k9q7m');
    const session = await expand('/app/migrate');
    for (const text of [
      'Reason command not listed',
      'erin@example.com used kubectl exec',
      'Caller the runtime',
    ])
      await see(text, session);
    await session.getByRole('button', { name: 'Allow' }).click();
    await see('--reset', dialog.getByRole('insertion'));
    await page.keyboard.press('Escape');
    await dialog.waitFor({ state: 'detached' });
    await page.getByRole('button', { name: '/app/migrate', expanded: true }).click();
    await session.waitFor({ state: 'detached' });
    const injected = await expand('/usr/bin/dash');
    for (const text of ["Arguments sh -c 'ping x; id'", 'Caller /app/api', 'Reason caller not allowed'])
      await see(text, injected);
    await page.getByRole('columnheader', { name: 'Container' }).waitFor();
    await see('may be an attack, because it adds', injected);
    expect(await injected.getByRole('button', { name: 'Allow' }).isDisabled()).toBe(true);
    await inspect('workload');
    await page.setViewportSize({ width: 1_000, height: 900 });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(1_000);
  });

  it('are acknowledged together, across namespaces', async () => {
    const { page, see, row, dialog } = await open('view=violations');
    for (const path of ['/usr/bin/curl', '/bin/sh']) await row(path).getByRole('checkbox').check();
    await selected(page).getByRole('button', { name: 'Acknowledge' }).click();
    await dialog.getByLabel('Reason').fill('drill');
    await dialog.getByRole('button', { name: 'Acknowledge' }).click();
    await see('Asked the controller to acknowledge 2 violations of the policy payments/deploy-api.');
    for (const [namespace, name, id] of [
      ['payments', 'deploy-api', 0],
      ['payments', 'deploy-api', 1],
      ['checkout', 'deploy-web', 0],
    ] as const)
      expect(await get(namespace, name)).toHaveProperty(
        ['metadata', 'annotations', `${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}`],
        'drill',
      );
    await selected(page).waitFor({ state: 'detached' });
  });
});

describe('the list of workloads', () => {
  it('is downloaded as the plugin prints it', async () => {
    const { page } = await open();
    const download = page.waitForEvent('download');
    await page.getByRole('button', { name: 'Download CSV' }).click();
    const csv = await readText(await (await download).createReadStream());
    expect(csv.trimEnd()).toBe((await plugin('workloads -A -o csv')).trimEnd());
  });

  it('fills the bar of a namespace only with protected workloads', async () => {
    const { page } = await open();
    const filled = async (namespace: string) => {
      const bar = page
        .getByRole('group', { name: 'Namespaces' })
        .getByRole('listitem')
        .filter({ hasText: namespace })
        .getByRole('img');
      const [whole, part] = [await bar.boundingBox(), await bar.locator('.green').boundingBox()];
      return (part?.width ?? 0) / (whole?.width ?? 0);
    };
    for (const namespace of ['sandbox', 'analytics', 'billing']) expect(await filled(namespace)).toBe(0);
    expect(await filled('payments')).toBeGreaterThan(0.95);
  });

  it('previews one plan for a selection, and stops it on request', async () => {
    const { page, see, dialog, inspect } = await open('state=monitored');
    await see('32 in total');
    await page.getByLabel('Select the rows of this page').check();
    await selected(page).getByRole('button', { name: 'Select all 32' }).click();
    await selected(page).getByRole('button', { name: 'Enforce own allow-list of 32 workloads' }).click();
    await see('25 to change, 7 left out, 0 with nothing to do.', dialog);
    const leftOut = dialog.getByRole('group', { name: 'Left out' });
    await see('protect mode would deny /usr/bin/wkhtmltopdf', leftOut);
    // Eight workloads have violations. That of `billing/worker` is only a shell of `kubectl exec`.
    expect(await leftOut.textContent()).not.toContain('/bin/bash');
    await inspect('plan');
    expect(await get('billing', 'deploy-web')).toHaveProperty('spec.mode', 'monitor');

    // No node confirms the change, so the plan waits after its writes.
    await dialog.getByRole('button', { name: 'Enforce own allow-list', exact: true }).click();
    for (const namespace of ['billing', 'shipping'])
      await expect
        .poll(async () => await get(namespace, 'deploy-web'))
        .toHaveProperty('spec.mode', 'protect');
    await dialog.getByRole('button', { name: 'Stop' }).click();
    await see('stopped on request', dialog);
    expect(await get('billing', 'deploy-api')).toHaveProperty('spec.mode', 'monitor');
    expect(await get('shipping', 'deploy-gateway')).toHaveProperty('spec.mode', 'monitor');
  });
});

describe('a policy', () => {
  it('shows its conditions and authors, and warns of git when a path is removed', async () => {
    const { see, row, dialog, inspect } = await open('view=policy&namespace=orders&name=deploy-api');
    for (const text of [
      'Changed by dana@example.com',
      'By frank@example.com',
      'unlistedCommands: Deny',
      'Allowed only as the first program',
      "sh -c 'test -e /tmp/ready'",
    ])
      await see(text);
    await inspect('policy');
    await row('/app/healthcheck').getByRole('button', { name: 'Remove' }).click();
    await see(/Argo CD manages WorkloadPolicy "deploy-api" .* The change belongs in git/, dialog);
    await see('/app/healthcheck', dialog.getByRole('deletion'));
    await dialog.getByRole('button', { name: 'Remove' }).click();
    await see('Successfully updated');
    expect(await get('orders', 'deploy-api')).toHaveProperty(
      'spec.rulesByContainer.app.executables.allowed',
      ['/app/api', '/app/migrate'],
    );
  });
});

describe('the proposals', () => {
  it('that need a look are reviewed one after the other', async () => {
    const { page, see, row, inspect } = await open('view=proposals');
    await page.getByRole('button', { name: 'Need a look 4' }).click();
    await see('no start seen', row('analytics'));
    await see('persistent volume', row('reviews'));
    await inspect('proposals');
    await row('analytics').getByRole('link', { name: 'sts-db' }).click();
    const next = page.getByRole('link', { name: 'Next proposal' });
    for (const namespace of ['marketing', 'reviews', 'support']) {
      await next.click();
      await see(`Proposal in ${namespace}`);
    }
    expect(await next.count()).toBe(0);
  });

  it('show who starts what and the gap of a volume, and are promoted with conditions', async () => {
    const { page, see, dialog, inspect } = await open('view=proposal&namespace=reviews&name=sts-db');
    await see('keeps data on a persistent volume at /var/lib/postgresql. It may need other programs');
    const part = (name: string) => page.getByRole('group', { name, exact: true });
    await see('/usr/sbin/gosu', part('start-up'));
    await see("sh -c 'pg_isready -U postgres'", part('probes and hooks'));
    await see('/usr/lib/postgresql/15/bin/postgres', part('application'));
    await inspect('proposal');
    await page.getByRole('button', { name: 'Promote to monitor' }).click();
    await dialog.getByLabel('Restrict').check();
    await see('allowedInScripts:', dialog.getByRole('insertion'));
    await see('mode: monitor', dialog.getByRole('insertion'));
    await see('keeps data on a persistent volume', dialog);
    expect(await dialog.innerText()).not.toContain('did not run during learning');
    expect(await findOptions(dialog)).toEqual([]);
    await inspect('restrict');
    await dialog.getByRole('button', { name: 'Promote to monitor' }).click();
    await expect
      .poll(async () => await get('reviews', 'sts-db', WORKLOAD_POLICY_PROPOSALS))
      .toHaveProperty('spec.rulesByContainer.app.executables.unlistedCommands', 'Deny');
  });
});

it('provides every screenshot of the manual', async () => {
  const guide = await readFile(join(REPOSITORY, 'docs/guides/browser-page.md'), 'utf8');
  const images = guide.match(/ui\/[\w-]+\.png/g) ?? [];
  const stored = await readdir(join(REPOSITORY, 'docs/guides/ui'));
  expect(images.map((image) => basename(image)).toSorted()).toEqual(stored.toSorted());
  for (const image of images) {
    const taken = screenshotPath(basename(image));
    expect((await stat(taken)).mtimeMs).toBeGreaterThan(performance.timeOrigin);
    if (process.env['RUNTIME_ENFORCER_WRITE_SCREENSHOTS'] === 'true')
      await copyFile(taken, join(REPOSITORY, 'docs/guides', image));
  }
});
