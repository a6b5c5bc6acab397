// Tests that the page refuses the changes that the commands refuse, and that it names no option of the command line.
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it, onTestFinished } from 'vitest';
import {
  createClusterContents,
  DEPLOYMENTS,
  violation,
  violationStatus,
} from '../../harness/plugin/cluster-contents.ts';
import { createUser, startUi } from '../../harness/plugin/ui-process.ts';
import { patch } from './company-additions.ts';
import { minutesAgo, useCluster } from './example-cluster.ts';
import { findOptions, visit, type Visitor } from './visitor.ts';

const CHECKED = 'Checked with a dry run.';

const example = useCluster(async (_, shop) => {
  await shop.deployment('web');
});

async function open(route: string, ui = example().ui): Promise<Visitor> {
  const visitor = await visit(example().browser, ui.url);
  await visitor.see(/^Live$/);
  await visitor.page.evaluate(`location.hash = ${JSON.stringify(route)}`);
  return visitor;
}

/** Presses a button, expects that its dialog shows the refusal, and tries to confirm anyway. */
async function expectRefusal({ see, press, dialog }: Visitor, label: string, text: RegExp): Promise<void> {
  await press(label);
  await see(text, dialog.getByRole('alert'));
  expect(await findOptions(dialog)).toEqual([]);
  const button = dialog.getByRole('button', { name: label });
  expect(await button.isDisabled()).toBe(true);
  await button.press('Enter');
}

it('promotes a proposal whose start was not seen only to monitor mode', async () => {
  const { shop } = example();
  const times = { firstSeen: minutesAgo(60), lastSeen: minutesAgo(1) };
  const observations = [
    { containerName: 'app', executablePath: '/app/server', count: 1, origins: ['snapshot'], ...times },
  ];
  const proposal = await shop.proposal('deploy-web', { app: ['/app/server'] }, { status: { observations } });
  const visitor = await open('view=proposal&namespace=shop&name=deploy-web');
  const { see, press, dialog, inspect } = visitor;
  await expectRefusal(visitor, 'Promote to protect', /did not see the start of container app/);
  await inspect('refused-promotion');
  await press('Cancel', dialog);
  await press('Promote to monitor');
  await see(CHECKED, dialog);
  expect(await shop.get(WORKLOAD_POLICY_PROPOSALS, 'deploy-web')).toEqual(proposal);
});

it('switches a policy to protect mode only after its entrypoint is allowed', async () => {
  const { shop } = example();
  await shop.deployment('db', { template: { [POLICY_LABEL]: 'db' } });
  const start = { workloadKind: 'Deployment', workloadName: 'db', caller: FIRST_PROGRAM };
  const status = violationStatus([violation(0, '/db/start', start)]);
  await shop.policy('db', { app: ['/db/server'] }, { status });
  const visitor = await open('view=policy&namespace=shop&name=db');
  const { page, press, expand, confirm, dialog } = visitor;
  await expectRefusal(visitor, 'Switch to protect', /would deny an entrypoint.*\/db\/start/);
  await press('Cancel', dialog);
  expect(await shop.get(WORKLOAD_POLICIES, 'db')).toHaveProperty('spec.mode', 'monitor');

  await press('Violations');
  await press('Allow', await expand('/db/start'));
  await confirm('Allow');
  await page.goBack();
  await press('Switch to protect');
  await confirm('Switch to protect');
  expect(await shop.get(WORKLOAD_POLICIES, 'db')).toHaveProperty('spec.mode', 'protect');
});

it('forbids an entrypoint only while the user accepts that its container cannot start', async () => {
  const { shop } = example();
  await shop.deployment('hacked', { template: { [POLICY_LABEL]: 'hacked' } });
  const start = { workloadKind: 'Deployment', workloadName: 'hacked', caller: FIRST_PROGRAM };
  const status = violationStatus([violation(0, '/app/backdoor', start)]);
  await shop.policy('hacked', { app: ['/app/server'] }, { status });
  const visitor = await open('view=policy&namespace=shop&name=hacked');
  const { see, confirm, dialog, inspect } = visitor;
  await expectRefusal(visitor, 'Switch to protect', /would deny an entrypoint.*\/app\/backdoor/);
  const consent = dialog.getByLabel('I accept that containers in shop may be unable to start.');
  await consent.check();
  await see(CHECKED, dialog);
  await see('/app/backdoor', dialog.getByRole('alert'));
  await inspect('override');
  await consent.uncheck();
  await dialog.getByRole('button', { name: 'Check again' }).waitFor();
  expect(await dialog.getByRole('button', { name: 'Switch to protect' }).isDisabled()).toBe(true);
  expect(await shop.get(WORKLOAD_POLICIES, 'hacked')).toHaveProperty('spec.mode', 'monitor');

  await consent.check();
  await confirm('Switch to protect');
  expect(await shop.get(WORKLOAD_POLICIES, 'hacked')).toHaveProperty('spec.mode', 'protect');
});

it('allows a program of the image, but no written file and no whole shell', async () => {
  const { shop } = example();
  const denied = { action: 'protect', caller: '/app/server' };
  const attacks = { '/tmp/miner': 'Created', '/data/miner': 'Volume', '/usr/bin/dash': 'Image' };
  const violations = Object.entries({ ...attacks, '/usr/bin/date': 'Image' }).map(([path, fileState], id) =>
    violation(id, path, { ...denied, fileState }),
  );
  await shop.policy('cart', { app: [] }, { spec: { mode: 'protect' }, status: violationStatus(violations) });
  const { press, expand, confirm } = await open('view=violations&namespace=shop');
  for (const path of Object.keys(attacks))
    expect(await (await expand(path)).getByRole('button', { name: /^Allow/ }).isDisabled(), path).toBe(true);
  await press('Allow', await expand('/usr/bin/date'));
  await confirm('Allow');
  expect(await shop.get(WORKLOAD_POLICIES, 'cart')).toHaveProperty(
    'spec.rulesByContainer.app.executables.allowed',
    ['/usr/bin/date'],
  );
});

