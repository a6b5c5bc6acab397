// Real Helm against an API server with GKE's rule: a FlowSchema needs its priority level.

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CHART } from '../../../tools/host/repository.ts';
import { UNTAGGED_RELEASES } from '../../harness/released/releases.ts';
import { GENERATED } from '../../harness/chart/component-values.ts';
import { enforceGkeRule, MISSING_LEVEL } from '../../harness/chart/flow-schema-rule.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { createHelmRunner, type HelmRunner } from '../../harness/chart/helm-runner.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { extractRelease } from '../../harness/released/released-sources.ts';
import { listSelected, STACK_VALUES } from '../../harness/telemetry/prometheus-stack.ts';

const NAME = 'runtime-enforcer';
const WITH_FLOW_SCHEMA = '0.4.0';
const FLOW_CONTROL = '/apis/flowcontrol.apiserver.k8s.io/v1';
/** Leaves out what takes Helm long. */
const SMALL = {
  ...GENERATED,
  crds: { enabled: false },
  telemetry: { collectorStrategy: 'none' },
  rbac: { userRoles: false },
};
const ENABLED = { flowControl: { enabled: true } };

const cleanUp = new AsyncDisposableStack();
let plane: ControlPlane;
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-flow-control-'));
  cleanUp.defer(() => rm(directory, { recursive: true }));
  for (const release of UNTAGGED_RELEASES) {
    await mkdir(join(directory, release.name));
    await extractRelease(release, join(directory, release.name), ['charts']);
  }
  plane = await startControlPlane();
  cleanUp.defer(() => plane.stop());
  await plane.serviceAccount(NAME, 'default');
  await installForeignResources(plane.admin.client);
  cleanUp.use(await enforceGkeRule(plane.admin.client));
});
afterAll(() => cleanUp.disposeAsync());

const chartOf = (release: string): string => join(directory, release, 'charts', NAME);

/** The chart's priority level and FlowSchema, as far as they exist. */
async function readObjects() {
  const query = { labelSelector: `app.kubernetes.io/part-of=${NAME}` };
  const lists = ['prioritylevelconfigurations', 'flowschemas'].map((plural) =>
    listAllPages(plane.admin.client, { path: `${FLOW_CONTROL}/${plural}`, query }),
  );
  return (await Promise.all(lists)).flatMap(({ objects }) => objects);
}

describe.each([4, 3] as const)('Helm %i', (major) => {
  let helm: HelmRunner;
  beforeAll(async () => {
    helm = await createHelmRunner(plane, NAME, major);
    cleanUp.defer(() => helm.stop());
  });
  const upgrade = (chart: string, values: object, ...flags: string[]) =>
    helm.run(['upgrade', '--install', NAME, chart, ...flags], values);
  const uninstall = () => helm.run(['uninstall', NAME]);

  it('repairs an installation of 0.4.0 that the rule has failed, and then adds both objects', async () => {
    await expect(upgrade(chartOf(WITH_FLOW_SCHEMA), SMALL)).rejects.toThrow(MISSING_LEVEL);
    await upgrade(CHART, SMALL);
    expect(await readObjects()).toEqual([]);
    await upgrade(CHART, ENABLED, '--reuse-values');
    expect(await readObjects()).toHaveLength(2);
    await uninstall();
    expect(await readObjects()).toEqual([]);
  });

  it('installs both objects, and keeps those of 0.4.0 only with --reuse-values', async () => {
    const uids = async () => (await readObjects()).map(({ metadata }) => metadata.uid);
    await upgrade(CHART, { ...SMALL, ...ENABLED });
    const installed = await uids();
    expect(installed).toHaveLength(2);
    // The level exists, so the rule admits the chart of 0.4.0, with its own default.
    await upgrade(chartOf(WITH_FLOW_SCHEMA), SMALL);
    await upgrade(CHART, {}, '--reuse-values');
    expect(await uids()).toEqual(installed);
    await upgrade(CHART, {}, '--reset-then-reuse-values');
    expect(await uids()).toEqual([]);
    await uninstall();
  });

  if (major === 3) {
    const earlier = UNTAGGED_RELEASES.slice(
      0,
      UNTAGGED_RELEASES.findIndex(({ name }) => name === WITH_FLOW_SCHEMA),
    );
    it.each(earlier)('adds the objects and the alerts to $name with --reuse-values', async ({ name }) => {
      await upgrade(chartOf(name), GENERATED);
      await upgrade(CHART, ENABLED, '--reuse-values', '--values', STACK_VALUES);
      expect(await readObjects()).toMatchObject([
        { spec: { limited: { nominalConcurrencyShares: 20 } } },
        {},
      ]);
      expect(await listSelected(plane.admin.client)).toHaveLength(4);
      await uninstall();
    });
  }
});
