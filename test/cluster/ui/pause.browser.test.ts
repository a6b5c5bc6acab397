// Tests the buttons Pause and End under a cluster policy, while the real controller runs, is stopped, and returns.
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { readStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { isKubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createControllerFixture } from '../../harness/controller/controller-process.ts';
import { launchChromium } from '../../harness/plugin/chromium.ts';
import { AGENT_LABELS } from '../../harness/plugin/cluster-contents.ts';
import { startOnCallCluster } from '../../harness/plugin/on-call-cluster.ts';
import type { SimulatedNode } from '../../harness/plugin/simulated-node.ts';
import { createUser, startUi, type UiProcess, VIEWER } from '../../harness/plugin/ui-process.ts';
import { patch } from './company-additions.ts';
import { findOptions, type Visitor, visitView } from './visitor.ts';

const CHECKED = 'Checked with a dry run.';
const SOURCE = { resource: CLUSTER_WORKLOAD_POLICIES, name: 'base' };
const COPY = { resource: WORKLOAD_POLICIES, namespace: 'shop', name: 'cluster-policy' };
const WEB = 'view=workload&namespace=shop&name=Deployment/web';
const SHOP = 'view=namespace&namespace=shop';

let node: SimulatedNode;
let ui: UiProcess;
let browser: Browser;
const stops = new AsyncDisposableStack();

beforeAll(async () => {
  node = await startOnCallCluster();
  stops.defer(() => node.stop());
  const clusterRules = [{ apiGroups: ['*'], resources: ['*'], verbs: ['*'] }];
  ui = await startUi(await createUser(node.plane, 'administrator', { clusterRules }));
  stops.defer(ui.stop);
  browser = await launchChromium();
  stops.defer(() => browser.close());
});
afterAll(() => stops.disposeAsync());

async function open(route: string, { url } = ui): Promise<Visitor> {
  return await visitView(browser, url, route);
}

async function pause({ page, press, type, confirm }: Visitor, time = '1h'): Promise<void> {
  await press('Pause');
  await type('Reason', 'incident');
  await page.getByLabel('Duration').selectOption(time);
  await confirm('Pause');
}

async function end({ press, confirm }: Visitor, label = 'End'): Promise<void> {
  await press(label);
  await confirm(label);
}

async function read(target: Parameters<typeof objectPath>[0]) {
  const object = await node.plane.admin.client.request({ path: objectPath(target) });
  return isKubeObject(object) ? object : expect.fail();
}

/** Returns the number of pauses in the cluster policy, and in the copy that the nodes load. */
async function countPauses(): Promise<number[]> {
  const objects = await Promise.all([SOURCE, COPY].map(read));
  return objects.map(({ metadata }) => readStoredExceptions(metadata).exceptions.length);
}

describe('while the controller runs', () => {
  it('a pause needs a reason that is neither blank nor too long', async () => {
    const { page, see, press, type, dialog } = await open(WEB);
    await press('Pause');
    await see('A reason is required.', dialog.getByRole('status'));
    await type('Reason', '  ');
    await see('a reason is required', dialog.getByRole('alert'));
    expect(await findOptions(dialog)).toEqual([]);
    await page.getByLabel('Reason', { exact: true }).fill('x'.repeat(5_000));
    await see('the reason is longer than 1024 characters', dialog.getByRole('alert'));
    await type('Reason', 'incident');
    await see(CHECKED, dialog);
  });

  it('a workload in two pauses shows the later end, and a button for each pause', async () => {
    await pause(await open(SHOP), '4h');
    const web = await open(WEB);
    await pause(web, '15m');
    expect(await countPauses()).toEqual([2, 2]);
    const buttons = web.page.getByRole('button', { name: /^End/ });
    await expect
      .poll(async () => (await buttons.allInnerTexts()).sort())
      .toEqual(['End', 'End in namespace']);
    const { exceptions } = readStoredExceptions((await read(COPY)).metadata);
    const latest = exceptions.find(({ workload }) => workload === undefined)?.until;
    await web.see(`in monitor mode until ${latest}`, web.page.getByRole('group', { name: 'Pods' }));
    await end(web, 'End in namespace');
    await expect.poll(() => buttons.allInnerTexts()).toEqual(['End']);
    await end(web);
    expect(await countPauses()).toEqual([0, 0]);
  });
});

describe('while the controller is stopped', () => {
  const controllerPod = { resource: PODS, namespace: 'shop', name: 'controller' };

  beforeAll(async () => {
    // The controller of these tests runs outside the cluster. This pod, which never starts, shows the plugin its outage.
    await node.plane.admin.client.request({
      method: 'POST',
      path: collectionPath(PODS, 'shop'),
      body: {
        metadata: {
          name: 'controller',
          labels: { ...AGENT_LABELS, 'app.kubernetes.io/component': 'controller' },
        },
        spec: {
          schedulingGates: [{ name: 'example.invalid/outage' }],
          containers: [{ name: 'controller', image: 'example.invalid/controller:1' }],
        },
      },
    });
    await node.controller.stop();
  });

  it.each([
    ['a workload', WEB],
    ['a namespace', SHOP],
  ])('the pause of %s and its end reach the copy', async (_, route) => {
    const visitor = await open(route);
    await visitor.press('Pause');
    await visitor.type('Reason', 'incident');
    await visitor.see(/No controller is ready. The nodes load this change/, visitor.dialog);
    await visitor.confirm('Pause');
    expect(await countPauses()).toEqual([1, 1]);
    await end(await open(SHOP));
    expect(await countPauses()).toEqual([0, 0]);
  });

  it('a pause that cannot reach the copy fails, and can be ended before the controller returns', async () => {
    const own = { apiGroups: [SOURCE.resource.group], resources: [SOURCE.resource.plural], verbs: ['*'] };
    const limited = await startUi(
      await createUser(node.plane, 'platform', { clusterRules: [...VIEWER, own] }),
    );
    stops.defer(limited.stop);
    const { see, press, type, dialog } = await open(SHOP, limited);
    await press('Pause');
    await type('Reason', 'incident');
    await press('Pause', dialog);
    await see('still denies programs, because no controller is ready', dialog.getByRole('alert'));
    expect(await countPauses()).toEqual([1, 0]);

    await end(await open(SHOP));
    expect(await countPauses()).toEqual([0, 0]);
  });

  it('a pause stays in force when the controller returns, and no ended pause comes back', async () => {
    await pause(await open(WEB));
    const { client } = node.plane.admin;
    const fixture = await createControllerFixture(node.plane);
    stops.defer(() => fixture.stop());
    const args = [`--webhook-bind-address=127.0.0.1:${node.controller.webhookPort}`];
    await (await fixture.start({ args })).ready();
    // Only the controller copies this change, so it shows when the controller has caught up.
    await patch(client, SOURCE, { spec: { executables: { denied: ['/usr/bin/nc'] } } });
    await expect.poll(async () => JSON.stringify((await read(COPY))['spec'])).toContain('/usr/bin/nc');
    await client.request({
      method: 'DELETE',
      path: objectPath(controllerPod),
      query: { gracePeriodSeconds: 0 },
    });
    expect(await countPauses()).toEqual([1, 1]);
    await end(await open(SHOP));
    expect(await countPauses()).toEqual([0, 0]);
  });
});
