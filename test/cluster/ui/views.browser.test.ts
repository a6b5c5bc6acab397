import { describe, expect, it } from 'vitest';
import { createClusterContents, violation, violationStatus } from '../../harness/plugin/cluster-contents.ts';
import { addClusterPolicy, minutesAgo, useExample } from './example-cluster.ts';
import { findOptions, visit } from './visitor.ts';

const example = useExample();
const open = async () => await visit(example().browser, example().ui.url);

describe('the views', () => {
  it('show what is unprotected first', async () => {
    const { page, see, row, press, type } = await open();
    await see('4 of 8 workloads are not protected');
    const states = {
      ledger: 'Not enforceable',
      search: 'Without a policy',
      web: 'Learning',
      cart: 'Monitored',
      gateway: 'Protected',
    };
    for (const [index, [name, state]] of Object.entries(states).entries())
      expect(
        await page
          .getByRole('row')
          .nth(index + 1)
          .textContent(),
      ).toMatch(new RegExp(`^${name} .*${state}`));
    await see('Exempt', row('agent'));
    await see('the allow-list map is full', row('node-1'));
    await row('/app/migrate')
      .getByRole('img', { name: /^First 2h3\dm ago, last 3\dm ago/ })
      .waitFor();

    const rows = async () => await page.locator('tbody tr').count();
    await press('Protected');
    await expect.poll(rows).toBe(4);
    await type('Find a workload', 'PAY gate');
    await expect.poll(rows).toBe(1);
  });

  it('show the evidence, warnings and similar paths of a proposal', async () => {
    const { see, row, press, dialog, inspect } = await open();
    await press('Review proposal');
    for (const text of [
      'only from kubectl exec',
      'starts any program',
      /^5h.* ago/,
      'web-7d4b9c6f58-x2x4l',
      'registry.example/web:2.4',
    ])
      await see(text, row('/usr/bin/bash'));
    await see('2 similar paths /opt/render/*/thumbnail');
    await inspect('similar-paths');
    await press('Promote to protect');
    await see('mode: protect', dialog);
    await see('drift: Deny', dialog);
    await see(/^\/usr\/bin\/bash: .*only from kubectl exec/, dialog);
    await see('several programs that match /opt/render/*/thumbnail', dialog);
    expect(await findOptions(dialog)).toEqual([]);
  });

  it('find a workload, a proposal and a policy by their namespace and name', async () => {
    const { page, press, type } = await open();
    const names = async () => await page.locator('tbody tr td:not(.select) a').allTextContents();
    for (const [view, field, words, name] of [
      ['Overview', 'Find a workload', 'payments/ledger', 'ledger'],
      ['Overview', 'Find a workload', 'Deployment/cart', 'cart'],
      ['Proposals', 'Find a proposal', 'shop/web', 'deploy-web'],
      ['Policies', 'Find a policy', 'payments/deploy-refunds', 'deploy-refunds'],
    ] as const) {
      await press(view);
      await type(field, words);
      await page.locator('tbody tr').nth(1).waitFor({ state: 'detached' });
      await expect.poll(async () => (await names())[0]).toBe(name);
      await type(field, `other${words}`);
      await page.getByText('Nothing matches').waitFor();
      await press('Clear the filters');
      await page.getByText('Nothing matches').waitFor({ state: 'detached' });
    }
  });

  it('close a dialog when the browser goes back', async () => {
    const { page, see, press, dialog } = await open();
    await press('Review proposal');
    await press('Promote to protect');
    await see('mode: protect', dialog);
    await page.goBack();
    await see('4 of 8 workloads are not protected');
    await dialog.waitFor({ state: 'detached' });
  });

  it('group violations by workload and program', async () => {
    const { page, see, row, expand, press, dialog } = await open();
    await press('Violations');
    await see('42', row('/usr/bin/curl'));
    const changed = await expand('/tmp/update');
    await see(
      /If this is an attack.*kubectl delete pod.*If the workload needs it.*--allow-drift.*because then \/tmp\/update may run after the container has written it/s,
      changed,
    );
    await see('the file was created in the container', changed);
    const curl = await expand('/usr/bin/curl');
    for (const text of ['Parent server', 'and 1 more', 'registry.example/checkout:1.7'])
      await see(text, curl);
    await press('Allow', curl);
    await see('- /usr/bin/curl', dialog.getByRole('insertion'));
    await page.keyboard.press('Escape');
    await expect
      .poll(async () => await page.locator(':focus').getAttribute('aria-label'))
      .toBe('Allow /usr/bin/curl');
  });

  it('show what each node reports, and what protect mode would deny', async () => {
    const { page, see, row, press, dialog, inspect } = await open();
    await press('Policies');
    await see('loaded on 2 of 3 nodes', row('deploy-ledger'));
    await inspect('policies');
    await press('deploy-ledger');
    await see('Failed', row('node-1'));
    await page.goBack();
    await press('deploy-cart');
    await see('found running', row('/app/exporter'));
    await press('Switch to protect');
    await see('/app/exporter', dialog);
    await see('mode: monitor', dialog.getByRole('deletion'));
    await inspect('mode');
  });

  it('offer to protect a namespace', async () => {
    const { see, press } = await open();
    await press('Policies');
    await see('Monitor cluster');
    await press('shop');
    await see('3 of 4 workloads are not protected');
  });

  it('page through long lists', async () => {
    const { see, press } = await open();
    await press('Policies');
    for (let index = 10; index < 40; index++) await example().shop.policy(`extra-${index}`, {});
    await see('Page 1 of 2 · 36 in total');
    await press('Next');
    await see('extra-39');
  });

  it('show each policy of a workload, and once an exec that violates two', async () => {
    await addClusterPolicy(example());
    const { page, see, row, expand, press, dialog, inspect } = await open();
    for (const text of [/^Monitor$/, 'deploy-cart', 'only-images cluster · protect', 'Protected'])
      await see(text, row('cart'));
    await press('Violations');
    await expect.poll(async () => await row('/app/migrate').and(page.getByRole('row')).count()).toBe(1);
    const details = await expand('/app/migrate');
    await see('Violates only-images, deploy-cart', details);
    await see('You may not update clusterworkloadpolicies.', details);
    await press('Acknowledge', details);
    await dialog.getByLabel('Reason').fill('migration');
    for (const id of [0, 1]) await see(`acknowledge-${id}: migration`, dialog);
    await page.keyboard.press('Escape');
    await press('only-images', details);
    await see('The cluster policy cannot be read');
    await see('1 active', row('shop'));
    await inspect('managed');
  });

  it('keep the labels of the timeline apart', async () => {
    const recent = await createClusterContents(example().plane.admin.client, 'recent');
    const times = { firstObservedTimestamp: minutesAgo(10), lastObservedTimestamp: minutesAgo(1) };
    await recent.policy('web', { app: [] }, { status: violationStatus([violation(0, '/bin/new', times)]) });
    const { page, see, press, inspect } = await open();
    await press('recent');
    await see('20m ago');
    await inspect('timeline');
    for (const width of [360, 1_200, 1_440]) {
      await page.setViewportSize({ width, height: 900 });
      const boxes = await page.evaluate<{ left: number; right: number }[]>(`
        Array.from(document.querySelectorAll('.axis span'), (label) => {
          const range = new Range();
          range.selectNodeContents(label);
          return range.getBoundingClientRect().toJSON();
        })`);
      const gaps = boxes.slice(1).map(({ left }, index) => left - (boxes[index]?.right ?? left));
      expect(gaps.length).toBeGreaterThan(1);
      expect(Math.min(...gaps)).toBeGreaterThan(24);
    }
  });

  it('wrap a long path before its file name', async () => {
    const caller = '/usr/local/bin/python3.13';
    const status = violationStatus([violation(0, '/bin/report', { caller })]);
    await example().shop.policy('reports', { app: [] }, { status });
    const { page, press } = await open();
    await press('Violations');
    await page
      .getByRole('cell', { name: caller })
      .getByText(caller)
      .click({ position: { x: 1, y: 1 } });
    await page.evaluate(`getSelection().modify('extend', 'forward', 'lineboundary')`);
    expect(await page.evaluate('String(getSelection())')).toBe('/usr/local/bin/');
  });
});