it('does not allow a file on a writable volume under a plain allow-list', async () => {
  const { shop, plane } = example();
  await shop.deployment('files', { template: { [POLICY_LABEL]: 'files' } });
  const volumeMounts = [{ name: 'data', mountPath: '/data' }];
  const spec = {
    containers: [{ name: 'app', image: 'example.invalid/app:1', volumeMounts }],
    volumes: [{ name: 'data', emptyDir: {} }],
  };
  await patch(
    plane.admin.client,
    { resource: DEPLOYMENTS, namespace: 'shop', name: 'files' },
    { spec: { template: { spec } } },
  );
  const denied = { action: 'protect', workloadKind: 'Deployment', workloadName: 'files' };
  const status = violationStatus([violation(0, '/data/dropped', denied), violation(1, '/app/tool', denied)]);
  await shop.policy('files', { app: [] }, { spec: { mode: 'protect' }, status });
  const { see, press, expand, confirm } = await open('view=violations&namespace=shop&name=files');
  const details = await expand('/data/dropped');
  await see('The page does not allow this', details);
  expect(await details.getByRole('button', { name: /^Allow/ }).isDisabled()).toBe(true);
  await press('Allow', await expand('/app/tool'));
  await confirm('Allow');
  expect(await shop.get(WORKLOAD_POLICIES, 'files')).toHaveProperty(
    'spec.rulesByContainer.app.executables.allowed',
    ['/app/tool'],
  );
});

it('refuses to remove an entrypoint from a policy in protect mode', async () => {
  const { shop, plane } = example();
  await shop.deployment('queue', { template: { [POLICY_LABEL]: 'queue' } });
  const containers = [{ name: 'app', image: 'example.invalid/app:1', command: ['/queue/start'] }];
  await patch(
    plane.admin.client,
    { resource: DEPLOYMENTS, namespace: 'shop', name: 'queue' },
    { spec: { template: { spec: { containers } } } },
  );
  await shop.policy('queue', { app: ['/queue/start', '/queue/tool'] }, { spec: { mode: 'protect' } });
  const { see, press, row, dialog } = await open('view=policy&namespace=shop&name=queue');
  await press('Remove', row('/queue/start'));
  await see(/could never start again: \/queue\/start .*Deployment shop\/queue/, dialog.getByRole('alert'));
  expect(await dialog.getByRole('button', { name: 'Remove' }).isDisabled()).toBe(true);
  await press('Cancel', dialog);
  await press('Remove', row('/queue/tool'));
  await see(CHECKED, dialog);
  expect(await dialog.innerText()).not.toMatch(/cannot start|never start/);
});

it('does not report that a program was removed from a proposal that now lists it under another path', async () => {
  const { shop, plane } = example();
  await shop.proposal('deploy-tools', { app: ['/bin/ps'] });
  const { see, press, row, dialog } = await open('view=proposal&namespace=shop&name=deploy-tools');
  await press('Remove', row('/bin/ps'));
  await see(CHECKED, dialog);
  await patch(
    plane.admin.client,
    { resource: WORKLOAD_POLICY_PROPOSALS, namespace: 'shop', name: 'deploy-tools' },
    { spec: { rulesByContainer: { app: { executables: { allowed: ['/usr/bin/ps'] } } } } },
  );
  await press('Remove', dialog);
  await see('but still allows /usr/bin/ps', dialog.getByRole('alert'));
});

it('creates a cluster policy beside a privileged DaemonSet in monitor mode, or if the user accepts the risk', async () => {
  const { plane } = example();
  const { client } = plane.admin;
  await createClusterContents(client, 'calico-system');
  const labels = { app: 'calico' };
  const containers = [
    { name: 'node', image: 'example.invalid/calico:3', securityContext: { privileged: true } },
  ];
  await client.request({
    method: 'POST',
    path: collectionPath({ group: 'apps', version: 'v1', plural: 'daemonsets' }, 'calico-system'),
    body: {
      metadata: { name: 'calico-node' },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } },
    },
  });
  const clusterRules = [{ apiGroups: ['*'], resources: ['*'], verbs: ['*'] }];
  const ui = await startUi(await createUser(plane, 'administrator', { clusterRules }));
  onTestFinished(ui.stop);
  const visitor = await open('view=policies', ui);
  const { press, confirm, dialog, inspect } = visitor;
  await expectRefusal(visitor, 'Protect cluster', /DaemonSet calico-system\/calico-node/);
  await inspect('refused-cluster');
  await press('Cancel', dialog);
  await press('Monitor cluster');
  await confirm('Monitor cluster');
  const path = objectPath({ resource: CLUSTER_WORKLOAD_POLICIES, name: 'only-images' });
  expect(await client.request({ path })).toHaveProperty('spec.mode', 'monitor');

  await client.request({ method: 'DELETE', path });
  await press('Protect cluster');
  await dialog.getByLabel('I accept that privileged DaemonSets in calico-system may stop working').check();
  await confirm('Protect cluster');
  expect(await client.request({ path })).toHaveProperty('spec.mode', 'protect');
});
