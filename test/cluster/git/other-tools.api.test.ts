// The way into git under Helm 4 and the stand-in for Flux, and the chart below a parent chart.

import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { CHART } from '../../../tools/host/repository.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { createPluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { type SimulatedNode, startSimulatedNode } from '../../harness/plugin/simulated-node.ts';
import { syncLikeFlux } from '../kubectl/flux-sync.ts';
import {
  exportAsTheGuideSays,
  learn,
  PLUGIN,
  readDrift,
  readPolicy,
  succeed,
  toDeployment,
  watchAllowList,
  withoutDrift,
  withoutPath,
} from './shop-files.ts';

let node: SimulatedNode;
beforeAll(async () => {
  node = await startSimulatedNode('shop');
  node.loadEveryPolicy();
});
afterAll(async () => await node.stop());

const run = (command: string): Promise<string> => succeed(node.shell, command);

async function syncByHelm(name: string, files: readonly string[]): Promise<void> {
  const chart = join(node.shell.directory, name);
  await mkdir(join(chart, 'templates'), { recursive: true });
  await writeFile(join(chart, 'Chart.yaml'), JSON.stringify({ apiVersion: 'v2', name, version: '0.1.0' }));
  for (const [index, text] of files.entries())
    await writeFile(join(chart, 'templates', `${index}.yaml`), text);
  await run(`helm upgrade --install ${name} ${chart} --take-ownership --wait --timeout 2m`);
}

async function syncByFlux(_name: string, files: readonly string[]): Promise<void> {
  for (const text of files) {
    const object = parse(text) as KubeObject;
    const plural = object.kind === 'Deployment' ? 'deployments' : 'workloadpolicies';
    const path = `/apis/${object.apiVersion ?? ''}/namespaces/shop/${plural}/${object.metadata.name}`;
    await syncLikeFlux(node.plane.admin.client, path, object);
  }
}

describe.each([
  ['helm', syncByHelm],
  ['flux', syncByFlux],
])('%s', (tool, sync) => {
  async function expectSynced(name: string, file: string, stored: string): Promise<void> {
    await sync(name, [toDeployment(name, `deploy-${name}`), file]);
    expect(await readPolicy(node.shell, `deploy-${name}`)).toBe(stored);
  }

  it('creates a learned policy as the guide says, removes its paths, and switches its mode', async () => {
    await sync(tool, [toDeployment(tool)]);
    await learn(node.cluster, tool);
    const reviewed = withoutPath(await exportAsTheGuideSays(node.shell, tool), '/usr/bin/wget');
    await expectSynced(tool, reviewed, 'monitor /app/server /usr/bin/curl');
    const file = withoutPath(reviewed, '/usr/bin/curl').replace('mode: monitor', 'mode: protect');
    await expectSynced(tool, file, 'protect /app/server');
    const diff = await node.shell.plugin(`policy diff deploy-${tool} -f -`, { input: file });
    expect(diff).toMatchObject({ code: 0, stderr: '' });
  });

  it('removes what leaves the file of a promoted policy, and what the file never had after a handover', async () => {
    const name = `${tool}-promoted`;
    await sync(name, [toDeployment(name)]);
    await learn(node.cluster, name);
    await run(`${PLUGIN} promote deploy-${name} --deny-drift`);
    const reviewed = withoutDrift(withoutPath(await run(`${PLUGIN} export deploy-${name}`), '/usr/bin/wget'));
    const file = withoutPath(reviewed, '/usr/bin/curl').replace('mode: monitor', 'mode: protect');
    const lists = await watchAllowList(node.plane.admin.client, `deploy-${name}`, async () => {
      await expectSynced(name, reviewed, 'monitor /app/server /usr/bin/curl /usr/bin/wget');
      await expectSynced(name, withoutPath(reviewed, '/usr/bin/curl'), 'monitor /app/server /usr/bin/wget');
      expect(await readDrift(node.shell, `deploy-${name}`)).toBe('Deny');
      const { stderr } = await node.shell.plugin(`policy diff deploy-${name} -f -`, { input: file });
      const repair = /lacks them: "\/usr\/bin\/wget" in \S*, \S*drift.*: (kubectl .*)/.exec(stderr)?.[1];
      await run(repair ?? expect.fail(stderr));
      await expectSynced(name, file, 'protect /app/server');
    });
    expect(lists).toEqual([
      '/app/server /usr/bin/curl /usr/bin/wget',
      '/app/server /usr/bin/wget',
      '/app/server',
    ]);
    expect(await readDrift(node.shell, `deploy-${name}`)).toBe('');
  });

  it('keeps every path in the first sync of a policy that the plugin has edited', async () => {
    const name = `${tool}-edited`;
    await sync(name, [toDeployment(name)]);
    await learn(node.cluster, name);
    await run(`${PLUGIN} promote deploy-${name}`);
    await run(`${PLUGIN} policy allow deploy-${name} app /usr/bin/xz`);
    await run(`${PLUGIN} policy protect deploy-${name} --yes`);
    const file = await run(`${PLUGIN} export deploy-${name}`);
    const paths = '/app/server /usr/bin/curl /usr/bin/wget /usr/bin/xz';
    const firstSync = () => expectSynced(name, file, `protect ${paths}`);
    expect(await watchAllowList(node.plane.admin.client, `deploy-${name}`, firstSync)).toEqual([paths]);
  });
});

it('Helm adopts the exported policy of a namespace with its exceptions, and takes a later export', async () => {
  const allow = (text: string) =>
    run(`${PLUGIN} policy set only-images app allowedShellCommands+=${text} --workload deploy/team`);
  const syncExport = async () => await syncByHelm('team', [await run(`${PLUGIN} export only-images`)]);
  await run(`${PLUGIN} protect namespace shop --restrict --record`);
  await allow('date');
  await syncExport();
  await run(`${PLUGIN} policy handover only-images --yes`);
  await allow('pwd');
  await syncExport();
  expect(await run(`${PLUGIN} export only-images`)).toMatch(/- date\n +- pwd/);
});

it("has no repair that deletes a parent chart's other objects", async () => {
  const plane = await startControlPlane();
  onTestFinished(() => plane.stop());
  const shell = await createPluginRunner(plane, 'default');
  onTestFinished(() => shell.stop());
  const parent = join(shell.directory, 'base');
  await cp(CHART, join(parent, 'charts/runtime-enforcer'), { recursive: true });
  await mkdir(join(parent, 'templates'));
  const dependencies = [
    { name: 'runtime-enforcer', version: '*', alias: 'execGuard', condition: 'execGuard.enabled' },
  ];
  const files = {
    'Chart.yaml': { apiVersion: 'v2', name: 'base', version: '1.0.0', dependencies },
    'values.yaml': { execGuard: { enabled: true, certificates: { mode: 'generated' } } },
    'templates/settings.yaml': { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' } },
  };
  for (const [name, content] of Object.entries(files))
    await writeFile(join(parent, name), JSON.stringify(content));
  await succeed(shell, 'helm install base ./base -n base --create-namespace');
  await succeed(shell, 'kubectl delete validatingadmissionpolicybinding base-execguard-managed-policy');
  const findings = await createDoctorRunner(shell).diagnose();
  expect(findings.find(({ check }) => check === 'admission-policy')?.message).toContain(
    'Apply the chart again',
  );
  const repairs = new Set(findings.flatMap(({ repair }) => repair ?? []));
  expect([...repairs].join()).not.toContain('helm');
  for (const repair of repairs) await succeed(shell, repair);
  await succeed(shell, 'kubectl get configmap settings -n base');
});
