// A release of real Helm owns a policy, and commands change it.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { createDoctorRunner } from '../../harness/plugin/doctor-findings.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';

const PLUGIN = 'kubectl runtime-enforcer';

let plane: ControlPlane;
let shell: PluginRunner;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  shell = await createPluginRunner(plane, 'default');
  await mkdir(join(shell.directory, 'chart/templates'), { recursive: true });
  await writeFile(join(shell.directory, 'chart/Chart.yaml'), '{ apiVersion: v2, name: app, version: 0.1.0 }');
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

async function succeed(command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.command(command, { cwd: shell.directory });
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout + stderr;
}

/** Returns a function that installs or upgrades a release with one policy, and returns the stored spec. */
function releaseOf(name: string, kind: string, major: 3 | 4) {
  return async (spec: object): Promise<unknown> => {
    const policy = { apiVersion: API_VERSION, kind, metadata: { name }, spec };
    await writeFile(join(shell.directory, 'chart/templates/policy.yaml'), JSON.stringify(policy));
    await succeed(`${await helmBinary(major)} upgrade --install ${name} ./chart`);
    return JSON.parse(await succeed(`kubectl get ${kind} ${name} -o 'jsonpath={.spec}'`));
  };
}

function toSpec(mode: string, ...allowed: string[]) {
  return { mode, rulesByContainer: { app: { executables: { allowed } } } };
}

it('lets the last version of the chart decide under Helm 4', async () => {
  const upgrade = releaseOf('web', 'WorkloadPolicy', 4);
  const ofChart = await upgrade(toSpec('protect', '/server'));
  expect(await succeed(`${PLUGIN} policy allow web app /gzip`)).toContain('can undo this change');
  expect(await upgrade(toSpec('protect', '/server', '/gzip'))).toMatchObject(
    toSpec('protect', '/server', '/gzip'),
  );
  expect(await upgrade(toSpec('protect', '/server'))).toEqual(ofChart);

  for (const command of [
    'policy allow web app /tar --workload deploy/web',
    'policy allow web sidecar /proxy --add-container',
    'policy set web app drift=Deny allowed-=/server',
    'policy monitor web --container app',
    'policy canary web --for 1h',
    'policy monitor web',
  ])
    await succeed(`${PLUGIN} ${command}`);
  expect(await upgrade(toSpec('protect', '/server'))).toEqual(ofChart);
});

it('does the same for a cluster policy', async () => {
  const upgrade = releaseOf('images', 'ClusterWorkloadPolicy', 4);
  const spec = { mode: 'protect', executables: { imageFiles: 'All', drift: 'Deny' } };
  const ofChart = await upgrade(spec);
  await succeed(`${PLUGIN} protect cluster --name images --restrict --yes --no-wait`);
  await succeed(`${PLUGIN} unprotect cluster --name images --mode monitor --yes --no-wait`);
  expect(await upgrade(spec)).toEqual(ofChart);
});

it('ends a conflict with fields of the plugin at its next change, and passes on an earlier path only in a handover', async () => {
  const upgrade = releaseOf('old', 'WorkloadPolicy', 4);
  const ofChart = await upgrade(toSpec('protect', '/server'));
  const patch = JSON.stringify({ spec: toSpec('monitor', '/server', '/gzip') });
  await succeed(`kubectl patch wp old --field-manager kubectl-runtime_enforcer --type merge -p '${patch}'`);
  await expect(upgrade(toSpec('protect', '/server'))).rejects.toThrow('conflict');
  await succeed(`${PLUGIN} policy allow old app /tar`);
  expect(await upgrade(toSpec('protect', '/server'))).toMatchObject(toSpec('protect', '/server', '/gzip'));
  await succeed(`${PLUGIN} policy handover old`);
  expect(await upgrade(toSpec('protect', '/server'))).toEqual(ofChart);
});

it('says that a change outlasts upgrades by Helm 3, until the chart changes that field', async () => {
  const upgrade = releaseOf('three', 'WorkloadPolicy', 3);
  await upgrade(toSpec('protect', '/server'));
  expect(await succeed(`${PLUGIN} policy allow three app /gzip`)).toContain(
    'stays until the chart changes that field',
  );
  expect(await upgrade(toSpec('monitor', '/server'))).toMatchObject(toSpec('monitor', '/server', '/gzip'));
  expect(await upgrade(toSpec('monitor', '/next'))).toMatchObject(toSpec('monitor', '/next'));
});

