import { existsSync } from 'node:fs';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ACKNOWLEDGE_ANNOTATION_PREFIX, PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startFaultProxy } from '../../harness/control-plane/fault-proxy.ts';
import { startPromotion, violation, violationStatus } from '../../harness/plugin/cluster-contents.ts';
import { addClusterPolicy, useExample } from './example-cluster.ts';
import { createUser, READ_POLICIES, startUi, VIEWER, WRITER } from '../../harness/plugin/ui-process.ts';
import { visit } from './visitor.ts';

const example = useExample();
const open = async (url = example().ui.url) => await visit(example().browser, url);

const startForTest: typeof startUi = async (...given) => {
  const ui = await startUi(...given);
  onTestFinished(ui.stop);
  return ui;
};

it('repeats the chosen context in the commands that the page shows', async () => {
  const user = await createUser(example().plane, 'two-clusters', { rules: WRITER });
  const ui = await startForTest(user, '--context', 'staging');
  const { see, expand, press } = await open(ui.url);
  await press('Violations');
  await see('kubectl --context staging delete pod', await expand('/tmp/update'));
  // The browser builds this command itself.
  await ui.stop();
  await see('kubectl runtime-enforcer --context staging ui');
});

describe('missing permissions', () => {
  it('disable each action and name the reason', async () => {
    const ui = await startForTest(await createUser(example().plane, 'viewer', { rules: VIEWER }));
    const { page, see, expand, press, dialog, inspect } = await open(ui.url);
    const enabled = async () => await page.locator('[aria-haspopup][aria-disabled=false]').count();
    await see('3 of 4 workloads are not protected');
    for (const [link, denial] of [
      ['Review proposal', 'update workloadpolicyproposals'],
      ['shop', 'create workloadpolicies'],
      ['Violations', 'update workloadpolicies'],
    ] as const) {
      await press(link);
      if (link === 'Violations') await expand('/usr/bin/curl');
      await see(`You may not ${denial} in namespace shop.`);
      await expect.poll(enabled).toBe(0);
    }
    await page.getByRole('button', { name: 'Allow /usr/bin/curl' }).press('Enter');
    await inspect('read-only');
    expect(await dialog.count()).toBe(0);
  });

  it('are named if they make the page incomplete', async () => {
    const ui = await startForTest(await createUser(example().plane, 'auditor', { rules: [READ_POLICIES] }));
    const { see, row } = await open(ui.url);
    await see('You may not watch pods, events, deployments');
    await see('not verified', row('web'));
  });

  it('are named if they hide a cluster policy', async () => {
    const { plane, shop } = example();
    await addClusterPolicy(example());
    onTestFinished(async () => await shop.remove(WORKLOAD_POLICIES, 'cluster-policy'));
    const ui = await startForTest(await createUser(plane, 'tenant', { rules: VIEWER }));
    const { see, press, inspect } = await open(ui.url);
    await press('only-images');
    await see(
      /You may not watch clusterworkloadpolicies.*ClusterRole runtime-enforcer-cluster-policy-viewer/,
    );
    await inspect('hidden-cluster-policy');
  });

  it('end the command if policies cannot be listed', async () => {
    await expect(startUi(await createUser(example().plane, 'guest', {}))).rejects.toThrow(
      /Forbidden.*workloadpolicies/,
    );
  });
});

describe('a lost connection', () => {
  it('to the cluster is shown, and the page catches up afterwards', async () => {
    const { plane, shop } = example();
    const proxy = await startFaultProxy(plane);
    onTestFinished(async () => await proxy.stop());
    const ui = await startForTest(await createUser(plane, 'remote', { rules: WRITER, server: proxy.url }));
    const { see, expand, press, inspect } = await open(ui.url);
    await press('Violations');
    await expand('/usr/bin/curl');
    proxy.setFault(() => 'cut');
    proxy.cutAll();
    await see('The connection to the cluster is lost');
    await see('This action is unavailable until the connection is restored.');
    await inspect('offline');
    await shop.policy('late', { app: [] }, { status: violationStatus([violation(0, '/bin/late')]) });
    proxy.setFault(undefined);
    await see('/bin/late');
    await see(/^Live$/);
  });

  it('is shown if the API server stops answering without closing it, and not if the cluster is quiet', async () => {
    const { plane, shop } = example();
    const proxy = await startFaultProxy(plane);
    onTestFinished(async () => await proxy.stop());
    const ui = await startForTest(await createUser(plane, 'stalled', { rules: WRITER, server: proxy.url }));
    const { see, press } = await open(ui.url);
    await press('Violations');
    await see('/usr/bin/curl');
    // The server ends the first watch, and the second watch resumes without a new list.
    const watches = () => proxy.requests.filter((each) => /workloadpolicies\?.*watch=true/.test(each));
    await expect.poll(() => watches().at(-1)).toContain('resourceVersion=');
    await see(/^Live$/);
    proxy.setFault(() => 'stall');
    proxy.stallAll();
    await see(/^Offline$/);
    await see('the API server does not answer');
    proxy.setFault(undefined);
    proxy.cutAll();
    await shop.policy('later', { app: [] }, { status: violationStatus([violation(0, '/bin/unanswered')]) });
    await see('/bin/unanswered');
    await see(/^Live$/);
  });

  it('is not shown because the watch of Events is silent', async () => {
    const { plane } = example();
    const proxy = await startFaultProxy(plane);
    onTestFinished(async () => await proxy.stop());
    const ui = await startForTest(await createUser(plane, 'quiet', { rules: WRITER, server: proxy.url }));
    const { page, see } = await open(ui.url);
    await see('3 of 4 workloads are not protected');
    await page.evaluate(`new MutationObserver(() => {
      globalThis.lastAlert ??= document.querySelector('[role=alert]')?.textContent;
    }).observe(document.body, { childList: true, subtree: true })`);
    const watches = () => proxy.requests.filter((each) => /events\?.*watch=true/.test(each)).length;
    const first = watches();
    await expect.poll(watches, { timeout: 240_000 }).toBeGreaterThan(first);
    await page.waitForResponse(/api\/view/);
    expect(await page.evaluate('globalThis.lastAlert')).toBeUndefined();
  });

  it('to the plugin is shown after Ctrl-C', async () => {
    const ui = await startForTest(example().writer, '-n', 'payments');
    const { see } = await open(ui.url);
    await see('1 of 4 workloads is not protected');
    await ui.stop();
    expect(ui.exitCode()).toBe(0);
    await see('The plugin does not respond.');
  });
});

