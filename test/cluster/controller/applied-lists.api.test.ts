// A policy that was promoted is later applied from a file, by kubectl or by Helm 4, with the controller's webhooks.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { API_VERSION, CHANGED_BY_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import {
  type ControllerFixture,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { eventually } from '../../harness/runner/eventually.ts';

const PROMOTE = 'kubectl create --field-manager runtime-enforcer -f chart/templates';
const APPLY = 'kubectl apply --server-side -f chart/templates';
const LEARNED = { allowed: ['/server', '/usr/bin/wget'] };

let plane: ControlPlane;
let fixture: ControllerFixture;
let shell: PluginRunner;

async function succeed(command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.command(command, { cwd: shell.directory });
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

/** Writes a policy to the only template of a chart, runs the command, and returns the stored rules by container. */
async function send(command: string, name: string, spec: object): Promise<Record<string, unknown>> {
  const policy = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec };
  await writeFile(join(shell.directory, 'chart/templates/policy.yaml'), JSON.stringify(policy));
  await succeed(command);
  const stored = await succeed(`kubectl get wp ${name} -o 'jsonpath={.spec.rulesByContainer}'`);
  return JSON.parse(stored) as Record<string, unknown>;
}

const rulesOf = (executables: object) => ({ app: { executables } });
const specOf = (executables: object) => ({ mode: 'protect', rulesByContainer: rulesOf(executables) });

beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  fixture = await createControllerFixture(plane);
  const controller = await fixture.start();
  await controller.ready();
  await fixture.installWebhooks(controller);
  shell = await createPluginRunner(plane, 'default');
  await mkdir(join(shell.directory, 'chart/templates'), { recursive: true });
  await writeFile(join(shell.directory, 'chart/Chart.yaml'), '{ apiVersion: v2, name: app, version: 0.1.0 }');
  await send(APPLY, 'first', specOf(LEARNED));
  await eventually('the webhooks are active', async () => {
    const policy = await succeed(
      `kubectl patch wp first --type merge -p '{"spec":{"mode":"monitor"}}' --dry-run=server -o json`,
    );
    return policy.includes(CHANGED_BY_ANNOTATION) || undefined;
  });
});
afterAll(async () => {
  await shell.stop();
  await fixture.stop();
  await plane.stop();
});

describe.each(['kubectl', 'helm'])('a promoted policy that %s applies', (tool) => {
  it('gains and loses the paths of the file, without a conflict', async () => {
    const helm = `${await helmBinary(4)} upgrade --install app ./chart --take-ownership`;
    await send(PROMOTE, tool, specOf(LEARNED));
    const versions = [
      LEARNED.allowed,
      [...LEARNED.allowed, '/usr/bin/gzip'],
      ['/server', '/usr/bin/gzip'],
      ['/server', '/usr/bin/gzip', '/usr/bin/wget'],
      ['/server'],
    ];
    for (const allowed of versions)
      expect(await send(tool === 'helm' ? helm : APPLY, tool, specOf({ allowed }))).toMatchObject(
        rulesOf({ allowed }),
      );
  });
});

it('removes a path that the first applied file already lacks', async () => {
  await send(PROMOTE, 'edited', specOf(LEARNED));
  const edited = { allowed: ['/server'] };
  expect(await send(APPLY, 'edited', specOf(edited))).toMatchObject(rulesOf(edited));
});

it('keeps a shell command whose characters the API server escapes, and removes the last item of a list', async () => {
  const kept = { ...LEARNED, shells: 'Deny', allowedShellCommands: ['cd /tmp && ls > "list"'] };
  const learned = {
    ...kept,
    allowedShellCommands: [...kept.allowedShellCommands, 'id'],
    allowedPatterns: ['/opt/*/bin/tool'],
  };
  await send(PROMOTE, 'shells', specOf(learned));
  expect(await send(APPLY, 'shells', specOf(learned))).toMatchObject(rulesOf(learned));
  expect(await send(APPLY, 'shells', specOf(kept))).toMatchObject(rulesOf({ ...kept, allowedPatterns: [] }));
});

it('keeps the rules of a container that the file lacks, because empty lists would deny its programs', async () => {
  const rulesByContainer = { ...rulesOf(LEARNED), proxy: { executables: { allowed: ['/proxy'] } } };
  for (const command of [PROMOTE, APPLY]) await send(command, 'proxy', { mode: 'protect', rulesByContainer });
  expect(await send(APPLY, 'proxy', specOf(LEARNED))).toMatchObject(rulesByContainer);
});

it('only adds the paths of a file that is not a whole policy', async () => {
  await send(PROMOTE, 'part', specOf(LEARNED));
  expect(
    await send(APPLY, 'part', { rulesByContainer: rulesOf({ allowed: ['/usr/bin/gzip'] }) }),
  ).toMatchObject(rulesOf({ allowed: [...LEARNED.allowed, '/usr/bin/gzip'] }));
});

it('keeps a path that a tool adds after it has stopped applying on the server', async () => {
  const manager = '--field-manager argocd-controller';
  await send(`${APPLY} ${manager}`, 'client', specOf(LEARNED));
  const wider = { allowed: [...LEARNED.allowed, '/usr/bin/gzip'] };
  expect(await send(`kubectl apply -f chart/templates ${manager}`, 'client', specOf(wider))).toMatchObject(
    rulesOf(wider),
  );
});
