import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { readStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { expect, it, onTestFinished } from 'vitest';
import { launchChromium } from '../../harness/plugin/chromium.ts';
import { createTeamMember, startOnCallCluster } from '../../harness/plugin/on-call-cluster.ts';
import { startUi } from '../../harness/plugin/ui-process.ts';
import { visit } from './visitor.ts';

it('lets a user with the role on-call pause and resume a namespace and a workload', async () => {
  const node = await startOnCallCluster();
  onTestFinished(() => node.stop());
  const ui = await startUi(await createTeamMember(node, 'olga', 'on-call'));
  onTestFinished(() => ui.stop());
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const { page, dialog, see, press, type, confirm, inspect } = await visit(browser, ui.url);
  const listPauses = async () => {
    const copy = (await node.cluster.get(WORKLOAD_POLICIES, 'cluster-policy')) ?? expect.fail();
    return readStoredExceptions(copy.metadata).exceptions.map(({ workload, reason }) => [
      workload?.name,
      reason,
    ]);
  };

  for (const workload of [undefined, 'web']) {
    await press(workload ?? 'shop');
    await page
      .getByRole('button', { name: workload ? /^Pause .* shop\/web/ : /^Pause .* namespace/ })
      .waitFor();
    await press('Pause');
    await type('Reason', 'incident');
    await page.getByLabel('Duration').selectOption('30m');
    await see('Checked with a dry run.', dialog);
    if (workload !== undefined) await inspect('pause');
    await confirm('Pause');
    await see(/^Monitor mode ends in (30|29) minutes/);
    expect(await listPauses()).toEqual([[workload, 'incident']]);
    await press('End');
    await confirm('End');
    expect(await listPauses()).toEqual([]);
  }
});
