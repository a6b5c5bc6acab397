import { release } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Frame } from '../../kubectl-plugin/src/ui/server/views.ts';
import { startControlPlane } from '../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../harness/control-plane/custom-resources.ts';
import { createClusterContents, violation, violationStatus } from '../harness/plugin/cluster-contents.ts';
import { setup } from '../harness/plugin/package-plugin.ts';
import { installChromium, launchChromium } from '../harness/plugin/chromium.ts';
import { createUser, startUi, VIEWER } from '../harness/plugin/ui-process.ts';
import { type Measured, median } from './figure.ts';

const NAMESPACES = 20;
const WORKLOADS = 5_000;
const CHANGES = 50;
const POLL_MS = 20;
const LISTS = { app: Array.from({ length: 10 }, (_, index) => `/usr/bin/program-${index}`) };

/** Measures the page in Chromium with 10,000 policies, and 5,000 Deployments of one pod each. */
export async function benchUi(report: (measured: Measured) => void): Promise<void> {
  const emit = (figure: string, value: number) =>
    report({ figure: `ui.${figure}`, value: Math.round(value), unit: 'ms', kernel: release() });
  await installChromium();
  await setup();
  const plane = await startControlPlane();
  const stops = [async () => await plane.stop()];
  try {
    const { client } = plane.admin;
    await installCustomResources(client);
    await Promise.all(
      Array.from({ length: NAMESPACES }, async (_, index) => await fill(client, `team-${index}`)),
    );
    const browser = await launchChromium();
    stops.push(async () => await browser.close());
    const page = await browser.newPage();
    // Checked in every frame. Locators retry at intervals of up to 500 ms.
    const shown = async (workloads: number) => await page.waitForFunction(hasWorkloads, workloads);
    const ui = await startUi(await createUser(plane, 'viewer', { clusterRules: VIEWER }));
    stops.push(ui.stop);

    const startMs = performance.now();
    await page.goto(ui.url);
    const listedMs = await waitForLists(new URL(ui.url));
    await shown(WORKLOADS);
    emit('first_view_ms', performance.now() - listedMs);
    emit('lists_ms', listedMs - startMs);

    const contents = await createClusterContents(client, 'team-0');
    const times: number[] = [];
    for (let added = 1; added <= CHANGES; added++) {
      const sentMs = performance.now();
      await contents.deployment(`added-${added}`);
      await shown(WORKLOADS + added);
      times.push(performance.now() - sentMs);
    }
    emit('change_median_ms', median(times));
    emit('change_max_ms', Math.max(...times));
  } finally {
    for (const stop of stops.toReversed()) await stop();
  }
}

declare const document: { readonly title: string };

/** Runs in the browser. The page sets its title after it has painted the heading. */
function hasWorkloads(count: number): boolean {
  return document.title.includes(`of ${count} workloads`);
}

/** Returns the last time at which the lists were known to be incomplete. */
async function waitForLists({ origin, hash }: URL): Promise<number> {
  const headers = { authorization: hash.replace('#token=', 'Bearer ') };
  for (let loadingMs = performance.now(); ;) {
    const sentMs = performance.now();
    const { view, failure } = (await (await fetch(`${origin}/api/view`, { headers })).json()) as Frame;
    if (failure !== undefined) throw new Error(failure);
    if (view.kind !== 'loading') return loadingMs;
    loadingMs = sentMs;
    await sleep(POLL_MS);
  }
}

/** Every tenth workload has a violation. */
async function fill(client: ApiClient, namespace: string): Promise<void> {
  const contents = await createClusterContents(client, namespace);
  for (let index = 0; index < WORKLOADS / NAMESPACES; index++) {
    const name = `app-${index}`;
    const labels = { [POLICY_LABEL]: name, 'pod-template-hash': 'abc' };
    const owner = {
      apiVersion: 'apps/v1',
      kind: 'ReplicaSet',
      name: `${name}-abc`,
      uid: name,
      controller: true,
    };
    await contents.policy(
      name,
      LISTS,
      index % 10 === 0 ? { status: violationStatus([violation(0, '/bin/sh')]) } : {},
    );
    await contents.policy(`unused-${index}`, LISTS);
    await contents.deployment(name, { template: labels });
    await contents.pod(name, { labels, metadata: { ownerReferences: [owner] } });
  }
}
