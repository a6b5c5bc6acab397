import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEPLOYMENTS } from '../../harness/plugin/cluster-contents.ts';
import { type SimulatedNode, startSimulatedNode } from '../../harness/plugin/simulated-node.ts';
import { launchChromium } from '../../harness/plugin/chromium.ts';
import { createUser, startUi, type UiProcess, WRITER } from '../../harness/plugin/ui-process.ts';
import { visit } from './visitor.ts';

let node: SimulatedNode;
let ui: UiProcess;
let browser: Browser;
beforeAll(async () => {
  node = await startSimulatedNode('shop');
  ui = await startUi(await createUser(node.plane, 'developer', { rules: WRITER }));
  browser = await launchChromium();
});
afterAll(async () => {
  await node.stop();
  await ui.stop();
  await browser.close();
});

const specOf = async (name: string) => (await node.cluster.get(WORKLOAD_POLICIES, name))?.['spec'];

describe('a user of one namespace, with the keyboard alone', () => {
  it('finds an unprotected workload, reviews and protects it, and allows a denied program', async () => {
    await node.learned('web', [
      '/app/server',
      '/bin/sh',
      '/opt/tool/1.2.0/run',
      '/opt/tool/1.3.0/run',
      '/srv/jobs/daily',
    ]);
    const { see, row, expand, press, type, confirm, dialog } = await visit(browser, ui.url);
    await see('not protected');
    await see('Learning', row('web'));
    await press('Review proposal', row('web'));

    await press('Remove', row('/bin/sh'));
    await confirm('Remove');
    await press('Add program');
    await type('Path', 'migrate');
    await see('does not start with "/"', dialog);
    await type('Path', '/app/migrate');
    await confirm('Add program');
    await press('Use pattern');
    await confirm('Use pattern');
    await press('Make pattern', row('/srv/jobs/daily'));
    await type('Pattern', '/srv/jobs/*');
    await confirm('Make pattern');

    await press('Promote to protect');
    await see('mode: protect', dialog);
    expect(await specOf('deploy-web')).toBeUndefined();
    await confirm('Promote to protect');
    const executables = {
      allowed: ['/app/migrate', '/app/server'],
      allowedPatterns: ['/opt/tool/*/run', '/srv/jobs/*'],
    };
    expect(await specOf('deploy-web')).toMatchObject({
      mode: 'protect',
      rulesByContainer: { app: { executables } },
    });
    await node.loaded('deploy-web');
    await press('Bind');
    await see("The workload's 3 pods are replaced", dialog);
    await confirm('Bind');
    expect(await node.cluster.get(DEPLOYMENTS, 'web')).toHaveProperty(
      ['spec', 'template', 'metadata', 'labels', POLICY_LABEL],
      'deploy-web',
    );
    await see('Protected', row('web'));

    await press('Violations');
    await see('No active violations.');
    await node.violated('deploy-web', 'web', '/usr/bin/ps', 'protect');
    await see('Denied', row('/usr/bin/ps'));
    await press('Allow', await expand('/usr/bin/ps'));
    await confirm('Allow');
    expect(await specOf('deploy-web')).toHaveProperty('rulesByContainer.app.executables.allowed', [
      ...executables.allowed,
      '/usr/bin/ps',
    ]);
    await see('No active violations.');
  });

  it('acknowledges a violation and switches the mode', async () => {
    const { see, row, press, type, confirm } = await visit(browser, ui.url);
    await node.violated('deploy-web', 'web', '/usr/bin/cat', 'protect');
    await press('/usr/bin/cat');
    await press('Acknowledge');
    await type('Reason', 'debug session');
    await confirm('Acknowledge');
    await press('Clear the filters');
    await see('No active violations.');
    expect((await node.violationsOf('deploy-web')).acknowledgedViolations).toMatchObject([
      { reason: 'debug session' },
    ]);
    await press('Policies');
    await press('deploy-web');
    await see('debug session', row('/usr/bin/cat'));
    await see('By system:serviceaccount:shop:developer', row('/usr/bin/cat'));
    await see('Changed by system:serviceaccount:shop:developer');
    for (const mode of ['monitor', 'protect']) {
      await press(`Switch to ${mode}`);
      await confirm(`Switch to ${mode}`);
      expect(await specOf('deploy-web')).toMatchObject({ mode });
    }
  });

  it('takes two selected workloads from learning to protect mode, with one preview for each step', async () => {
    const names = ['api', 'worker'];
    for (const name of names) {
      await node.learned(name, ['/app/server']);
      await expect
        .poll(async () => await node.cluster.get(DEPLOYMENTS, name))
        .toHaveProperty('status.availableReplicas', 3);
    }
    const { page, see, row, press, dialog } = await visit(browser, ui.url);
    for (const [verb, state, mode] of [
      ['Try own allow-list', 'Learning', 'monitor'],
      ['Enforce own allow-list', 'Monitored', 'protect'],
    ] as const) {
      for (const name of names) {
        await see(state, row(name));
        await row(name).getByRole('checkbox').press('Space');
      }
      await press(verb, page.getByRole('group', { name: 'Selection' }));
      await see('2 to change, 0 left out', dialog);
      await press(verb, dialog);
      for (const name of names) {
        await expect
          .poll(async () => await specOf(`deploy-${name}`))
          .toMatchObject({
            mode,
            rulesByContainer: { app: { executables: { drift: 'Deny' } } },
          });
        await node.loaded(`deploy-${name}`);
      }
      await dialog.waitFor({ state: 'detached' });
    }
    for (const name of names) await see('Protected', row(name));
    expect(ui.stderr()).not.toMatch(/warning: .*deploy-(api|worker)/);
  });

  it.each(['Monitor', 'Protect'])('chooses "%s namespace", and takes it back', async (verb) => {
    const mode = verb.toLowerCase();
    const workload = `to-${mode}`;
    await node.cluster.deployment(workload);
    const { see, row, press, confirm, dialog, inspect } = await visit(browser, ui.url);
    await see('Without a policy', row(workload));
    await press('shop');
    await press(`${verb} namespace`);
    await see('imageFiles: All', dialog);
    await see(`mode: ${mode}`, dialog);
    expect(await specOf('only-images')).toBeUndefined();
    await confirm(`${verb} namespace`);
    expect(await specOf('only-images')).toMatchObject({ mode, binding: { allPods: true } });
    await node.loaded('only-images');
    await see(new RegExp(`^${verb}ed$`), row(workload));
    await see('Exempt', row('agent'));
    await inspect('namespace-policy');
    await press('Remove');
    await see('This deletes WorkloadPolicy', dialog);
    await see('kind: WorkloadPolicy', dialog.getByRole('deletion'));
    expect(await dialog.getByRole('insertion').count()).toBe(0);
    expect(await specOf('only-images')).toHaveProperty('binding.allPods', true);
    await confirm('Remove');
    expect(await specOf('only-images')).toBeUndefined();
    await see('Without a policy', row(workload));
  });
});