describe('hostile names', () => {
  it('are shown as text, and are allowed as they are', async () => {
    const { shop } = example();
    const path = `/opt/<img src=x onerror=alert(1)>'"; $(echo x) --help`;
    const names = {
      parentName: '<b>sh</b>\u202E\u001B',
      image: 'javascript:alert(1)',
      workloadKind: '<i>',
      workloadName: '__proto__',
      caller: '/<b>caller</b>',
      arguments: ['<i>', 'a b'],
      matchedUsers: ['<img src=x onerror=alert(2)>'],
    };
    await shop.policy(
      'hostile',
      { app: [] },
      { status: violationStatus([violation(0, path, names), violation(1, `/${'w'.repeat(1_000)}`)]) },
    );
    const { page, see, expand, press, inspect, confirm, dialog } = await open();
    await press(path);
    const details = await expand(path);
    await see(`'<i>' 'a b'`, details);
    await see(String.raw`<b>sh</b>\u{202e}\u{1b}`);
    await see('<i>/__proto__');
    await page.getByRole('link', { name: 'Show all violations' }).click();
    await see('/usr/bin/curl');
    await expand(path);
    await inspect('hostile');
    await press('Allow', details);
    await see('allowed:', dialog);
    expect(await page.locator('img[onerror], b, i, a:not([href^="#"])').count()).toBe(0);
    await confirm('Allow');
    expect(await shop.get(WORKLOAD_POLICIES, 'hostile')).toHaveProperty(
      'spec.rulesByContainer.app.executables.allowed',
      [path],
    );
  });
});

describe('two pages', () => {
  it('keep both changes of one policy', async () => {
    const [one, other] = [await open(), await open()];
    for (const { press } of [one, other]) await press('/usr/bin/curl');
    await one.press('Acknowledge', await one.expand('/usr/bin/curl'));
    await one.type('Reason', '--known');
    await one.see('Checked with a dry run. Nothing has been changed yet.');
    await other.press('Allow', await other.expand('/usr/bin/curl'));
    await other.confirm('Allow');
    await one.confirm('Acknowledge');
    await one.see('The policy now allows this exec.');
    expect((await example().shop.get(WORKLOAD_POLICIES, 'deploy-checkout'))?.metadata.annotations).toEqual({
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}0`]: '--known',
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}1`]: '--known',
    });
  });

  it('never promote a path that the preview did not show', async () => {
    const { plane, shop } = example();
    const [one, other] = [await open(), await open()];
    for (const { press } of [one, other]) await press('Review proposal');
    await one.press('Promote to monitor');
    await one.see('Checked with a dry run. Nothing has been changed yet.');
    await other.press('Add program');
    await other.type('Path', '/tmp/unseen');
    await other.confirm('Add program');
    await one.press('Promote to monitor', one.dialog);
    await one.see('has changed since the preview');
    await one.see('/tmp/unseen', one.dialog);
    expect(await shop.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-web')).not.toHaveProperty([
      'metadata',
      'labels',
      PROMOTE_LABEL,
    ]);

    const promotion = startPromotion(plane.admin.client);
    onTestFinished(async () => await promotion.stop());
    await one.confirm('Promote to monitor');
    await other.see('Deployment web does not use the policy deploy-web yet.');
    expect(await shop.get(WORKLOAD_POLICIES, 'deploy-web')).toHaveProperty('spec.mode', 'monitor');
    await one.inspect('unbound');
  });
});

describe('the token', () => {
  it('is printed with instructions if there is no browser, and is required for data', async () => {
    const { ui } = example();
    expect(ui.stderr()).toMatch(/Open this address in a browser.*\n {2}ssh -L/);
    const { page, see } = await open(new URL(ui.url).origin);
    await see('This page has no valid token.');
    await page.goto(ui.url);
    await see(/ of \d+ workloads/);
    expect(page.url()).not.toContain('token');
  });

  it('reaches the browser in a private file, which is removed some time after the page closes', async () => {
    const { writer } = example();
    const opener = join(writer['HOME'] ?? '', 'opener');
    await writeFile(opener, '#!/bin/sh\nprintf %s "$*" > "$0.arguments"\n', { mode: 0o755 });
    const ui = await startForTest({ ...writer, BROWSER: opener }, '--idle-timeout=5s');
    const readArguments = async () => await readFile(`${opener}.arguments`, 'utf8');
    await expect.poll(readArguments).toMatch(/^\S+\/open\.html$/);
    const file = await readArguments();
    for (const path of [file, dirname(file)]) expect((await stat(path)).mode & 0o077).toBe(0);
    const { page, see } = await open(`file://${file}`);
    await see(/ of \d+ workloads/);
    // Five requests for the view span more than the timeout.
    for (let count = 0; count < 5; count++) await page.waitForResponse(/api\/view/);
    expect(ui.exitCode()).toBeNull();
    await page.goto('about:blank');
    await expect.poll(ui.exitCode).toBe(0);
    expect(existsSync(file)).toBe(false);
  });
});
