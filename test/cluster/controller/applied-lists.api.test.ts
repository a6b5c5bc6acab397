// Files are applied to policies that others have written too, with the controller's webhooks. kubectl and Helm are real,
// and the plugin runs in this process. Flux is played, by the requests that it sends.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  API_VERSION,
  CHANGED_BY_ANNOTATION,
  PLUGIN_MANAGER,
} from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { NAMESPACE } from '../../../kubectl-plugin/src/testing/run-plugin.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { watchStoredVersions } from '../../harness/control-plane/stored-versions.ts';
import {
  type ControllerFixture,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import { startMutatingWebhook } from '../../harness/controller/mutating-webhook.ts';
import { type ClusterContents, createClusterContents } from '../../harness/plugin/cluster-contents.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { syncLikeFlux } from '../kubectl/flux-sync.ts';
import { ListHistory, listItems, runPluginWith } from './list-history.ts';

const HISTORIES = IS_WHOLE_SUITE ? 200 : 20;
/** Set `SEED` to start with the history that a failure names. */
const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const HISTORIES_AT_ONCE = 10;
const FILE = 'chart/templates/policy.yaml';
const PROMOTE = 'kubectl create --field-manager runtime-enforcer -f chart/templates';
const APPLY = 'kubectl apply --server-side -f chart/templates';
const LEARNED = { allowed: ['/server', '/usr/bin/wget'] };

let plane: ControlPlane;
let fixture: ControllerFixture;
let shell: PluginRunner;
let shop: ClusterContents;

async function succeed(command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.command(command, { cwd: shell.directory });
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

async function plugin(line: string): Promise<string> {
  const { code, stdout, stderr } = await runPluginWith(plane.admin.client, line);
  expect(code, `${line}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

const pathOf = (name: string) => objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name });
const read = async (name: string) => (await plane.admin.client.request({ path: pathOf(name) })) as KubeObject;

/** Runs `work`, and fails if a version of the policy lacks an item that the policy has both before and after it. */
async function withoutLoss(name: string, work: () => Promise<unknown>): Promise<void> {
  const versions = await watchStoredVersions(plane.admin.client, { namespace: NAMESPACE, name }, work);
  const lists = versions.map(listItems);
  const lasting = (lists[0] ?? new Set()).intersection(lists.at(-1) ?? new Set());
  expect(lists.flatMap((items) => [...lasting.difference(items)])).toEqual([]);
}

const created = new Set<string>();

/** Writes a policy to the only template of a chart, runs the command, and returns the stored rules by container. */
async function send(command: string, name: string, spec: object): Promise<unknown> {
  const policy = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec };
  await writeFile(join(shell.directory, FILE), JSON.stringify(policy));
  await (created.has(name) ? withoutLoss(name, () => succeed(command)) : succeed(command));
  created.add(name);
  return ((await read(name))['spec'] as { readonly rulesByContainer: unknown }).rulesByContainer;
}

/** Expects that `policy diff` and `doctor` name the path as one that the last file lacks. */
async function expectReported(name: string, path: string): Promise<void> {
  const diff = await runPluginWith(plane.admin.client, `policy diff -f ${join(shell.directory, FILE)}`);
  const doctor = await runPluginWith(plane.admin.client, 'doctor');
  const report = new RegExp(`/${name}\\b.*lacks them: "${path}" in rulesByContainer.app.executables.allowed`);
  expect(diff.stderr).toMatch(report);
  expect(diff.code).toBe(3);
  expect(doctor.stdout).toMatch(report);
}

const rulesOf = (executables: object) => ({ app: { executables } });
const specOf = (executables: object) => ({ mode: 'protect', rulesByContainer: rulesOf(executables) });

beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  shop = await createClusterContents(plane.admin.client, NAMESPACE);
  fixture = await createControllerFixture(plane);
  const controller = await fixture.start();
  await controller.ready();
  await fixture.installWebhooks(controller);
  shell = await createPluginRunner(plane, NAMESPACE);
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

it('keeps and reports a path that the first applied file already lacks, until a handover', async () => {
  await send(PROMOTE, 'edited', specOf(LEARNED));
  const edited = { allowed: ['/server'] };
  expect(await send(APPLY, 'edited', specOf(edited))).toMatchObject(rulesOf(LEARNED));
  await expectReported('edited', '/usr/bin/wget');
  await plugin('policy handover edited --yes');
  expect(await send(APPLY, 'edited', specOf(edited))).toMatchObject(rulesOf(edited));
});

it('does not let an edit by the plugin hand over the rules that a small file lacks', async () => {
  const learned = { ...LEARNED, imageFiles: 'All' };
  await send(PROMOTE.replace('runtime-enforcer', PLUGIN_MANAGER), 'small', specOf(learned));
  const small = specOf({ allowed: ['/server'] });
  await send(APPLY, 'small', small);
  await plugin('policy allow small app /usr/bin/tar');
  expect(await send(APPLY, 'small', small)).toMatchObject(rulesOf(learned));
});

it('keeps a path from kubectl edit and the denial of a second applier, until the last file drops them', async () => {
  const wider = { allowed: [...LEARNED.allowed, '/usr/bin/gzip'] };
  const denied = ['/usr/bin/curl'];
  await send(APPLY, 'shared', specOf(LEARNED));
  await send(
    `kubectl patch wp shared --type merge --field-manager kubectl-edit --patch-file ${FILE}`,
    'shared',
    specOf(wider),
  );
  await send(`${APPLY} --field-manager security`, 'shared', { rulesByContainer: rulesOf({ denied }) });
  for (const file of [LEARNED, { ...wider, denied }])
    expect(await send(APPLY, 'shared', specOf(file))).toMatchObject(rulesOf({ ...wider, denied }));
  expect(await send(APPLY, 'shared', specOf(LEARNED))).toMatchObject(rulesOf({ ...LEARNED, denied }));
  // `kubectl edit` wrote nothing but the removed path, so it must not remain as an owner of the list.
  expect(JSON.stringify((await read('shared')).metadata['managedFields'])).not.toContain('kubectl-edit');
});

it("keeps every path through Flux's first sync of a policy that the plugin has edited", async () => {
  await send(PROMOTE, 'flux', { ...specOf(LEARNED), mode: 'monitor' });
  await plugin('policy allow flux app /usr/bin/tar');
  await plugin('policy protect flux --yes');
  const file = parse(await plugin('export flux')) as KubeObject;
  const before = await read('flux');
  await withoutLoss('flux', () => syncLikeFlux(plane.admin.client, pathOf('flux'), file));
  expect((await read('flux'))['spec']).toEqual(before['spec']);

  const spec = specOf({ allowed: ['/server', '/usr/bin/tar'] });
  await withoutLoss('flux', () => syncLikeFlux(plane.admin.client, pathOf('flux'), { ...file, spec }));
  expect((await read('flux'))['spec']).toMatchObject(spec);
});

it('keeps every path of a release that moves from Helm 3 to the server-side apply of Helm 4', async () => {
  const upgrade = async (major: 3 | 4) => `${await helmBinary(major)} upgrade --install moved ./chart`;
  const wider = { allowed: [...LEARNED.allowed, '/usr/bin/gzip'] };
  const first = { ...specOf(LEARNED), mode: 'monitor' };
  await send(PROMOTE, 'moved', first);
  await send(`${await upgrade(3)} --take-ownership`, 'moved', first);
  await send(await upgrade(3), 'moved', specOf(wider));
  const serverSide = `${await upgrade(4)} --server-side=true`;
  for (const file of [wider, { allowed: ['/server'] }])
    expect(await send(serverSide, 'moved', specOf(file))).toMatchObject(rulesOf(file));
});

describe('a tool that switches to server-side apply', () => {
  const [create, apply] = ['kubectl create -f chart/templates', `${APPLY} --force-conflicts`].map(
    (command) => `${command} --field-manager argocd-controller`,
  ) as [string, string];
  const edited = { allowed: ['/server'] };

  it('removes a path that it has applied once', async () => {
    for (const command of [create, apply]) await send(command, 'switched', specOf(LEARNED));
    expect(await send(apply, 'switched', specOf(edited))).toMatchObject(rulesOf(edited));
  });

  it('keeps and reports a path that it drops with the switch', async () => {
    await send(create, 'at-once', specOf(LEARNED));
    expect(await send(apply, 'at-once', specOf(edited))).toMatchObject(rulesOf(LEARNED));
    await expectReported('at-once', '/usr/bin/wget');
  });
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

it('accepts a file without a list whose promoted items it has replaced, but not one with null for the list', async () => {
  const withPattern = (pattern: string) => specOf({ ...LEARNED, allowedPatterns: [pattern] });
  for (const command of [PROMOTE, APPLY]) await send(command, 'replaced', withPattern('/opt/*/old'));
  await send(APPLY, 'replaced', withPattern('/opt/*/new'));
  const withNull = specOf({ ...LEARNED, allowedPatterns: null });
  await expect(send(APPLY, 'replaced', withNull)).rejects.toThrow('must be of type array');
  expect(await send(APPLY, 'replaced', specOf(LEARNED))).toMatchObject(
    rulesOf({ ...LEARNED, allowedPatterns: [] }),
  );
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

/** Installs a mutating webhook that is called before the controller's, and adds `path` to the policies named `vault-*`. */
async function startAddingWebhook(path: string): Promise<void> {
  const [group, version] = API_VERSION.split('/');
  const fields = {
    rules: [
      {
        apiGroups: [group],
        apiVersions: [version],
        operations: ['CREATE', 'UPDATE'],
        resources: ['workloadpolicies'],
      },
    ],
    matchConditions: [{ name: 'of-the-test', expression: "object.metadata.name.startsWith('vault-')" }],
  };
  await startMutatingWebhook(plane, 'gatekeeper-mutating-webhook-configuration', fields, ({ object }) =>
    object !== undefined && listItems(object).has(`app allowed ${path}`)
      ? []
      : [{ op: 'add', path: '/spec/rulesByContainer/app/executables/allowed/-', value: path }],
  );
}

it('keeps a path that another mutating webhook adds, and still removes one that has left the file', async () => {
  const added = '/vault/vault-env';
  await startAddingWebhook(added);
  await expect
    .poll(async () =>
      JSON.stringify(await send('kubectl apply -f chart/templates', 'vault-client', specOf(LEARNED))),
    )
    .toContain(added);
  await send(PROMOTE, 'vault-promoted', specOf(LEARNED));
  for (const name of ['vault-server', 'vault-promoted']) {
    // An export has the added path, so a file can also gain and lose that path.
    for (const allowed of [LEARNED.allowed, ['/server'], ['/server', added], ['/server']]) {
      await send(APPLY, name, specOf({ allowed }));
      expect(listItems(await read(name))).toEqual(
        new Set([...allowed, added].map((path) => `app allowed ${path}`)),
      );
    }
  }
});

it(
  `loses no item that nobody removed, and keeps none that its only applier dropped, in ${HISTORIES} histories`,
  { timeout: 1_800_000 },
  async () => {
    const seeds = Array.from({ length: HISTORIES }, (_, index) => FIRST_SEED + index).values();
    const failures: unknown[] = [];
    const play = async (): Promise<void> => {
      for (const seed of seeds)
        await new ListHistory(plane.admin.client, shop, seed)
          .play()
          .catch((error: unknown) => failures.push(error));
    };
    await Promise.all(Array.from({ length: HISTORIES_AT_ONCE }, play));
    expect(failures.slice(0, 3).map(String), `${failures.length} histories failed`).toEqual([]);
  },
);

// This test comes last, because it stops the controller.
it('keeps and reports a path that leaves the file while no controller answers', async () => {
  for (const command of [PROMOTE, APPLY]) await send(command, 'outage', specOf(LEARNED));
  await fixture.stopAll();
  expect(await send(APPLY, 'outage', specOf({ allowed: ['/server'] }))).toMatchObject(rulesOf(LEARNED));
  await expectReported('outage', '/usr/bin/wget');
});