describe.each([
  ['kubectl', 'apply --server-side'],
  ['argocd', 'apply --server-side --field-manager argocd-controller'],
  ['helm', 'apply --server-side --field-manager helm'],
  ['client', 'apply'],
])('a tool that applies only a part of a policy: %s', (tool, apply) => {
  async function send(verb: string, name: string, spec: object): Promise<void> {
    const file = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec };
    await succeed(`echo '${JSON.stringify(file)}' | kubectl ${verb} -f -`);
  }

  it.each([
    ['mode', { mode: 'protect' }],
    ['sidecar', { rulesByContainer: { sidecar: { executables: { allowed: ['/proxy'] } } }, mode: 'protect' }],
  ])('gets no other rule than its %s', async (part, spec) => {
    const name = `${tool}-${part}`;
    await send('create --field-manager kubectl-runtime_enforcer', name, toSpec('protect', '/server'));
    await send(apply, name, spec);
    for (const path of ['/gzip', '/tar']) await succeed(`${PLUGIN} policy allow ${name} app ${path}`);
    await send(apply, name, spec);
    expect(await succeed(`kubectl get wp ${name} -o yaml`)).toMatch(/- \/server\n +- \/gzip\n +- \/tar/);
  });
});

describe.each([
  ['server', 'apply --server-side --field-manager argocd-controller'],
  ['client', 'apply'],
])('a promoted policy that is applied on the %s', (name, apply) => {
  it('names what git cannot remove, and the printed command repairs it', async () => {
    const file = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name } };
    const send = async (verb: string, spec: object): Promise<unknown> => {
      await writeFile(join(shell.directory, 'git.json'), JSON.stringify({ ...file, spec }));
      await succeed(`kubectl ${verb} -f git.json`);
      return JSON.parse(await succeed(`kubectl get wp ${name} -o 'jsonpath={.spec.rulesByContainer}'`));
    };
    const findHeld = async () =>
      (await createDoctorRunner(shell).diagnose()).filter(
        ({ subject, check }) => check === 'second-owners' && subject.endsWith(`/${name}`),
      );
    const { rulesByContainer } = toSpec('monitor', '/server', '/curl');
    const learned = { ...rulesByContainer, debug: { executables: { allowed: ['/sh'] } } };
    await send('create --field-manager runtime-enforcer', { mode: 'monitor', rulesByContainer: learned });
    expect(await findHeld()).toEqual([]);
    expect((await shell.plugin(`policy handover ${name}`)).stderr).toContain('no tool has applied');

    expect(await send(apply, toSpec('monitor', '/server'))).toHaveProperty('debug');
    const { message, repair = 'false' } = (await findHeld())[0] ?? expect.fail('doctor finds nothing');
    expect(message).toContain('"/sh" in rulesByContainer.debug.executables.allowed');
    for (const operand of ['', name]) {
      const { stderr } = await shell.command(`${PLUGIN} policy diff ${operand} -f git.json`, {
        cwd: shell.directory,
      });
      expect(stderr).toContain(`${message}. To repair that: ${repair}`);
    }
    expect(await succeed(repair)).toMatch(/The next sync removes.*"\/sh"/s);
    expect(await send(apply, toSpec('protect', '/server'))).toEqual({
      app: { executables: expect.objectContaining({ allowed: ['/server'] }) as unknown },
    });
    expect(await findHeld()).toEqual([]);
  });
});

describe('an exception that git lacks', () => {
  const BY_ARGO = 'apply --field-manager argocd-controller';
  const BY_PLUGIN = 'create --field-manager kubectl-runtime_enforcer';
  const BY_HAND = 'apply --server-side';
  const IN_GIT = toSpec('protect', '/server');
  const WIDER = { ...IN_GIT, exceptions: [{ container: 'app', executables: { allowed: ['/sh'] } }] };

  async function send(verb: string, name: string, spec: object): Promise<string> {
    const file = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec };
    return await succeed(`echo '${JSON.stringify(file)}' | kubectl ${verb} -f - -o 'jsonpath={.spec}'`);
  }

  async function expectHandover(name: string, sync: string): Promise<void> {
    expect(await send(sync, name, IN_GIT)).toContain('"/sh"');
    expect(await succeed(`${PLUGIN} policy handover ${name}`)).toMatch(/next sync removes.*\n +exceptions\n/);
    expect(await send(sync, name, IN_GIT)).not.toContain('"/sh"');
    expect(await succeed(`${PLUGIN} policy handover ${name}`)).toContain('needs no handover');
  }

  it.each([
    ['plugin-then-argo', BY_PLUGIN, BY_ARGO],
    ['hand-then-argo', BY_HAND, BY_ARGO],
    ['hand-then-kubectl', BY_HAND, 'apply'],
  ])('ends after a handover to a client-side apply: %s', async (name, create, sync) => {
    await send(create, name, WIDER);
    await expectHandover(name, sync);
  });

  it.each([
    ['argocd-controller', 'kubectl'],
    ['helm', 'oncall'],
    ['ci', 'kubectl'],
  ])('ends after a handover to %s, although %s has applied it later', async (tool, person) => {
    const sync = `apply --server-side --field-manager ${tool}`;
    await send(sync, tool, IN_GIT);
    await send(`${BY_HAND} --field-manager ${person}`, tool, WIDER);
    await expectHandover(tool, sync);
  });
});
